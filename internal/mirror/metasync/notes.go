package metasync

import (
	"fmt"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// maxNotes bounds the notes of one kind, so that a status fits into a response. It applies separately to those about
// topics, groups and neither: the expired groups of a year must not hide a missing topic.
const maxNotes = 1000

// maxOtherNotes bounds the notes beyond maxNotes whose messages are new. A note that applies to all topics must not hide
// that one of them lacks partitions.
const maxOtherNotes = 100

const (
	kindConflict    = mirrorv1.SyncStatus_Note_KIND_CONFLICT
	kindNotCopied   = mirrorv1.SyncStatus_Note_KIND_NOT_COPIED
	kindSkipped     = mirrorv1.SyncStatus_Note_KIND_GROUP_SKIPPED
	kindMissingUser = mirrorv1.SyncStatus_Note_KIND_MISSING_USER
	kindBlocked     = mirrorv1.SyncStatus_Note_KIND_PROMOTION_BLOCKED
	kindLateWrites  = mirrorv1.SyncStatus_Note_KIND_LATE_WRITES
	kindError       = mirrorv1.SyncStatus_Note_KIND_ERROR

	kindDeleted      = mirrorv1.SyncStatus_Note_KIND_DELETED
	kindOffsetsHeld  = mirrorv1.SyncStatus_Note_KIND_OFFSETS_HELD
	kindOffsetsAhead = mirrorv1.SyncStatus_Note_KIND_OFFSETS_AHEAD
	kindUnwatched    = mirrorv1.SyncStatus_Note_KIND_UNWATCHED
)

type note struct {
	kind                  mirrorv1.SyncStatus_Note_Kind
	topic, group, message string
}

// notes are the distinct findings of a pass. The zero value is empty.
type notes struct {
	byKind map[mirrorv1.SyncStatus_Note_Kind][]note
	seen   map[note]bool
}

func (n *notes) add(one note) {
	if n.seen == nil {
		n.byKind, n.seen = map[mirrorv1.SyncStatus_Note_Kind][]note{}, map[note]bool{}
	}
	if !n.seen[one] {
		n.seen[one], n.byKind[one.kind] = true, append(n.byKind[one.kind], one)
	}
}

func (n *notes) fail(err error) { n.add(note{kind: kindError, message: err.Error()}) }

func (n *notes) firstError() string {
	if errs := n.byKind[kindError]; len(errs) > 0 {
		return errs[0].message
	}
	return ""
}

func (n *notes) list() (list []*mirrorv1.SyncStatus_Note) {
	for _, kind := range slices.Sorted(maps.Keys(n.byKind)) {
		shown := limited(n.byKind[kind])
		if omitted := len(n.byKind[kind]) - len(shown); omitted > 0 {
			shown = append(shown, note{message: fmt.Sprintf("%d more are not shown", omitted)})
		}
		for _, one := range shown {
			list = append(list, &mirrorv1.SyncStatus_Note{
				Kind: kind, Topic: metadata.Clip(one.topic), Group: []byte(metadata.Clip(one.group)), Message: []byte(metadata.Clip(one.message)),
			})
		}
	}
	return list
}

// limited applies maxNotes and maxOtherNotes to the notes of one kind.
func limited(all []note) (shown []note) {
	type subject struct{ topic, group bool }
	counts, known := map[subject]int{}, map[string]bool{}
	for _, one := range all {
		s := subject{one.topic != "", one.group != ""}
		if counts[s] < maxNotes {
			known[one.message] = true
		} else if known[one.message] || counts[s] >= maxNotes+maxOtherNotes {
			continue
		}
		counts[s]++
		shown = append(shown, one)
	}
	return shown
}
