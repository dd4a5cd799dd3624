package follower

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// A Chronik source can have both its own registry and the topic of another one. The mirror follows only the former, which a
// failback or a single registration creates. If the applications use the latter, a cutover would miss their schemas.

// secondRegistryRetry limits the requests that a source denies, because it logs each.
const secondRegistryRetry = 30 * time.Second

// secondRegistry replays the topic of that other registry.
type secondRegistry struct {
	log    *schemalog.Log
	newest *schemalog.Version // has the highest ID
	dirty  bool               // log has changed since newest was determined
	copied *schemalog.Version // the last newest version that this cluster's registry had
}

// watchSecondRegistry keeps worker.unfollowed current until ctx is done.
func (w *worker) watchSecondRegistry(ctx context.Context) {
	reader := w.o.OpenExternal(w.mirror)
	defer reader.Close()
	var second secondRegistry
	for delay := pause; clock.Sleep(ctx, delay) == nil; {
		delay = pause
		if !w.mayMissSecondRegistry() {
			w.unfollowed.Store(nil)
			continue
		}
		chunk, err := reader.Read(ctx)
		switch {
		case err != nil:
			delay = secondRegistryRetry
		case chunk.Topic == "":
			second = secondRegistry{}
			w.unfollowed.Store(nil)
		default:
			second.apply(chunk, w.o.MaxBytes)
			if chunk.Last {
				w.compareSecondRegistry(&second)
			} else if len(chunk.Records) > 0 {
				delay = 0
			}
		}
	}
}

// mayMissSecondRegistry is false if the topic is mirrored, because the local registry then reports the schemas that it lacks.
func (w *worker) mayMissSecondRegistry() bool {
	img, p := w.image.Load(), w.progress.Load()
	t := img.TopicByName(w.o.ExternalTopic)
	mirrored := t != nil && t.Mirror.GetSourceClusterId() == w.mirror.GetSourceClusterId()
	return p.topic == state.Topic && !p.syncedAt.IsZero() && w.o.ExternalTopic != "" && img.ServesRegistry() && !mirrored
}

// apply ignores the records beyond a size, which no copy could have added either.
func (s *secondRegistry) apply(chunk schemalog.Chunk, maxBytes int64) {
	if chunk.First || s.log == nil {
		*s = secondRegistry{log: schemalog.New()}
	}
	for _, record := range chunk.Records {
		if s.log.Bytes() <= maxBytes {
			s.log.Apply(record)
			s.dirty = true
		}
	}
}

// compareSecondRegistry checks only the highest ID, which suffices to distinguish a registry in use from one that was copied.
func (w *worker) compareSecondRegistry(s *secondRegistry) {
	if s.dirty {
		s.newest, s.dirty = nil, false
		if versions := s.log.Versions(); len(versions) > 0 {
			s.newest = slices.MaxFunc(versions, func(a, b *schemalog.Version) int { return cmp.Compare(a.ID, b.ID) })
		}
	}
	local := w.o.Store.Served()
	if local == nil {
		return
	}
	if s.newest != nil && s.newest != s.copied {
		ours := local.Assigned(s.newest.ID)
		if ours == nil || ours.Retired == "" && !local.Matches(ours, s.newest.Schema) {
			w.unfollowed.Store(new(fmt.Sprintf("the source's %s has ID %d, which its %s lacks; run 'chronik-server schema copy --from-topic %[1]s' there, "+
				"or mirror that topic too", w.o.ExternalTopic, s.newest.ID, state.Topic)))
			return
		}
		s.copied = s.newest
	}
	w.unfollowed.Store(nil)
}
