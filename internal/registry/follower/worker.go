package follower

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// pause precedes a retry, and the next look at a source without schemas.
	pause = time.Second
	// tolerance is how long errors are retried before they are reported. It covers an election in either cluster.
	// It must not exceed the quiet period of a promotion.
	tolerance = 5 * time.Second
	// restartPause precedes another attempt to replay a topic that is invalid or too large.
	restartPause = time.Minute
	// objectionPause is how long a conflict with this cluster's external topic is reported without another merge.
	objectionPause = 10 * time.Second
	storeTimeout   = 30 * time.Second
)

// worker copies the schemas of one source cluster.
type worker struct {
	*Follower
	mirror     *clusterv1.Mirror // whose properties file it uses
	log        *slog.Logger
	stop       context.CancelFunc
	stopped    bool // guarded by Follower.mu
	progress   atomic.Pointer[progress]
	unfollowed atomic.Pointer[unfollowed] // nil until the first comparison

	// The remaining fields belong to the worker's goroutine.
	replay       replay
	hasRecords   bool      // in replay
	merged       inputs    // of the last merge that changed nothing
	objectedAt   time.Time // of that merge, if its conflicts may also end through a change in the external topic
	failingSince time.Time
}

// inputs determine the result of a merge.
type inputs struct {
	local, source *state.State
	changes       uint64
}

// replayError means that a reader cannot continue, because some of its records were not applied.
type replayError struct{ error }

func newWorker(f *Follower, m *clusterv1.Mirror, stop context.CancelFunc) *worker {
	w := &worker{Follower: f, mirror: m, log: f.o.Logger.With("mirror", m.GetName()), stop: stop}
	w.progress.Store(&progress{})
	return w
}

func (w *worker) run(ctx context.Context) {
	for {
		w.follow(ctx)
		w.replay, w.merged = nil, inputs{}
		if clock.Sleep(ctx, restartPause) != nil {
			return
		}
	}
}

