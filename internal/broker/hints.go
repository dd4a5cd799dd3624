package broker

import (
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/wire"
)

// leaderHint returns a partition's leader according to the newest image (KIP-951). It returns wire.NoLeaderHint
// if the partition or its leader is unknown, or if this broker is cut off and its image may be stale.
func (b *Broker) leaderHint(name []byte, id metadata.ID, byID bool, index int32) wire.LeaderHint {
	img := b.ctl.Image()
	t := img.TopicByID(id)
	if !byID {
		t = img.TopicByName(string(name))
	}
	if t == nil || index < 0 || int(index) >= len(t.Partitions) {
		return wire.NoLeaderHint
	}
	p := t.Partitions[index]
	if p.Leader == metadata.NoLeader || b.opts.Replicas.Deposed() || b.opts.Replicas.Isolated() {
		return wire.NoLeaderHint
	}
	return wire.LeaderHint{Node: p.Leader, Epoch: p.LeaderEpoch}
}

// addEndpoint appends a node's advertised address on a listener, unless the node is already listed.
func (b *Broker) addEndpoint(to []wire.Endpoint, node int32, listener string) []wire.Endpoint {
	if node < 0 {
		return to
	}
	for i := range to {
		if to[i].Node == node {
			return to
		}
	}
	br := b.ctl.Image().Broker(node)
	if br == nil {
		return to
	}
	at := br.Listener(listener)
	if at == nil {
		return to
	}
	return append(to, wire.Endpoint{Node: node, Host: at.Host, Port: at.Port, Rack: br.Rack})
}

// recordIsolation sets s.stranded if this broker has lost contact with the quorum and with other brokers. It is
// called for each Fetch and each rejected Produce partition, so that mustMove can distinguish producers and
// consumers from admin clients.
func (s *session) recordIsolation() {
	if s.broker.opts.Replicas.Isolated() {
		s.stranded.Store(true)
	}
}

// mustMove reports whether the client should get its metadata from another broker. That applies to every client
// if other brokers have taken over this broker's partitions. If this broker has only lost contact with the
// cluster, it applies to producers and consumers: the broker may be the only survivor, so it keeps serving
// admin clients.
func (s *session) mustMove() bool {
	return s.broker.opts.Replicas.Deposed() || s.broker.opts.Replicas.Isolated() && s.stranded.Load()
}
