package metasync

import (
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// This file tracks the topics that can make an application skip input after a failover. The metadata has them, because
// the disaster that ends the source may also replace the controller. A topic is marked before the offsets are stored, and
// stays marked until a checkpoint proves that the results are copied.

const (
	exemptFirstCopy = clusterv1.MirrorOffsetsAhead_EXEMPTION_FIRST_COPY
	exemptStopped   = clusterv1.MirrorOffsetsAhead_EXEMPTION_STOPPED
	exemptPromotion = clusterv1.MirrorOffsetsAhead_EXEMPTION_PROMOTION
	exemptReversal  = clusterv1.MirrorOffsetsAhead_EXEMPTION_REVERSAL
	notExempt       = clusterv1.MirrorOffsetsAhead_EXEMPTION_UNSPECIFIED
)

type exemption = clusterv1.MirrorOffsetsAhead_Exemption

var exemptionTexts = map[exemption]string{
	exemptFirstCopy: "its first copy had not finished",
	exemptStopped:   "it had stopped",
	exemptPromotion: "a promotion has copied the final offsets of another topic",
	exemptReversal:  "they were committed before it became a copy again",
}

// ahead is a comparable clusterv1.MirrorOffsetsAhead.
type ahead struct {
	exemption exemption
	purged    bool
}

// copies returns the topics before their cutover.
func (w *worker) copies() []*metadata.Topic {
	return w.topics(stateMirroring, statePromoting, statePaused, stateStopped)
}

func (w *worker) aheadOf(t *metadata.Topic) ahead {
	stored, unstored := t.Mirror.GetOffsetsAhead(), w.unstored[t.ID]
	return ahead{max(stored.GetExemption(), unstored.exemption), stored.GetPurged() || unstored.purged}
}

func (w *worker) anyAhead() bool {
	return slices.ContainsFunc(w.copies(), func(t *metadata.Topic) bool { return w.aheadOf(t) != ahead{} })
}

// changeAhead applies a change to each topic before its cutover, and stores the results that differ.
func (w *worker) changeAhead(ctx context.Context, change func(*metadata.Topic, *ahead)) error {
	storable := w.img.Load().FeatureLevel(metadata.MirrorVersion) >= metadata.LevelStandby
	var changes []*clusterv1.SetOffsetsAhead_Topic
	for _, t := range w.copies() {
		a, stored := w.aheadOf(t), t.Mirror.GetOffsetsAhead()
		change(t, &a)
		if !storable {
			w.unstored[t.ID] = a
		} else if a != (ahead{stored.GetExemption(), stored.GetPurged()}) {
			changes = append(changes, &clusterv1.SetOffsetsAhead_Topic{
				TopicId: t.ID[:], SinceMs: t.Mirror.GetSinceMs(), OffsetsAhead: &clusterv1.MirrorOffsetsAhead{Exemption: a.exemption, Purged: a.purged},
			})
		}
	}
	for batch := range slices.Chunk(changes, changesPerCommand) {
		set := &clusterv1.SetOffsetsAhead{Term: w.term, Topics: batch}
		if _, err := w.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_SetOffsetsAhead{SetOffsetsAhead: set}}); err != nil {
			return fmt.Errorf("cannot record the topics for which the offsets of groups do not wait: %w", err)
		}
	}
	if storable {
		clear(w.unstored)
	}
	return nil
}

// exemptionOf returns why offsets do not wait for a topic now.
func (r *reading) exemptionOf(t *metadata.Topic) exemption {
	if t.Mirror.GetState() == stateStopped {
		return exemptStopped
	}
	for i, partition := range t.Partitions {
		if inFirstCopy(partition, r.status(t, i)) {
			return exemptFirstCopy
		}
	}
	return notExempt
}