// follow reads the topic from its start, until ctx is done or a record cannot be replayed.
func (w *worker) follow(ctx context.Context) {
	reader := w.o.Open(w.mirror)
	defer reader.Close()
	for {
		idle, err := w.step(ctx, reader)
		if ctx.Err() != nil {
			return
		}
		_, fatal := errors.AsType[replayError](err)
		w.report(err, fatal)
		if fatal || (idle || err != nil) && clock.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// step reads one chunk, and merges at the end of the topic. A part of a compacted topic is not a state that the source had.
func (w *worker) step(ctx context.Context, reader Reader) (idle bool, _ error) {
	began := time.Now()
	chunk, err := reader.Read(ctx)
	if err != nil {
		return false, err
	}
	if chunk.Topic == "" {
		return true, w.skip(ctx, chunk, began)
	}
	if err := w.apply(chunk); err != nil {
		return false, replayError{err}
	}
	if !chunk.Last {
		return len(chunk.Records) == 0, nil
	}
	next := *w.progress.Load()
	if err := w.merge(ctx, reader, &next); err != nil {
		return false, err
	}
	next.syncedAt = began
	w.progress.Store(&next)
	return false, nil
}

// skip publishes that there is nothing to read.
func (w *worker) skip(ctx context.Context, chunk schemalog.Chunk, at time.Time) error {
	if (chunk.Obstacle != "" || chunk.Absent) && w.image.Load().TopicByName(state.Topic) != nil {
		local, err := w.readLocal(ctx)
		if err != nil {
			return err
		}
		if err := w.checkUnread(chunk, local); err != nil {
			return err
		}
	}
	next := &progress{skipped: chunk.Skipped, syncedAt: at}
	if chunk.Obstacle != "" {
		next.notes = findings([]string{chunk.Obstacle})
	}
	w.progress.Store(next)
	return nil
}

// checkUnread rejects a chunk without a topic once the source is known to have a registry, because a promotion would miss its
// latest schemas and their conflicts.
func (w *worker) checkUnread(chunk schemalog.Chunk, local *state.State) error {
	switch {
	case !local.HasMerged(w.mirror.GetSourceClusterId()):
	case chunk.Obstacle != "":
		return errors.New("they are no longer readable; " + chunk.Obstacle)
	case chunk.Absent:
		return fmt.Errorf(`the source no longer has the topic of its registry; follow "Deleted source topic" in docs/operations/mirrored-schemas.md, `+
			"or restore registry.external.topic if you have changed it to %q", w.o.ExternalTopic)
	}
	return nil
}

func (w *worker) readLocal(ctx context.Context) (*state.State, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	local, err := w.o.Store.Read(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot read this cluster's registry: %w", err)
	}
	return local, nil
}

func (f *Follower) objections(ctx context.Context, local *state.State, source string) (state.Objection, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return f.o.Objections(ctx, local, source)
}

func (w *worker) apply(chunk schemalog.Chunk) error {
	if chunk.First {
		w.replay, w.hasRecords = newReplay(chunk.Topic), false
	}
	w.hasRecords = w.hasRecords || len(chunk.Records) > 0
	if old := w.progress.Load(); old.topic != chunk.Topic {
		w.progress.Store(&progress{topic: chunk.Topic, failure: old.failure})
	}
	for _, record := range chunk.Records {
		if err := w.replay.apply(record); err != nil {
			return fmt.Errorf("the source's %s is invalid at offset %d: %w", chunk.Topic, record.Offset, err)
		}
	}
	if w.replay.bytes() > w.o.MaxBytes {
		return fmt.Errorf("the source's schemas exceed registry.max.bytes=%d, counting deleted ones until its %s is compacted; "+
			"raise that limit here", w.o.MaxBytes, chunk.Topic)
	}
	return nil
}

// result returns the state of the source. Like checkUnread, it rejects a deleted topic, which the consumer of a running Confluent
// registry immediately creates again.
func (w *worker) result(local *state.State) (*state.State, state.Omissions, error) {
	if !w.hasRecords && local.HasCopiedVersions(w.mirror.GetSourceClusterId()) {
		return nil, state.Omissions{}, errors.New("the topic of the source's registry has become empty; keep that registry running, " +
			`and follow "Deleted source topic" in docs/operations/mirrored-schemas.md`)
	}
	return w.replay.result(local)
}

// merge writes until the registry lacks nothing that can be copied, and puts the findings into p.
func (w *worker) merge(ctx context.Context, reader Reader, p *progress) error {
	expired := !w.objectedAt.IsZero() && time.Since(w.objectedAt) >= objectionPause
	if local := w.o.Store.Served(); local != nil && local == w.merged.local && !expired {
		source, _, err := w.result(local)
		if err != nil || w.merged == (inputs{local, source, w.changes.Load()}) {
			return err
		}
	}
	topics := &sourceTopics{reader: reader, exists: map[string]bool{}}
	for {
		done, err := w.mergeOnce(ctx, topics.request, p, w.o.Store.Update)
		if errors.Is(err, state.ErrChanged) { // in a large registry, steady registrations would overtake every merge
			err = w.o.Store.Exclusive(ctx, func(update state.Updater) (err error) {
				done, err = w.mergeOnce(ctx, topics.known, p, update)
				return err
			})
		}
		if done || err != nil && !errors.Is(err, state.ErrChanged) {
			return err
		}
	}
}

func (w *worker) mergeOnce(ctx context.Context, sourceHas topicCheck, p *progress, update state.Updater) (done bool, _ error) {
	local, err := w.readLocal(ctx)
	if err != nil {
		return false, err
	}
	source, omitted, err := w.result(local)
	if err != nil {
		return false, err
	}
	// The image is read after the state, so it has the cutover that has permitted any registration in that state.
	current := inputs{local, source, w.changes.Load()}
	img, sourceID := w.image.Load(), w.mirror.GetSourceClusterId()
	options := relation(img, sourceID)
	options.BuiltIn = p.topic == state.Topic
	options.Objection, err = w.objections(ctx, local, sourceID)
	if err != nil {
		return false, err
	}
	orphans := newOrphans(img, sourceID, func(t *metadata.Topic) (bool, error) { return sourceHas(ctx, t) })
	keepsIDs := options.KeepsIDs
	options.KeepsIDs = func(subject string) bool { return keepsIDs != nil && keepsIDs(subject) || orphans.mayUse(subject) }
	merge, err := local.Merge(source, options)
	if err := cmp.Or(err, orphans.err); err != nil {
		return false, err
	}
	if len(merge.Records) > 0 {
		return false, w.write(ctx, update, local, merge.Records)
	}
	w.merged, w.objectedAt = current, time.Time{}
	if options.Objection != nil && len(merge.Conflicts) > 0 {
		w.objectedAt = time.Now()
	}
	p.subjects, p.versions = merge.Subjects, merge.Versions
	p.conflicts = findings(slices.Concat(merge.Conflicts, omitted.Conflicts))
	p.notes = findings(slices.Concat(w.accessNotes(p.topic, source), deletionNotes(img, sourceID), merge.Notes, omitted.Notes))
	return true, nil
}

// write returns state.ErrChanged unless the registry is still in the state base.
func (w *worker) write(ctx context.Context, update state.Updater, base *state.State, records []coordinator.Record) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	_, err := update(ctx, func(newest *state.State, _ int64) ([]coordinator.Record, error) {
		if newest != base {
			return nil, state.ErrChanged
		}
		return records, nil
	})
	if err != nil {
		return fmt.Errorf("cannot write to this cluster's registry: %w", err)
	}
	w.log.Info("copied schema changes", "records", len(records))
	return nil
}

// report publishes a lasting error, or its end.
func (w *worker) report(err error, fatal bool) {
	next := *w.progress.Load()
	switch {
	case err == nil:
		w.failingSince, next.failure = time.Time{}, ""
	case fatal || !w.failingSince.IsZero() && time.Since(w.failingSince) >= tolerance:
		if next.failure == "" {
			w.log.Warn("cannot copy the schemas of the source", "error", err)
		}
		next.failure = metadata.Clip(err.Error())
	case w.failingSince.IsZero():
		w.failingSince = time.Now()
	}
	w.progress.Store(&next)
}
