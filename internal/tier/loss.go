package tier

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// namedRanges limits the ranges of offsets in one report.
const namedRanges = 20

// mirroredLossRemedy replaces the advice to truncate, which a mirrored topic rejects.
const mirroredLossRemedy = "restore the objects, or cancel any promotion with 'chronik-server mirror resume' and delete the topic " +
	"here, so that the mirror copies it again; " +
	"'chronik-server mirror failover' continues without those records"

// damage is what the faults of a partition mean for its current records.
type damage struct {
	lost      []manifest.Extent // offsets that neither the store nor this replica has
	lostKey   string            // of the first lost object that has a name
	repairing *fault            // the first fault that this replica can repair
}

// damageOf returns nothing unless this broker leads the partition, so that each loss has one report.
func (m *Manager) damageOf(img *metadata.Image, id manifest.Partition) (d damage) {
	p := img.Partition(id.Topic, id.Index)
	if p == nil || p.Leader != m.o.NodeID || p.Tier().Empty() {
		return d
	}
	faults, localStart := m.ledger.faultsOf(id)
	var gaps []manifest.Extent
	if l := (*m.leaders.Load())[id]; l != nil {
		gaps = *cmp.Or(l.gaps.Load(), &gaps)
	}
	for _, f := range faults {
		if f.End <= p.Tier().Start {
			continue
		}
		lost, repairable := f.lostOffsets(p.Tier().Start, localStart, gaps)
		if repairable {
			d.repairing = cmp.Or(d.repairing, &f)
		}
		for _, e := range lost {
			if last := len(d.lost) - 1; last >= 0 && d.lost[last].End == e.Start {
				d.lost[last].End = e.End
			} else {
				d.lost = append(d.lost, e)
			}
			if d.lostKey == "" && !f.Placeholder() {
				d.lostKey = f.key
			}
		}
	}
	return d
}

// lostOffsets returns the offsets of a fault that the leader cannot repair, or else whether it has any to repair.
func (f fault) lostOffsets(logStart, localStart int64, gaps []manifest.Extent) (lost []manifest.Extent, repairable bool) {
	add := func(start, end int64) {
		if start = max(start, logStart); start < end {
			lost = append(lost, manifest.Extent{Start: start, End: end})
		}
	}
	switch {
	case f.kind != manifest.KindData:
		for _, gap := range gaps {
			add(max(gap.Start, f.Start), min(gap.End, f.End, localStart))
		}
	case len(f.chunks) > 0 && max(f.Start, logStart) < localStart:
		for _, c := range f.chunks {
			add(c.Start, min(c.End, localStart))
		}
		return lost, f.chunks[0].Start >= localStart // see patch
	default:
		add(f.Start, min(f.End, localStart))
	}
	return lost, len(lost) == 0
}

func (d damage) describeLoss() string {
	var ranges []string
	for _, e := range d.lost[:min(len(d.lost), namedRanges)] {
		ranges = append(ranges, fmt.Sprintf("%d to %d", e.Start, e.End-1))
	}
	text := "offsets " + strings.Join(ranges, ", ")
	if more := len(d.lost) - namedRanges; more > 0 {
		text += fmt.Sprintf(" and %d more ranges up to offset %d", more, d.lost[len(d.lost)-1].End-1)
	}
	if d.lostKey != "" {
		text += " (first object: " + d.lostKey + ")"
	}
	return text
}

// Loss describes the tiered records of a partition that neither the store nor its leader, this broker, has. It returns
// an error while a repair is unfinished.
func (m *Manager) Loss(id manifest.Partition) (loss string, err error) {
	img := m.o.Cluster.Image()
	switch d := m.damageOf(img, id); {
	case d.repairing != nil:
		return "", fmt.Errorf("the tiered object %s is missing or corrupt, and is being replaced", d.repairing.key)
	case len(d.lost) > 0:
		return "the object store has lost " + d.describeLoss(), nil
	}
	if l, p := (*m.leaders.Load())[id], img.Partition(id.Topic, id.Index); l != nil && p != nil && p.Tier().Borrows(img.ClusterID()) {
		if err := l.failure.problem(); isFault(err) {
			return err.Error(), nil
		}
	}
	return "", nil
}

// lostOffsets counts the lost offsets of the partitions that this broker leads.
func (m *Manager) lostOffsets() (count int64) {
	for _, id := range m.ledger.partitions() {
		for _, e := range m.damageOf(m.o.Cluster.Image(), id).lost {
			count += e.End - e.Start
		}
	}
	return count
}

// awaitsAlignment reports whether the leader cannot open, which has a separate report and prevents repairs.
func (m *Manager) awaitsAlignment(id manifest.Partition) bool {
	p, err := m.o.Replicas.ByID(id.Topic, id.Index)
	return err == nil && p.AlignmentError() != nil
}

func (m *Manager) lossProblems() (problems []problem.Problem) {
	img := m.o.Cluster.Image()
	for _, id := range m.ledger.partitions() {
		switch d := m.damageOf(img, id); {
		case len(d.lost) > 0:
			remedy := "restore the objects, or give up the records through those offsets with 'chronik-server topic truncate'; " +
				"first save them from any mirror, which follows the truncation"
			if img.TopicByID(id.Topic).Mirroring() {
				remedy = mirroredLossRemedy
			}
			problems = append(problems, problem.Problem{
				Kind: problem.ObjectStore, Topic: img.TopicByID(id.Topic).Name, Partition: id.Index, Detail: "at " + d.describeLoss(),
				Message: "with lost records that neither the object store nor the leader has; check the mount and remote.storage.url; " +
					"start all replicas, because each uploads its copy within remote.storage.sweep.interval.ms; otherwise " + remedy,
			})
		case d.repairing != nil && !m.awaitsAlignment(id):
			problems = append(problems, problem.Problem{
				Kind: problem.ObjectStore, Topic: img.TopicByID(id.Topic).Name, Partition: id.Index, Warning: true,
				Message: "with missing or corrupt objects in the object store, which the leader is replacing", Detail: "(" + d.repairing.key + ")",
			})
		}
	}
	slices.SortFunc(problems, byPartition)
	return problems
}
