package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// catchUpPause lets a copy with little lag reach a checkpoint within the pass that has read it.
const catchUpPause = 250 * time.Millisecond

// checkpoint has the offsets of the source's groups, and the ends that its topics had just after they were read.
//
// An application commits an offset after it has written the results of the records below it, to any topic. Those
// results are therefore below the ends. If the offsets are stored only when the copies have reached the ends, a
// failover can repeat work, but cannot skip it.
type checkpoint struct {
	groups *sourceGroups
	ends   map[metadata.ID]*sourceEnds
	// overtaken is set if a promotion has copied newer offsets, whose results may lie above the ends.
	overtaken bool
	// truncations is the result of pass.truncations when the checkpoint was read.
	truncations int64
	// deferred has the deletions that the source had made before the offsets were read.
	deferred []deferredStart
}

// obstacle is why the copy of a topic has not reached a checkpoint.
type obstacle struct {
	topic, why  string
	endsUnknown bool // waiting does not help
}

// copyReachedOffsets copies the offsets of the newest checkpoint that the topics have reached, and lets the copies follow the
// deletions that those offsets cover.
func (p *pass) copyReachedOffsets(ctx context.Context, r *reading, deferred []deferredStart) {
	defer p.noteHeld()
	noOffsets := !r.groups.hasOffsets() && len(r.groups.errs) == 0
	if noOffsets && !p.anyAhead() {
		p.held = nil
		p.findUncopiedGroups(r, nil)
		p.followStarts(ctx, p.allowedStarts(ctx, r, deferred, nil))
		return
	}
	current := &checkpoint{groups: r.groups, truncations: p.truncations(), ends: p.readAllEnds(ctx, r), deferred: deferred}
	if p.held != nil && p.held.truncations != current.truncations {
		p.held = nil // a failback may have discarded the results that its offsets cover
	}
	reached := p.advance(ctx, current, r)
	if noOffsets { // the checkpoint only ends earlier warnings
		p.waits = nil
	}
	if err := p.markExempt(ctx, r); err != nil {
		p.notes.fail(err)
		return
	}
	var failures []copyFailure
	if reached != nil {
		failures = p.copyCheckpoint(ctx, reached, r)
	}
	if err := p.reviseAhead(ctx, r, reached, failures); err != nil {
		p.notes.fail(err)
	}
	p.followStarts(ctx, p.allowedStarts(ctx, r, deferred, reached))
}

// truncations returns a number that changes whenever a failback or an undo makes a topic a copy again.
func (p *pass) truncations() (sum int64) {
	for t := range p.img.Load().MirrorTopics(p.name) {
		for _, partition := range t.Partitions {
			sum += int64(partition.Mirror().GetTruncatedEpoch())
		}
	}
	return sum
}

// advance returns the newest checkpoint that the topics have reached, or nil. Under steady load with some lag that is
// never the current one, so the oldest unreached checkpoint is held for later passes.
func (p *pass) advance(ctx context.Context, current *checkpoint, r *reading) *checkpoint {
	obstacles := p.obstacles(current, r)
	if len(obstacles) > 0 && !unreachable(obstacles) && clock.Sleep(ctx, catchUpPause) == nil {
		r.local, r.schemas = p.readLocal(ctx)
		obstacles = p.obstacles(current, r)
	}
	obstacles = append(obstacles, p.uncreated(r)...)
	p.lagging = obstacles
	if len(obstacles) == 0 {
		p.held = nil
		return current
	}
	held := p.held
	p.held = current
	if held == nil {
		if unreachable(obstacles) || len(p.findings[check{kind: checkOffsets}]) > 0 { // an earlier controller has waited already
			p.waits = obstacles
		}
		return nil
	}
	shrunk := held.exceeds(current)
	switch earlier := p.obstacles(held, r); {
	case len(earlier) == 0:
		return held
	case !unreachable(earlier) && !shrunk:
		p.held, obstacles = held, earlier
	}
	p.waits = obstacles
	return nil
}

// copyCheckpoint copies the offsets of a checkpoint that has no obstacles.
func (p *pass) copyCheckpoint(ctx context.Context, c *checkpoint, r *reading) []copyFailure {
	copied := &reading{groups: c.groups, local: r.local, listed: r.listed}
	failures := p.copyOffsets(ctx, copied)
	p.findUncopiedGroups(copied, failures)
	return failures
}

