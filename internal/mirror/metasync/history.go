package metasync

import (
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const historyRemedy = `see "Copy deleted history again" in docs/operations/mirror-storage.md`

// noteMissingHistory notes the copies that have deleted records which the source keeps, as in a drill or when tiering was
// disabled. That blocks no promotion, because the retention of a former source causes it in ordinary failbacks.
func (p *pass) noteMissingHistory(ctx context.Context, r *reading) {
	var trimmed []*metadata.Topic
	for _, t := range p.topics(stateMirroring, statePromoting, statePaused) { // the source of a stopped topic may have another log
		switch s := r.listed[t.Name]; {
		case s != nil && s.err != nil, slices.Contains(r.local[t.ID], nil) && len(p.findings[check{checkHistory, t.Name}]) > 0:
			// The earlier finding remains, because a log start is unknown.
		case s.feeds(t) && slices.ContainsFunc(r.local[t.ID], func(s *mirrorv1.PartitionStatus) bool { return s.GetLogStart() > 0 }):
			trimmed = append(trimmed, t)
		default:
			delete(p.findings, check{checkHistory, t.Name})
		}
	}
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
		delete(p.findings, check{checkHistory, t.Name})
		if missing > 0 {
			p.found(check{checkHistory, t.Name}, note{kind: kindNotCopied, topic: t.Name, message: fmt.Sprintf(
				"the copy lacks %s at the start of the source's log, after a deletion here or an unclean election there; "+historyRemedy,
				client.Plural(missing, "offset"))})
		}
	}
}

// noteDeletedUploads notes the copies whose tiering was disabled since the last pass. It needs no source, and the next
// comparison with the source replaces its finding.
func (p *pass) noteDeletedUploads() {
	uploaded := map[metadata.ID]bool{}
	for _, t := range p.copies() {
		c := check{checkHistory, t.Name}
		// A tiered end remains when its records expire.
		uploaded[t.ID] = slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Tier().End > 0 })
		if p.uploaded[t.ID] && !uploaded[t.ID] && !t.Tiered() && !p.checked[c] {
			p.findings[c] = []note{{kind: kindNotCopied, topic: t.Name, message: uploadsDeleted}}
		}
	}
	p.uploaded = uploaded
}
