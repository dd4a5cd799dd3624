package metasync

import (
	"context"
	"errors"
	"time"

	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// expiryDelay is how long the source must lack the offsets of a group before their copies may expire. It is also the
// interval between the attempts.
const expiryDelay = 10 * time.Minute

// expireOffsets lets the copied offsets expire that the source no longer has, or that the mirror no longer selects. Short-lived
// groups would otherwise exhaust the coordinators' memory. Each coordinator applies its retention.
func (p *pass) expireOffsets(ctx context.Context, r *reading, orphans []groupTopic) {
	if len(r.groups.errs) > 0 { // the orphans are unknown
		return
	}
	now, since, byGroup := time.Now(), make(map[groupTopic]time.Time, len(orphans)), map[string]*entry{}
	var entries []*entry
	for _, o := range orphans {
		if r.groups.byID[o.group] == nil && p.selection.Group(o.group) && errors.Is(p.users.err, errDenied) {
			continue // without DESCRIBE on the cluster, the source may hide the group
		}
		first, known := p.orphaned[o]
		if known && now.Sub(first) < expiryDelay {
			since[o] = first
			continue
		}
		since[o] = now
		if !known {
			continue
		}
		e := byGroup[o.group]
		if e == nil {
			e = &entry{Group: &mirrorv1.Group{Id: []byte(o.group)}}
			byGroup[o.group], entries = e, append(entries, e)
		}
		e.OrphanedTopicIds = append(e.OrphanedTopicIds, r.groups.topics[o.topic].ID[:])
		e.bytes += offsetBytes + len(o.group)
		delete(p.localOffsets, o) // trackOffsets must not report the expiry as a loss
	}
	p.orphaned = since
	if failures := p.sendEntries(ctx, entries); len(failures) > 0 {
		p.log.Warn("cannot expire copied offsets", "groups", len(failures), "error", failures[0].err, "retry_in", expiryDelay)
	}
}
