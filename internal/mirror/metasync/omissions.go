package metasync

import (
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// noteOmissions repeats what the mirror did not copy while the source is unavailable, because a failover needs those notes.
func (p *pass) noteOmissions() {
	img := p.img.Load()
	switch {
	case img.MirrorIsComplete(p.mirror):
		p.omissions = nil
	case p.foundOmissions:
		p.omissions = slices.Concat(p.notes.byKind[kindNotCopied], p.notes.byKind[kindMissingUser])
	}
	for _, n := range p.omissions {
		t := img.TopicByName(n.topic)
		if !p.notes.seen[n] && (n.topic == "" || t != nil && t.Mirroring()) {
			n.message += " (as of the last contact with the source)"
			p.notes.add(n)
		}
	}
}

// noteMissingHistory notes the copies that have deleted records which the source keeps, as in a drill or when tiering was
// disabled. That blocks no promotion, because the retention of a former source causes it in ordinary failbacks.
func (p *pass) noteMissingHistory(ctx context.Context, r *reading) {
	trimmed := slices.DeleteFunc(slices.Clone(r.topics), func(t *metadata.Topic) bool {
		return !r.listed[t.Name].feeds(t) || !slices.ContainsFunc(r.local[t.ID], func(s *mirrorv1.PartitionStatus) bool { return s.GetLogStart() > 0 })
	})
	// These are newer than the local starts, so a copy that only follows the source's retention is never ahead.
	starts := p.readOffsets(ctx, trimmed, r.listed, timestampEarliest)
	for _, t := range trimmed {
		if starts[t.Name].err != nil {
			continue
		}
		var missing int64
		for i, start := range starts[t.Name].Ends {
			if start.GetOffset() >= 0 {
				missing += max(0, r.status(t, i).GetLogStart()-start.GetOffset())
			}
		}
		if missing > 0 {
			p.notes.add(note{kind: kindNotCopied, topic: t.Name, message: fmt.Sprintf("the copy lacks %s at the start of the source's log, "+
				`which this cluster has deleted; see "Copy deleted history again" in docs/operations/mirror-storage.md`, client.Plural(missing, "offset"))})
		}
	}
}
