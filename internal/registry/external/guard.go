// Package external keeps the built-in registry from giving a second meaning to the IDs of another registry that has its
// topic, usually _schemas, in this cluster.
//
// The node that serves the registry replays that topic. While it exists, new IDs start far above its highest one, because the
// other registry or a mirror may still add to it. A subject whose schemas are only in the topic accepts no new version, so
// that "schema copy --from-topic" can still import them under their numbers. The registry also stores a
// reservation of the topic's IDs, because records still have them if the topic is deleted or loses its data.
package external

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	pollInterval = time.Second
	pollTimeout  = 10 * time.Second
	// recheckInterval is the time between checks for removed and repaired records, which read parts of the topic again.
	recheckInterval = 10 * time.Second
	// oversizedInterval is the time between replays of a topic that exceeds the limit.
	oversizedInterval = 5 * time.Minute
	// transactionalInterval is the time between replays of a topic with transactions, while subjects wait for its copy.
	transactionalInterval = 30 * time.Second
	// lookupTimeout bounds how long a request for an ID waits for the topic.
	lookupTimeout = 2 * time.Second
	// mirrorPatience is how long the registry may lack the schemas of a mirrored topic without a warning.
	mirrorPatience = 10 * time.Second
	// failurePatience is how long the topic may block new versions without a warning, as it does during an election.
	failurePatience = 10 * time.Second
)

// Options are what a Guard needs from its node. All fields are required.
type Options struct {
	Topic    string // registry.external.topic; empty disables the guard
	MaxBytes int64  // registry.max.bytes
	Listens  bool   // the node has registry.listeners
	// Served returns the registry's state if this node serves its requests, and otherwise nil.
	Served func() *state.State
	Update state.Updater
	// Skip makes new IDs exceed an ID while the registry accepts no writes. It reports whether that was necessary.
	Skip func(ctx context.Context, id int32) (bool, error)
	// Selects reports whether a mirror copies schemas.
	Selects func(*clusterv1.Mirror) bool
	Source  Source
	Logger  *slog.Logger
}

// Guard compares the registry with the topic. It is safe for concurrent use.
type Guard struct {
	o        Options
	image    atomic.Pointer[metadata.Image]
	wake     chan struct{}
	problems atomic.Pointer[[]problem.Problem]
	latest   atomic.Pointer[findings] // for lookups that cannot wait for the turn
	orphaned atomic.Int32             // the highest ID of a deleted topic, until the registry has reserved it

	unreservedSince time.Time // since when reserveOrSkip has failed

	turn         *semaphore.Weighted // guards the fields below, also while the topic is read
	replay       *replay
	findings     *findings // nil until the topic was read to its end
	matches      map[match]bool
	fitting      map[*schemalog.Schema]bool // the results of state.FitsRequest
	recheckedAt  time.Time
	behindSince  time.Time // since when the registry lacks schemas of the mirrored topic
	failingSince time.Time // since when the topic blocks all new versions
}

// match is a pair of schemas with one ID. Comparing them may require parsing, so the result is kept.
type match struct {
	theirs *schemalog.Schema
	guid   string
}

// New returns a Guard. It starts nothing.
func New(o Options) *Guard {
	g := &Guard{o: o, wake: make(chan struct{}, 1), turn: semaphore.NewWeighted(1)}
	g.image.Store(metadata.Empty())
	return g
}

// Admit returns the ID above which a new schema must get its own, or an error if a subject accepts no new version.
func (g *Guard) Admit(ctx context.Context, current *state.State, subject string) (floor int32, _ error) {
	t := g.image.Load().TopicByName(g.o.Topic)
	if t == nil {
		return roomAbove(g.orphaned.Load()), nil
	}
	mayWait := func(f *findings) bool {
		lacksID := slices.ContainsFunc(f.ids[subject], func(id int32) bool { return current.Assigned(id) == nil })
		return lacksID || f.awaits(current, subject)
	}
	f, err := g.compare(ctx, t, current, mayWait)
	if err != nil {
		return 0, fmt.Errorf("cannot read the schema IDs in topic %s (registry.external.topic): %w", t.Name, err)
	}
	if f.awaits(current, subject) {
		return 0, state.Errorf(state.CodeNotPermitted, "Subject '%s' has schemas in topic %s that this registry lacks; %s.",
			subject, t.Name, f.remedy(t))
	}
	// A second ID would send equal keys to different partitions. After a partial cutover, a mirror omits some keys for good.
	if isKey(subject) && !t.Mirroring() && f.awaitsKeys(current) {
		return 0, state.Errorf(state.CodeNotPermitted, "Subject '%s' may need the ID of a key schema in topic %s that this registry lacks; %s.",
			subject, t.Name, f.remedy(t))
	}
	return schema.RoomAbove(f.maxID), nil
}

