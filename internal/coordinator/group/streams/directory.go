package streams

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"slices"
)

// Endpoint is where an application instance serves interactive queries (application.server).
type Endpoint struct {
	Host string
	Port uint16
}

// Directory tells members which endpoint has the state of which partitions. It is immutable.
type Directory struct {
	// Epoch is a hash of the entries. Members only compare it for equality, and a counter would start over on
	// a new coordinator.
	Epoch   int32
	Entries []DirectoryEntry
}

// DirectoryEntry lists the partitions of all members behind one endpoint.
type DirectoryEntry struct {
	Endpoint        Endpoint
	Active, Standby []TopicPartitions
}

// NewDirectory returns the directory of the members' current assignments.
func NewDirectory(g *Group, l *Layout) *Directory {
	tasks := map[Endpoint]Assignment{}
	for mb := range g.All() {
		if e := mb.Profile.Spec.Endpoint; e != nil {
			all, a := tasks[*e], AssignmentOf(mb.Current.Assigned.Set())
			tasks[*e] = Assignment{append(all.Active, a.Active...), append(all.Standby, a.Standby...)}
		}
	}
	d, hash := &Directory{}, fnv.New32a()
	for _, e := range slices.SortedFunc(maps.Keys(tasks), func(a, b Endpoint) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port))
	}) {
		entry := DirectoryEntry{e, l.Inputs(NewTasks(tasks[e].Active)), l.Inputs(NewTasks(tasks[e].Standby))}
		fmt.Fprint(hash, entry)
		d.Epoch, d.Entries = int32(hash.Sum32()&math.MaxInt32), append(d.Entries, entry)
	}
	return d
}
