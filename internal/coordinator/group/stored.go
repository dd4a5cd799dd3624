package group

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
)

// Stored describes a group to a tool that reads the log of a stopped node.
type Stored struct {
	ID string
	// Offsets has the committed offsets, and then those of open transactions.
	Offsets []Committed
	// OffsetBytes is the memory that the offsets take in an Account.
	OffsetBytes int
	Modern      bool
	// Classic is the record of a classic group, or nil.
	Classic *Metadata
	// Ledger is empty unless the group is a share group.
	Ledger ledger.Ledger
	// Expiring means that a retention check at the given time would delete some of the offsets.
	Expiring bool
}

// Inspect is called instead of Loaded, and returns the groups in the order of their IDs. The machine cannot be used
// afterward.
func (m *Machine) Inspect(now coordinator.Now) []Stored {
	var all []Stored
	for _, id := range m.sorted() {
		g := m.groups[id]
		s := Stored{ID: id, Offsets: g.sortedOffsets(nil), OffsetBytes: g.offsetBytes()}
		s.Modern = !m.restoreModern(g, &coordinator.Result{})
		if !s.Modern && g.saved != nil {
			s.Classic = &g.loaded
			m.restore(now, g, g.loaded, &coordinator.Result{})
		}
		if share := m.shareGroup(id); share != nil {
			s.Ledger = share.ledger
		}
		for _, tp := range g.pendingPartitions() {
			for _, p := range g.pending[tp] {
				s.Offsets = append(s.Offsets, p.Committed)
			}
		}
		s.Expiring = slices.ContainsFunc(m.expiredOf(now, g), isOffset)
		all = append(all, s)
	}
	return all
}

func isOffset(r coordinator.Record) bool {
	key, _ := ParseKey(r.Key) // the machine has encoded it
	return key.Kind == KeyOffset
}
