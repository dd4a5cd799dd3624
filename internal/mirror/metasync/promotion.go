package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// promotionKey identifies one promotion of a topic. A promotion that was canceled and requested again starts over.
type promotionKey struct {
	topic metadata.ID
	since int64
}

func keyOf(t *metadata.Topic) promotionKey { return promotionKey{t.ID, t.Mirror.GetSinceMs()} }

func (p *pass) block(t *metadata.Topic, why string) {
	p.notes.add(note{kind: kindBlocked, topic: t.Name, message: why})
}

func (p *pass) blockPromotions(why string) {
	for _, t := range p.topics(statePromoting) {
		p.block(t, why)
	}
}

// promote finishes the promotions that nothing blocks.
func (p *pass) promote(ctx context.Context, r *reading) error {
	topics := slices.DeleteFunc(slices.Clone(r.topics), func(t *metadata.Topic) bool { return t.Mirror.GetState() != statePromoting })
	promotions := map[promotionKey]*mirror.Promotion{}
	for _, t := range topics {
		promotions[keyOf(t)] = cmp.Or(p.promotions[keyOf(t)], &mirror.Promotion{})
	}
	p.promotions = promotions
	topics, idleEnds, err := p.unblocked(ctx, r, topics)
	if err != nil || len(topics) == 0 {
		return err
	}

	// The check after a listing does not suffice, because a coordinator that the listing has missed may return in between.
	if err := p.checkCoordinators(ctx, r, true); err != nil {
		for _, t := range topics {
			p.block(t, err.Error())
		}
		return nil
	}

	// The final copy. The second observation follows it, and proves that it was made from idle and fully copied logs.
	configs, err := p.readConfirmedConfigs(ctx, names(topics), true)
	if err != nil {
		return err
	}
	if r, err = p.read(ctx, topics, true); err != nil {
		return err
	}
	r.idleEnds = idleEnds
	if err := p.markLagging(ctx, r); err != nil {
		return err
	}
	topics, ends, err := p.unblocked(ctx, r, p.copyFinal(ctx, r, configs))
	if err != nil {
		return err
	}
	commands := make([]*clusterv1.Command, len(topics))
	for i, t := range topics {
		commands[i] = &clusterv1.Command{Kind: &clusterv1.Command_FinishPromotion{FinishPromotion: &clusterv1.FinishPromotion{
			TopicId: t.ID[:], SinceMs: t.Mirror.GetSinceMs(), SourceEnds: ends[t.Name].Ends, NowMs: p.o.Clock.NowMillis(),
		}}}
	}
	for i, err := range p.submitAll(ctx, commands) {
		if err != nil {
			p.block(topics[i], err.Error())
		} else {
			p.log.Info("promoted topic", "topic", topics[i].Name)
		}
	}
	return nil
}

// copyFinal copies the configurations and offsets of a reading, and returns the topics for which that was complete.
func (p *pass) copyFinal(ctx context.Context, r *reading, configs map[string]sourceConfig) (complete []*metadata.Topic) {
	failed := p.updateTopics(ctx, r.topics, r.listed, configs)
	p.held.forget(r.topics)
	uncopied := map[metadata.ID][]note{}
	for _, f := range p.copyOffsets(ctx, r) {
		err := fmt.Errorf("its offsets are not copied: %w", f.err)
		if f.skipped {
			err = fmt.Errorf("%w; stop that group and wait until its sessions expire, abort its transaction with 'chronik-server txn abort', "+
				"delete it, or exclude it from the mirror", err)
		}
		for _, id := range f.topics {
			uncopied[id] = append(uncopied[id], note{kind: kindBlocked, group: f.group, message: err.Error()})
		}
	}
	for _, t := range r.topics {
		for _, n := range uncopied[t.ID] {
			n.topic = t.Name
			p.notes.add(n)
		}
		if err := failed[t.Name]; err != nil {
			p.block(t, err.Error())
		} else if len(uncopied[t.ID]) == 0 {
			complete = append(complete, t)
		}
	}
	return complete
}

// unblocked observes the source's use of topics, notes what blocks their promotions, and returns the others.
func (p *pass) unblocked(ctx context.Context, r *reading, topics []*metadata.Topic) (ready []*metadata.Topic, _ map[string]*sourceEnds, _ error) {
	if len(topics) == 0 {
		return nil, nil, nil
	}
	active, err := p.activeGroups(ctx, r.groups)
	if err != nil {
		return nil, nil, err
	}
	ends, digests := p.readEnds(ctx, topics, r.listed), r.groups.digests()
	for _, t := range topics {
		if err := r.incomplete(t, ends[t.Name]); err != nil {
			p.block(t, err.Error())
			continue
		}
		usage := mirror.Usage{Ends: ends[t.Name].Ends, Offsets: digests[t.Name], Active: active[t.Name]}
		blockers := p.promotions[keyOf(t)].Observe(time.Now(), usage, r.local[t.ID])
		blockers = append(blockers, p.entryFailures...)
		for _, why := range blockers {
			p.block(t, why)
		}
		if len(blockers) == 0 && len(p.unreadGroups) == 0 {
			ready = append(ready, t)
		}
	}
	for _, n := range p.unreadGroups {
		p.notes.add(n)
	}
	return p.blockUnreplicated(ctx, p.blockUpstream(ctx, ready, r), ends), ends, nil
}

// incomplete returns an error unless the reading shows the whole use of a topic's origin.
func (r *reading) incomplete(t *metadata.Topic, ends *sourceEnds) error {
	switch {
	case ends.err != nil:
		return fmt.Errorf("cannot read the source's end offsets: %w", ends.err)
	case r.listed[t.Name].recreated(t):
		return errors.New("the source has recreated the topic")
	case len(r.groups.errs) > 0:
		return r.groups.errs[0]
	}
	return cmp.Or(r.groups.topicErrs[t.Name], mirror.SchemasBehind(r.schemas))
}

var digestSeed = maphash.MakeSeed()

// digests returns a digest of the offsets, by topic and group.
func (s *sourceGroups) digests() map[string]map[string]uint64 {
	digests := map[string]map[string]uint64{}
	for _, g := range s.byID {
		for topic, offsets := range g.offsets {
			if digests[topic] == nil {
				digests[topic] = map[string]uint64{}
			}
			for _, o := range offsets {
				digests[topic][g.id] += maphash.Comparable(digestSeed, [2]int64{int64(o.partition), o.Offset})
			}
		}
	}
	return digests
}
