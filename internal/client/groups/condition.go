package groups

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/client"
)

// Condition is a relation between a group's position and a log that the lag alone would misrepresent.
type Condition string

const (
	// PastEnd means that the committed offset exceeds the log end offset. The lag is then unknown.
	PastEnd Condition = "past-end"
	// Diverged means that the log has lost records below the committed offset, and has reused their offsets.
	Diverged Condition = "diverged"
	// BeforeStart means that the lag includes deleted offsets.
	BeforeStart Condition = "before-start"
	// OpenTransaction means that the group has reached the last stable offset, and has waited there for a while.
	OpenTransaction Condition = "open-transaction"
	// NoRecords means that the lag has only transaction markers, aborted records and compacted offsets.
	NoRecords Condition = "no-records"
)

// NormalLagSeconds is the lag that the interval between automatic commits explains.
const NormalLagSeconds = 10

// Notes explains each of the given conditions that occurs, by its first partition. Each partition that has lost records
// gets its own note, because it needs its own reset.
func (d *Description) Notes(conditions ...Condition) (notes []string) {
	for _, condition := range conditions {
		var affected, copying []Partition
		for _, p := range d.Partitions {
			switch {
			case p.Condition != condition:
			case p.DivergedAt != nil:
				notes = append(notes, p.explain(d.Type))
			case p.AwaitsCopy:
				copying = append(copying, p)
			default:
				affected = append(affected, p)
			}
		}
		for _, alike := range [][]Partition{affected, copying} {
			switch n := len(alike); {
			case n == 1:
				notes = append(notes, alike[0].explain(d.Type))
			case n > 1:
				notes = append(notes, fmt.Sprintf("%s (likewise in %s)", alike[0].explain(d.Type), client.Plural(n-1, "more partition")))
			}
		}
	}
	return notes
}

// explain describes the partition's condition with its remedy, or returns "".
func (p Partition) explain(groupType string) string {
	name := fmt.Sprintf("%s-%d", p.Topic, p.Partition)
	if p.DivergedAt != nil {
		return fmt.Sprintf("%s has lost its records from offset %d on, but the group has committed %d, so it can skip new records; "+
			"stop the group, and run 'chronik-server group reset GROUP --topic %s:%d --to-offset %d --execute'",
			name, *p.DivergedAt, *p.Committed, p.Topic, p.Partition, *p.DivergedAt)
	}
	switch p.Condition {
	case PastEnd:
		if p.AwaitsCopy {
			return fmt.Sprintf("offset %d is past the end of %s, which is %d, because its mirror has not caught up; "+
				"do not start or reset the group here until it has", *p.Committed, name, *p.End)
		}
		return fmt.Sprintf("offset %d is past the end of %s, which is %d; the log was truncated or the commit is wrong; "+
			"reset the offset, or the group may skip new records", *p.Committed, name, *p.End)
	case BeforeStart:
		if groupType == Share {
			return fmt.Sprintf("offsets %d to %d of %s were deleted before the group settled all of them; it continues after them",
				*p.Committed, *p.Start-1, name)
		}
		return fmt.Sprintf("offsets %d to %d of %s were deleted before the group committed them; auto.offset.reset decides where it continues",
			*p.Committed, *p.Start-1, name)
	case OpenTransaction:
		return fmt.Sprintf("an open transaction blocks read_committed consumers of %s; 'chronik-server txn list' shows it", name)
	case NoRecords:
		return fmt.Sprintf("the lag on %s consists of transaction markers, aborted records or compacted offsets", name)
	}
	return ""
}

// refine sets the conditions that depend on the lag in time and on the last stable offset.
func (p *Partition) refine(stable int64) {
	const marker = 1 // a commit of the last record's offset plus one lies before its transaction's marker
	switch next := *p.End - *p.Lag; {
	case p.Condition != "":
	case *p.LagSeconds == 0:
		p.Condition = NoRecords
	case stable >= 0 && stable < *p.End && next <= stable && stable <= next+marker && *p.LagSeconds >= NormalLagSeconds:
		p.Condition = OpenTransaction
	}
}