// findUncopiedGroups notes the groups whose offsets are not those of a reading, which has just been copied. A group keeps its
// earlier notes unless all offsets that can have caused them were compared.
func (p *pass) findUncopiedGroups(r *reading, failures []copyFailure) {
	p.compared, p.omitted = len(r.groups.errs) == 0, slices.AppendSeq(r.omittedTopics(), maps.Keys(r.groups.suspended))
	notes := slices.DeleteFunc(p.findings[check{kind: checkKeptOffsets}], func(n note) bool {
		g := r.groups.byID[n.group]
		mayCause := func(name string) bool {
			return (len(g.offsets[name]) > 0 || slices.Contains(g.suspended, name)) && !slices.Contains(p.unrelated[n], name)
		}
		if g != nil && slices.ContainsFunc(p.omitted, mayCause) {
			return false
		}
		return p.compared || g != nil && len(g.offsets) > 0 // the source may fail for only some groups
	})
	unrelated := map[note][]string{}
	for _, n := range notes {
		unrelated[n] = p.unrelated[n]
	}
	p.storeErrors = nil
	for _, f := range failures {
		n := f.note()
		if !f.skipped { // a pause or an outage ends its error, but a failover must still name the group
			p.storeErrors = append(p.storeErrors, n)
			n = note{kind: kindNotCopied, group: f.group, message: mirrors.OffsetsUnstored}
		}
		if earlier, noted := unrelated[n]; noted {
			unrelated[n] = slices.DeleteFunc(slices.Clone(earlier), func(name string) bool { return !slices.Contains(p.omitted, name) })
		} else {
			notes, unrelated[n] = append(notes, n), p.omitted
		}
	}
	p.unrelated = unrelated
	// The skipped groups come first, because the stored findings may be cut off.
	slices.SortFunc(notes, func(a, b note) int {
		return cmp.Or(cmp.Compare(b.kind, a.kind), cmp.Compare(a.group, b.group), cmp.Compare(a.message, b.message))
	})
	p.found(check{kind: checkKeptOffsets}, notes...)
}

// omittedTopics returns the topics that were read, but in which some offsets cannot be copied now.
func (r *reading) omittedTopics() (names []string) {
	unverified := func(s *mirrorv1.PartitionStatus) bool { return !mirror.Verified(s) }
	for name, t := range r.groups.topics {
		if !r.hasOffsetsOf(name) || slices.ContainsFunc(r.local[t.ID], unverified) {
			names = append(names, name)
		}
	}
	return names
}

// readAllEnds returns the source's ends of all topics that are or may be copied further.
func (p *pass) readAllEnds(ctx context.Context, r *reading) map[metadata.ID]*sourceEnds {
	topics := p.topics(stateMirroring, statePromoting, statePaused)
	byName, byID := p.readEnds(ctx, topics, r.listed), make(map[metadata.ID]*sourceEnds, len(topics))
	for _, t := range topics {
		byID[t.ID] = byName[t.Name]
		if err := r.checkShortened(t, byName[t.Name]); err != nil {
			byID[t.ID] = &sourceEnds{err: err}
		}
		if s := r.listed[t.Name]; s != nil && s.recreated(t) {
			byID[t.ID] = &sourceEnds{err: errors.New("the source has recreated the topic")}
		}
	}
	return byID
}

// checkShortened fails if a copy was longer than the source's log before its ends were read. The source then writes new
// results at offsets that the copy has already reached, and a paused topic does not notice that.
func (r *reading) checkShortened(t *metadata.Topic, ends *sourceEnds) error {
	if ends.err != nil {
		return ends.err
	}
	for i, end := range ends.Ends {
		if copied := r.status(t, i).GetHighWatermark(); copied > end.GetOffset() {
			return fmt.Errorf("partition %d ends at offset %d there, but at %d here, so the source may have lost records", i, end.GetOffset(), copied)
		}
	}
	return nil
}

// obstacles returns one obstacle for each topic that has not reached a checkpoint. Stopped topics and partitions in
// their first copy are exempt, because they could hold the offsets back for days.
func (p *pass) obstacles(c *checkpoint, r *reading) (obstacles []obstacle) {
	for _, t := range p.topics(stateMirroring, statePromoting, statePaused) {
		if why, endsUnknown := c.unreached(t, r); why != "" {
			obstacles = append(obstacles, obstacle{t.Name, why, endsUnknown})
		}
	}
	return obstacles
}

// uncreated returns an obstacle for each topic that the source has created or extended during this pass. It may have
// results already. The next pass creates its copy, which is then exempt, and reported.
func (p *pass) uncreated(r *reading) (obstacles []obstacle) {
	for name, now := range r.listed {
		before := p.listed[name]
		if !now.internal && p.selection.Topic(name) && (before == nil || len(now.epochs) > len(before.epochs)) {
			obstacles = append(obstacles, obstacle{topic: name, why: "it has new partitions at the source"})
		}
	}
	return obstacles
}