// Shadowed reports whether the topic has an ID with another schema than the registry, for a subject of some name in a named
// context. Confluent serves that schema to a client that sends the name. While the topic is unknown, it reports false, so that
// consumers do not depend on it.
func (g *Guard) Shadowed(ctx context.Context, current *state.State, id int32, subject string) bool {
	t := g.image.Load().TopicByName(g.o.Topic)
	if t == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	f, err := g.compare(ctx, t, current, func(f *findings) bool { return f.contexts })
	if err != nil { // another caller may be waiting for a silent leader
		f = g.latest.Load()
	}
	return f != nil && f.topic == t.ID && slices.Contains(f.shadowed[id], subject)
}

// remedy puts a mirror first, because its subjects reject a copy, and the setting would stop it from copying schemas.
func remedy(t *metadata.Topic) string {
	text := fmt.Sprintf("run 'chronik-server schema copy --from-topic %s', or set registry.external.topic= to keep the registries separate", t.Name)
	switch {
	case t.Mirroring():
		return "check the mirror's progress with 'chronik-server mirror describe'; only if it takes no schemas from that topic, " + text
	case t.Mirror != nil:
		return text + "; a mirror of that topic needs the setting until its last cutover"
	}
	return text
}

// compare reads the new records of the topic. While its leader is unavailable, earlier findings apply, unless they are partial.
// A comparison visits every version, so findings for another state of the registry also apply, unless stateMatters.
func (g *Guard) compare(ctx context.Context, t *metadata.Topic, state *state.State, stateMatters func(*findings) bool) (*findings, error) {
	if err := g.turn.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer g.turn.Release(1)
	if g.findings != nil && g.findings.topic != t.ID {
		g.findings = nil
	}
	grown, err := g.catchUp(ctx, t)
	if f := g.findings; f != nil {
		f.partial = f.partial || g.replay.behind
		f.outdated = f.outdated || f.partial || grown
	}
	switch {
	case err == nil:
		if g.findings == nil || g.findings.outdated || g.findings.state != state && stateMatters(g.findings) {
			g.findings = g.find(t, state)
			g.findings.reservedByMirror = t.Mirroring() && state.Floor(0) >= g.findings.maxID
			g.latest.Store(g.findings)
		}
		g.failingSince = time.Time{}
		g.reportFindings(t)
	case g.findings == nil || g.findings.partial:
		g.reportFailure(t, err)
		return nil, err
	}
	return g.findings, nil
}

// catchUp continues the replay, or starts another one.
func (g *Guard) catchUp(ctx context.Context, t *metadata.Topic) (changed bool, _ error) {
	restart := func() { g.replay, g.matches, g.fitting = newReplay(t), map[match]bool{}, map[*schemalog.Schema]bool{} }
	if !g.replay.continues(t) || g.replay.mayFitNow() || g.isStale(ctx, t) {
		restart()
	}
	changed, err := g.replay.catchUp(ctx, g.o.Source, t, g.o.MaxBytes)
	known := g.replay.tombstones
	if !errors.Is(err, errTooLarge) || !known.added {
		return changed, err
	}
	restart()
	known.added = false
	g.replay.tombstones, g.replay.behind = known, true
	return g.replay.catchUp(ctx, g.o.Source, t, g.o.MaxBytes)
}

// reportFailure explains why the registry accepts no new versions.
func (g *Guard) reportFailure(t *metadata.Topic, err error) {
	switch {
	case errors.Is(err, errTooLarge):
		g.report(fmt.Sprintf("topic %s has more schemas than registry.max.bytes=%d allows; raise that limit, and %s", t.Name, g.o.MaxBytes, remedy(t)))
	case g.failingSince.IsZero():
		g.failingSince = time.Now()
	case time.Since(g.failingSince) >= failurePatience:
		g.report(fmt.Sprintf("the schema registry accepts no new versions, because it cannot read topic %s (%v); recover that topic, "+
			"or set registry.external.topic= on all brokers if all of its schemas were copied and its registry is retired", t.Name, err))
	}
}