// markExempt also applies while the offsets are held, because a topic that is copied again lacks the results of the
// stored ones.
func (p *pass) markExempt(ctx context.Context, r *reading) error {
	if !r.groups.hasOffsets() {
		return nil
	}
	return p.changeAhead(ctx, func(t *metadata.Topic, a *ahead) { a.exemption = max(a.exemption, r.exemptionOf(t)) })
}

// markLagging precedes the final copy of a promotion, whose offsets wait for no other topic.
func (p *pass) markLagging(ctx context.Context, final *reading) error {
	if !final.groups.hasOffsets() {
		return nil
	}
	lagging := map[string]bool{}
	for _, o := range p.lagging {
		lagging[o.topic] = true
	}
	return p.changeAhead(ctx, func(t *metadata.Topic, a *ahead) {
		if lagging[t.Name] {
			a.exemption = max(a.exemption, exemptPromotion)
		}
	})
}

// reviseAhead follows the copy of a checkpoint, which is nil if the offsets are held.
func (p *pass) reviseAhead(ctx context.Context, r *reading, copied *checkpoint, failures []copyFailure) error {
	purged := p.purgedTopics(ctx, r)
	proves := copied != nil && !copied.overtaken
	// Without the offsets of all groups, a purge may be hidden, and offsets from before a reversal may remain.
	complete := proves && len(copied.groups.errs)+len(r.groups.errs) == 0
	replaced := complete && !p.omittedReversal() && !slices.ContainsFunc(failures, func(f copyFailure) bool { return !f.skipped })
	return p.changeAhead(ctx, func(t *metadata.Topic, a *ahead) {
		a.purged = purged[t.Name] || a.purged && !complete
		waited := proves && copied.ends[t.ID] != nil && r.exemptionOf(t) == notExempt
		if waited && (a.exemption != exemptReversal || replaced) {
			a.exemption = notExempt
		}
	})
}

// omittedReversal reports whether a topic whose offsets were not copied may still have those from before its reversal. They
// can cover input whose results were discarded in any other topic.
func (p *pass) omittedReversal() bool {
	img := p.img.Load()
	return slices.ContainsFunc(p.omitted, func(name string) bool {
		t := img.TopicByName(name)
		return t != nil && p.aheadOf(t).exemption == exemptReversal
	})
}

// purgedTopics returns the topics in which a copy has deleted records whose results may not be copied yet.
func (p *pass) purgedTopics(ctx context.Context, r *reading) map[string]bool {
	if len(p.lagging) == 0 {
		return nil
	}
	var starts []*mirrorv1.Offset
	for _, t := range r.topics {
		for i := range t.Partitions {
			if start := r.status(t, i).GetLogStart(); start > 0 {
				starts = append(starts, &mirrorv1.Offset{TopicId: t.ID[:], Partition: int32(i), Offset: start})
			}
		}
	}
	purged := map[string]bool{}
	for at := range p.neededInput(ctx, r, starts) {
		if t := p.img.Load().TopicByID(at.topic); t != nil {
			purged[t.Name] = true
		}
	}
	return purged
}

// noteAhead needs no source, because its notes matter most in a failover. They remain afterward, for the remedy,
// until the topic is excluded.
func (p *pass) noteAhead() {
	selection, err := mirror.NewSelection(p.mirror)
	failedOver := slices.DeleteFunc(p.topics(stateFailedOver), func(t *metadata.Topic) bool { return err == nil && selection.Excludes(t.Name) })
	for _, t := range slices.Concat(p.copies(), failedOver) {
		a := p.aheadOf(t)
		if a.exemption != notExempt {
			p.notes.add(note{kind: kindOffsetsAhead, topic: t.Name, message: "the offsets of groups have not waited for this topic, because " +
				exemptionTexts[a.exemption] + "; after a failover, an application that writes to it can skip input"})
		}
		if a.purged {
			p.notes.add(note{kind: kindOffsetsAhead, topic: t.Name, message: "records that groups have consumed " +
				"since their offsets were copied are deleted here; after a failover, the results of those records can be missing"})
		}
	}
}
