package follower

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// A Chronik source can use both its own registry and another one, as after a failback or a single registration. The mirror follows
// only the former, so a cutover would miss the schemas of the latter.

// unfollowed is the result of a comparison with that other registry. It is immutable.
type unfollowed struct {
	at      time.Time // zero if no comparison has succeeded
	failure string    // of a later attempt
	missing string    // describes the schemas that this cluster lacks, if any
}

// secondRegistry replays the topic of that other registry.
type secondRegistry struct {
	log       *schemalog.Log
	changed   bool                       // log has changed since unchecked was listed
	unchecked []*schemalog.Version       // in the order of their IDs
	copied    map[*schemalog.Schema]bool // a comparison may require parsing
}

// watchSecondRegistry keeps worker.unfollowed current until ctx is done. After an error, that result ages.
func (w *worker) watchSecondRegistry(ctx context.Context) {
	reader := w.o.OpenExternal(w.mirror)
	defer reader.Close()
	var second secondRegistry
	for delay := time.Duration(0); clock.Sleep(ctx, delay) == nil; {
		delay = pause
		began := time.Now()
		if !w.watchesSecondRegistry(w.image.Load(), w.progress.Load()) {
			delay = pause / 10 // the status has no lag time until the first comparison
			continue
		}
		chunk, err := reader.Read(ctx)
		switch {
		case err != nil:
			last := *cmp.Or(w.unfollowed.Load(), &unfollowed{})
			last.failure = metadata.Clip(fmt.Sprintf("cannot check the source's %s for further schemas: %v", w.o.ExternalTopic, err))
			w.unfollowed.Store(&last)
		case chunk.Topic == "":
			second = secondRegistry{}
			w.unfollowed.Store(&unfollowed{at: began})
		case chunk.Last:
			second.apply(chunk, w.o.MaxBytes)
			if local := w.o.Store.Served(); local != nil {
				w.unfollowed.Store(&unfollowed{at: began, missing: w.describeMissing(second.firstMissing(local))})
			}
		default:
			second.apply(chunk, w.o.MaxBytes)
			if len(chunk.Records) > 0 {
				delay = 0
			}
		}
	}
}

func (f *Follower) watchesSecondRegistry(img *metadata.Image, p *progress) bool {
	return p.topic == state.Topic && !p.syncedAt.IsZero() && f.o.ExternalTopic != "" && img.ServesRegistry()
}

// apply ignores the records beyond a size, which no copy could have added either.
func (s *secondRegistry) apply(chunk schemalog.Chunk, maxBytes int64) {
	if chunk.First || s.log == nil {
		*s = secondRegistry{log: schemalog.New(), copied: map[*schemalog.Schema]bool{}}
	}
	for _, record := range chunk.Records {
		if s.log.Bytes() <= maxBytes {
			s.log.Apply(record)
		}
	}
	s.changed = s.changed || len(chunk.Records) > 0
}

// firstMissing returns the version with the lowest ID that a registry lacks, or has with another schema. It returns nil if there is none.
func (s *secondRegistry) firstMissing(local *state.State) *schemalog.Version {
	if s.changed {
		s.unchecked, s.changed = s.log.Versions(), false
		slices.SortStableFunc(s.unchecked, func(a, b *schemalog.Version) int { return cmp.Compare(a.ID, b.ID) })
	}
	for ; len(s.unchecked) > 0; s.unchecked = s.unchecked[1:] {
		v := s.unchecked[0]
		if s.copied[v.Schema] || v.Subject == schema.ReservedSubject {
			continue
		}
		if ours := local.Assigned(v.ID); ours == nil || ours.Retired == "" && !local.Matches(ours, v.Schema) {
			return v
		}
		s.copied[v.Schema] = true
	}
	return nil
}

func (f *Follower) describeMissing(v *schemalog.Version) string {
	if v == nil {
		return ""
	}
	return fmt.Sprintf("the source's %s has ID %d, which its %s lacks; run 'chronik-server schema copy --from-topic %[1]s' there, "+
		"or set registry.external.topic= here if the applications do not need that topic", f.o.ExternalTopic, v.ID, state.Topic)
}

// addTo adds a comparison to a status. It does not block a promotion if the topic is mirrored too, because a copy in this cluster can
// still add its schemas.
func (u unfollowed) addTo(status *mirrorv1.SchemaStatus, topicIsMirrored bool) {
	blocks := status.GetState() == mirrorv1.SchemaStatus_STATE_COPYING && !topicIsMirrored
	problem := u.missing
	if age := time.Since(u.at); blocks && age >= tolerance {
		problem = cmp.Or(problem, u.failure)
		status.LagMs = max(status.GetLagMs(), age.Milliseconds())
		if u.at.IsZero() {
			status.LagMs = -1
		}
	}
	switch {
	case problem == "":
	case blocks && len(status.GetReason()) == 0:
		status.Reason = []byte(problem)
	default:
		status.Notes = slices.Concat([][]byte{[]byte(problem)}, status.Notes)
	}
}
