package replication

import (
	"github.com/chronik-stream/chronik/internal/storage"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

func prefixMessage(p *storage.Prefix) *replicav1.Prefix {
	if p == nil {
		return nil
	}
	m := &replicav1.Prefix{End: p.End, Producers: p.Producers, CompactedTo: p.CompactedTo}
	for _, e := range p.Epochs {
		m.Epochs = append(m.Epochs, &replicav1.Prefix_Epoch{Epoch: e.Epoch, Start: e.Start})
	}
	return m
}

func prefixOf(m *replicav1.Prefix) *storage.Prefix {
	if m == nil {
		return nil
	}
	p := &storage.Prefix{End: m.GetEnd(), Producers: m.GetProducers(), CompactedTo: m.GetCompactedTo()}
	for _, e := range m.GetEpochs() {
		p.Epochs = append(p.Epochs, storage.Epoch{Epoch: e.GetEpoch(), Start: e.GetStart()})
	}
	return p
}