// reportFindings gives a mirror time to add new schemas, because it copies the topic and the registry separately.
func (g *Guard) reportFindings(t *metadata.Topic) {
	switch {
	case !t.Mirroring() || len(g.findings.awaited) == 0:
		g.behindSince = time.Time{}
	case g.behindSince.IsZero():
		g.behindSince = time.Now()
		return
	case time.Since(g.behindSince) < mirrorPatience:
		return
	}
	g.report(g.describe(t, g.findings))
}

// isStale reports whether the topic has regained records that the replay has skipped, or whether subjects wait for a copy
// while the topic has lost records, which no copy can read.
func (g *Guard) isStale(ctx context.Context, t *metadata.Topic) bool {
	if g.findings == nil || time.Since(g.recheckedAt) < recheckInterval {
		return false
	}
	g.recheckedAt = time.Now()
	return g.replay.missesRecords(ctx, g.o.Source, t) || len(g.findings.awaited) > 0 && g.replay.outlivesRecords(ctx, g.o.Source, t)
}

func (g *Guard) same(state *state.State, ours *state.Schema, theirs *schemalog.Schema) bool {
	pair := match{theirs, ours.GUID}
	same, known := g.matches[pair]
	if !known {
		// A retired schema has only its digest, and the versions that are needed to parse it may be deleted too.
		same = state.Matches(ours, theirs) || ours.Retired != "" && state.Matches(ours, g.replay.log.AsCopied(theirs))
		g.matches[pair] = same
	}
	return same
}

func (g *Guard) fits(theirs *schemalog.Schema) bool {
	fits, known := g.fitting[theirs]
	if !known {
		fits = state.FitsRequest(theirs)
		g.fitting[theirs] = fits
	}
	return fits
}

// report publishes a problem, or none for "". It is a warning, because it must not block a rolling restart.
func (g *Guard) report(message string) {
	var problems []problem.Problem
	if message != "" {
		problems = append(problems, problem.Problem{Kind: problem.Registry, Warning: true, Message: message})
	}
	if len(problems) > 0 && len(g.Problems()) == 0 {
		g.o.Logger.Warn("schema registry differs from the topic of another registry", "topic", g.o.Topic, "problem", message)
	}
	g.problems.Store(&problems)
}

// Problems implements problem.Source.
func (g *Guard) Problems() []problem.Problem {
	if problems := g.problems.Load(); problems != nil {
		return *problems
	}
	return nil
}

// watched returns the topic, if it exists and some node serves the built-in registry.
func (g *Guard) watched(img *metadata.Image) *metadata.Topic {
	if t := img.TopicByName(g.o.Topic); t != nil && (g.o.Listens || img.ServesRegistry()) {
		return t
	}
	return nil
}

// OnImage implements metadata.Subscriber.
func (g *Guard) OnImage(img *metadata.Image, _ *metadata.Delta) {
	g.noticeDeletion(img) // first, so that no registration finds neither the topic nor its IDs
	g.image.Store(img)
	if g.watched(img) != nil {
		chans.Signal(g.wake)
	}
}

// Run keeps Problems current until ctx is done. It is idle while there is no topic to watch.
func (g *Guard) Run(ctx context.Context) error {
	for {
		t := g.watched(g.image.Load())
		g.poll(ctx, t)
		var tick <-chan time.Time
		wake := g.wake
		g.reserveKnown(ctx, t)
		g.reserveOrphaned(ctx)
		if t != nil || g.orphaned.Load() > 0 {
			tick, wake = time.After(pollInterval), nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-wake:
		case <-tick:
		}
	}
}

func (g *Guard) poll(ctx context.Context, t *metadata.Topic) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	if state := g.o.Served(); t != nil && state != nil {
		_, _ = g.compare(ctx, t, state, func(*findings) bool { return true }) // it reports its own errors
	} else if g.turn.Acquire(ctx, 1) == nil {
		g.replay, g.findings, g.matches, g.fitting = nil, nil, nil, nil
		g.failingSince = time.Time{}
		g.latest.Store(nil)
		g.report("")
		g.turn.Release(1)
	}
}
