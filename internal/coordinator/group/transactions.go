package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// An offset that a transaction commits is pending until the transaction's marker arrives. Of all commits for a
// partition, the one whose record is last in the log wins, whatever the order of the markers. That is the record that
// compaction keeps.

// pendingOffset is an offset of an open transaction.
type pendingOffset struct {
	Committed
	producerID    int64
	producerEpoch int16
	superseded    bool // a later record for the partition has taken effect
}

// pendingKey names a pending offset within its transaction.
type pendingKey struct {
	group string
	TopicPartition
}

// EndTransaction writes a transaction marker. It is accepted in every state of the groups that it concerns.
func (m *Machine) EndTransaction(marker *coordinator.Transaction, done coordinator.Reply) coordinator.Result {
	return coordinator.Result{Records: []coordinator.Record{{Transaction: marker}}, Replies: []coordinator.Reply{done}}
}

// applyPending applies an offset record of a transaction.
func (m *Machine) applyPending(key Key, r coordinator.Record) error {
	c, err := m.parseCommitted(key, r.Value)
	if err != nil {
		return err
	}
	if r.Position != coordinator.Committed {
		m.undoOf(key.Group, r.Position)
	}
	g, producerID := m.ensure(key.Group), r.Transaction.ProducerID
	if i := g.pendingOf(c.TopicPartition, producerID); i >= 0 {
		m.removePendingOffset(g, c.TopicPartition, i)
	}
	if len(g.pending) == 0 {
		g.pending = map[TopicPartition][]pendingOffset{}
		m.chargeOffsets(g.overhead())
	}
	p := pendingOffset{Committed: c, producerID: producerID, producerEpoch: r.Transaction.ProducerEpoch}
	g.pending[c.TopicPartition] = append(g.pending[c.TopicPartition], p)
	m.chargeOffsets(c.bytes())
	if m.transactions[producerID] == nil {
		m.transactions[producerID] = map[pendingKey]struct{}{}
	}
	m.transactions[producerID][pendingKey{g.id, c.TopicPartition}] = struct{}{}
	return nil
}

// applyMarker commits or discards the pending offsets of a transaction.
func (m *Machine) applyMarker(r coordinator.Record) {
	producerID := r.Transaction.ProducerID
	for key := range m.transactions[producerID] {
		g, tp := m.groups[key.group], key.TopicPartition
		if r.Position != coordinator.Committed {
			u := m.rememberOffset(g.id, tp, r.Position)
			u.endsPending, u.deletes = true, u.deletes || !r.Transaction.Marker.Commit
		}
		i := g.pendingOf(tp, producerID)
		if p := g.pending[tp][i]; r.Transaction.Marker.Commit && !p.superseded {
			m.setOffset(g, tp, &p.Committed)
			supersede(g.pending[tp][:i])
		}
		m.removePendingOffset(g, tp, i)
		m.dropIfUnused(g)
	}
}

func supersede(offsets []pendingOffset) {
	for i := range offsets {
		offsets[i].superseded = true
	}
}

// pendingOf returns the index of a producer's offset in g.pending[tp], or -1.
func (g *group) pendingOf(tp TopicPartition, producerID int64) int {
	return slices.IndexFunc(g.pending[tp], func(p pendingOffset) bool { return p.producerID == producerID })
}

// hasPending reports whether an open transaction has an offset for the partition. g may be nil.
func (g *group) hasPending(tp TopicPartition) bool { return g != nil && len(g.pending[tp]) > 0 }

// removePendingOffset removes g.pending[tp][i].
func (m *Machine) removePendingOffset(g *group, tp TopicPartition, i int) {
	p := g.pending[tp][i]
	m.chargeOffsets(-p.bytes())
	g.pending[tp] = slices.Delete(g.pending[tp], i, i+1)
	if len(g.pending[tp]) == 0 {
		delete(g.pending, tp)
	}
	if len(g.pending) == 0 {
		g.pending = nil
		m.chargeOffsets(-g.overhead())
	}
	keys := m.transactions[p.producerID]
	if delete(keys, pendingKey{g.id, tp}); len(keys) == 0 {
		delete(m.transactions, p.producerID)
	}
}

// dropPending removes the pending offsets of a partition, whose records a tombstone has replaced.
func (m *Machine) dropPending(g *group, tp TopicPartition) {
	for i := len(g.pending[tp]) - 1; i >= 0; i-- {
		m.removePendingOffset(g, tp, i)
	}
}

// pendingPartitions returns the partitions with pending offsets, sorted.
func (g *group) pendingPartitions() []TopicPartition {
	return slices.SortedFunc(maps.Keys(g.pending), func(a, b TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

// unstable returns the set of those offsets that an open transaction may change. g may be nil.
func (g *group) unstable(offsets []Committed) map[TopicPartition]bool {
	if g == nil || len(g.pending) == 0 {
		return nil
	}
	set := map[TopicPartition]bool{}
	for i := range offsets {
		if tp := offsets[i].TopicPartition; g.hasPending(tp) {
			set[tp] = true
		}
	}
	return set
}

func (g *group) dumpPending(b *strings.Builder) {
	for _, tp := range g.pendingPartitions() {
		for _, p := range g.pending[tp] {
			fmt.Fprintf(b, "  pending %s-%d=%d producer=%d superseded=%t\n", tp.Topic, tp.Partition, p.Offset, p.producerID, p.superseded)
		}
	}
}
