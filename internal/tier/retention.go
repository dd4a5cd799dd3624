package tier

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// summaryObjects bounds the memory that a leader keeps for retention.
	summaryObjects = 64
	// retentionWorkers lets the commands of many partitions share a Raft entry.
	retentionWorkers = 16
)

// span is a part of a log that retention deletes as a whole: one or more objects, or a local segment.
type span struct {
	end        int64
	bytes      int64 // 0 if unknown
	bytesAfter int64 // up to the end of the log; in a summary, up to the tiered end
	retainFrom int64
}

// summary is what a leader remembers of a manifest. It is immutable.
type summary struct {
	manifest metadata.ObjectName
	bytes    int64  // of all objects that have not expired
	oldest   []span // the first of these
	borrows  bool   // some belong to the original of a fork
}

// summarize also returns a summary with an error. It then ends before the page that has failed.
func summarize(root *manifest.Root, name metadata.ObjectName, pages func(manifest.Page) ([]manifest.Object, error)) (*summary, error) {
	s := &summary{manifest: name, bytes: root.Extent().Bytes, borrows: root.Borrows()}
	rest := s.bytes
	for o, err := range root.Objects(manifest.Above(0), pages) {
		if err != nil {
			return s, err
		}
		rest -= o.Bytes
		if o.End <= root.Start { // the first page keeps its expired objects
			s.bytes = rest
			continue
		}
		s.oldest = append(s.oldest, span{end: o.End, bytes: o.Bytes, bytesAfter: rest, retainFrom: o.RetainFrom})
		if len(s.oldest) == summaryObjects {
			break
		}
	}
	return s, nil
}

// knownObjects returns the oldest objects at or above an offset, as far as the summary has them.
func (v *view) knownObjects(offset int64) []span {
	s := v.summary.Load()
	if s == nil || s.manifest != v.pointer.Manifest {
		return nil
	}
	known := s.oldest
	for len(known) > 0 && known[0].end <= offset {
		known = known[1:]
	}
	return known
}

// refreshSummary reads the manifest if the summary is missing, or if retention has used up half of it.
func (v *view) refreshSummary(ctx context.Context) (worked bool, err error) {
	known := v.knownObjects(v.pointer.Start)
	if n := len(known); v.pointer.Empty() || n > summaryObjects/2 || n > 0 && known[n-1].end == v.pointer.End {
		return false, nil
	}
	root, err := v.m.loadManifest(ctx, v.id, v.pointer)
	if err != nil {
		return false, err
	}
	s, err := summarize(root, v.pointer.Manifest, v.m.pages(ctx, v.id))
	if err != nil {
		return false, err
	}
	v.summary.Store(s)
	return true, v.leader.retain(ctx) // a long run of expired objects then needs no task interval per summary
}

// remoteSpans returns the known objects, and then all others as one span, which the pointer describes.
func (v *view) remoteSpans() []span {
	p := v.pointer
	spans := slices.Clone(v.knownObjects(p.Start))
	if n := len(spans); !p.Empty() && (n == 0 || spans[n-1].end < p.End) {
		spans = append(spans, span{end: p.End, retainFrom: p.RetainFrom})
	}
	onlyLocal := v.log.BytesFrom(p.End)
	for i := range spans {
		spans[i].bytesAfter += onlyLocal
	}
	return spans
}

// localSpans returns the sealed segments that end above the tiered end, and have only stable records.
func (v *view) localSpans() (spans []span) {
	sealed := v.log.SealedSegments()
	if len(sealed) == 0 {
		return nil
	}
	after, from := v.log.BytesFrom(sealed[len(sealed)-1].End), max(v.pointer.End, v.log.LocalStart())
	for _, s := range slices.Backward(sealed) {
		if from < s.End && s.End <= v.lastStable {
			spans = append(spans, span{end: s.End, bytes: s.Bytes, bytesAfter: after, retainFrom: s.Newest})
			if s.Base < from {
				spans[len(spans)-1].bytes = 0
			}
		}
		after += s.Bytes
	}
	slices.Reverse(spans)
	return spans
}

// retainedStart returns the end of the spans that retention.ms or retention.bytes deletes, or 0.
func retainedStart(spans []span, t *config.Topic, now int64) (start int64) {
	for _, s := range spans {
		old := t.RetentionMillis >= 0 && now-s.retainFrom > t.RetentionMillis
		excess := t.RetentionBytes >= 0 && s.bytesAfter >= t.RetentionBytes
		if !old && !excess {
			break
		}
		start = s.end
	}
	return start
}

// retain applies total retention. It also corrects the pointer's size after DeleteRecords.
func (l *leader) retain(ctx context.Context) error {
	v, err := l.view()
	if err != nil {
		return err
	}
	p := v.pointer
	l.usage.Store(new(l.m.usageOf(l.id, v.log, p)))
	start, remaining := p.Start, p.Bytes
	now := l.m.o.Clock.NowMillis()
	if v.settings.Deleting() && now >= v.log.Options().RetainUntil && l.m.o.Replicas.Directories().ClockReliable() {
		start = max(start, retainedStart(append(v.remoteSpans(), v.localSpans()...), v.settings, now))
	}
	if known := v.knownObjects(start); len(known) > 0 {
		remaining = known[0].bytes + known[0].bytesAfter
	}
	if start == p.Start && remaining >= p.Bytes {
		return nil
	}
	err = l.m.trim(ctx, &clusterv1.TrimTier{Leader: l.m.leadership(l.id, l.epoch), Start: start, Bytes: &remaining, Version: p.Version})
	if err == nil && start > p.Start {
		l.m.o.Logger.Info("retention deleted tiered records", "topic", l.topic, "partition", l.id.Index, "start", start)
	}
	return err
}

func (m *Manager) runRetention(ctx context.Context) {
	for clock.Sleep(ctx, m.o.Settings().TaskInterval) == nil {
		var workers errgroup.Group
		workers.SetLimit(retentionWorkers)
		for _, l := range *m.leaders.Load() {
			workers.Go(func() error { return l.retain(l.ctx) })
		}
		if err := workers.Wait(); err != nil {
			m.o.Logger.Debug("postponed retention of a tiered partition", "error", err)
		}
	}
}
