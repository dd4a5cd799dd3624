package follower

import (
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// maxFindings bounds the conflicts and the notes of a status.
const maxFindings = 100

// progress is what a worker last knew of its source. It is immutable.
type progress struct {
	topic, skipped     string
	syncedAt           time.Time // the copy has everything that the source had then; zero if that was never so
	subjects, versions int
	conflicts, notes   [][]byte
	failure            string
}

func (p *progress) status(at time.Time) *mirrorv1.SchemaStatus {
	// A note is an obstacle, which the source can remove at any time. A promotion must then wait for the first read.
	unconfirmed := len(p.notes) > 0 && at.Sub(p.syncedAt) >= tolerance
	if p.skipped != "" && p.failure == "" && !unconfirmed {
		return off(p.skipped)
	}
	s := &mirrorv1.SchemaStatus{
		State: mirrorv1.SchemaStatus_STATE_COPYING, Topic: p.topic, LagMs: -1, Subjects: int32(p.subjects), Versions: int32(p.versions),
		Reason: []byte(p.failure), Conflicts: p.conflicts, Notes: p.notes,
	}
	if !p.syncedAt.IsZero() {
		s.LagMs = max(0, at.Sub(p.syncedAt).Milliseconds())
		if p.topic == "" && p.failure == "" {
			s.State = mirrorv1.SchemaStatus_STATE_NONE
		}
	}
	return s
}

func off(reason string) *mirrorv1.SchemaStatus {
	return &mirrorv1.SchemaStatus{State: mirrorv1.SchemaStatus_STATE_OFF, LagMs: -1, Reason: []byte(reason)}
}

func findings(all []string) (shown [][]byte) {
	for _, text := range all[:min(len(all), maxFindings)] {
		shown = append(shown, []byte(metadata.Clip(text)))
	}
	if len(all) > maxFindings {
		shown = append(shown, fmt.Appendf(nil, "%d more are not shown", len(all)-maxFindings))
	}
	return shown
}