// unreached returns why a failover could lose a record of a topic below the checkpoint's ends, or "".
func (c *checkpoint) unreached(t *metadata.Topic, r *reading) (why string, endsUnknown bool) {
	ends := c.ends[t.ID]
	for i, partition := range t.Partitions {
		switch s := r.status(t, i); {
		case ends == nil || inFirstCopy(partition, s):
		case ends.err != nil:
			return fmt.Sprintf("its end offsets at the source are unknown: %v", ends.err), true
		case i >= len(ends.Ends):
		case s == nil:
			return fmt.Sprintf("partition %d has no available leader in this cluster", i), false
		case s.GetHighWatermark() < ends.Ends[i].GetOffset():
			return fmt.Sprintf("partition %d is copied only up to offset %d of %d", i, s.GetHighWatermark(), ends.Ends[i].GetOffset()), false
		case s.GetLastStable() < ends.Ends[i].GetOffset() && s.GetHighWatermark() < s.GetSourceEnd() && strings.Contains(t.Configs["cleanup.policy"], "compact"):
			return fmt.Sprintf("partition %d lags, and has a gap from compaction or an open transaction at offset %d", i, s.GetLastStable()), false
		case s.GetLastStable() < ends.Ends[i].GetOffset():
			// A failover would abort it, however old it is. Its markers may be delayed, and some applications commit their
			// offsets before their transaction.
			return fmt.Sprintf("partition %d has an open transaction at offset %d", i, s.GetLastStable()), false
		}
	}
	for i := len(t.Partitions); ends != nil && i < len(ends.Ends); i++ { // a paused topic does not gain partitions
		if ends.Ends[i].GetOffset() > 0 {
			return fmt.Sprintf("partition %d has records at the source, but does not exist here", i), false
		}
	}
	return "", false
}

// inFirstCopy reports whether a partition has never had all records of the source. s may be nil.
func inFirstCopy(p *metadata.Partition, s *mirrorv1.PartitionStatus) bool {
	return s.GetSyncedMs() == 0 && p.Mirror().GetProgress().GetSyncedMs() == 0
}

func unreachable(obstacles []obstacle) bool {
	return slices.ContainsFunc(obstacles, func(o obstacle) bool { return o.endsUnknown })
}

// exceeds reports whether the source has lost records between c and a later checkpoint, so that c may never be reached.
func (c *checkpoint) exceeds(later *checkpoint) bool {
	for id, ends := range c.ends {
		now := later.ends[id]
		if ends.err != nil || now == nil || now.err != nil {
			continue
		}
		for i, end := range ends.Ends {
			if i >= len(now.Ends) || end.GetOffset() > now.Ends[i].GetOffset() {
				return true
			}
		}
	}
	return false
}

// forget removes the offsets in topics, because newer ones have been copied. c may be nil.
func (c *checkpoint) forget(topics []*metadata.Topic) {
	if c == nil {
		return
	}
	c.overtaken = true
	for _, t := range topics {
		delete(c.groups.topics, t.Name)
	}
}

// noteHeld notes what the offsets wait for.
func (p *pass) noteHeld() {
	var notes []note
	for _, o := range p.waits {
		notes = append(notes, note{kind: kindOffsetsHeld, topic: o.topic, message: "the offsets of all groups wait for this topic, because " + o.why})
	}
	p.found(check{kind: checkOffsets}, notes...)
}

// noteSkipped repeats the notes of the groups whose offsets are not the source's. Like noteAhead, it needs no source.
func (p *pass) noteSkipped(ctx context.Context) {
	if len(p.copies()) == 0 {
		p.localOffsets = nil
		return
	}
	for _, n := range p.findings[check{kind: checkKeptOffsets}] {
		p.notes.add(n)
	}
	if p.compared && len(p.omitted) == 0 {
		return
	}
	// Only the coordinators know the groups that have moved since the last comparison.
	selection, err := mirror.NewSelection(p.mirror)
	if err != nil {
		return
	}
	groups := p.o.Nodes.ListGroups(ctx, p.img.Load(), p.name)
	p.trackOffsets(groups, selection)
	for _, g := range groups {
		if id := string(g.GetId()); g.GetMoved() && selection.Group(id) {
			p.notes.add(copyFailure{group: id, err: errKept, skipped: true}.note())
		}
	}
}
