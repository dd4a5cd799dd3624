package copier

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const (
	copying    = clusterv1.MirrorPhase_MIRROR_PHASE_COPYING
	sealing    = clusterv1.MirrorPhase_MIRROR_PHASE_SEALING
	truncating = clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING
)

const (
	// lossPatience is how long a loss must persist before it stops the topic. A broker that has just started, or has
	// stale metadata, also reports missing topics.
	lossPatience = 10 * time.Second
	// errorPatience keeps the errors of an ordinary election out of the log and the status.
	errorPatience = 10 * time.Second
	shortestRetry = 50 * time.Millisecond
	longestRetry  = 5 * time.Second
)

type partitionID struct {
	topic metadata.ID
	index int32
}

// partition is a mirrored partition during one local leader epoch.
type partition struct {
	partitionID
	m             *Manager
	link          *link // nil in the partition of a reader
	name, mirror  string
	sourceCluster string
	epoch         int32
	phase         clusterv1.MirrorPhase
	resumed       bool // the copy has started in an earlier leader epoch, so another replica may have copied further
	ended         atomic.Bool

	// These belong to the link or the worker that has the partition.
	sourceID    metadata.ID // the topic's current ID at the source
	sourceEpoch int32
	refilled    time.Time // see checkRefilled
	verified    bool
	connects    uint64 // source.Client.Connects when the logs were compared
	window      window
	// compactionChecked is an end of the source's log, after which the source compacted at least as much as the copy.
	compactionChecked int64
	// stalledSince is zero unless the source fails to return the next records. See findStalled.
	stalledSince time.Time
	// rejected means that the next records are unreadable at the source, or have failed a check. A response without room
	// for them does not end that failure.
	rejected bool
	backlog  backlog

	rewound bool // no group has an offset beyond the point of the truncation; the reporter's alone

	mu       sync.Mutex
	origin   *clusterv1.MirrorTopic
	stored   *clusterv1.MirrorPartition
	paused   bool
	leads    bool
	start    deferredStart
	replica  *replica.Partition // nil until open succeeds, like copy
	copy     *replica.Copy
	progress mirror.Progress
	fetched  int64 // the time of the last successful fetch, or 0 if that no longer vouches for the copy
	trouble  trouble
	stop     string // the reason to report
	raise    int32  // the source's epoch to report, or -1
}

// trouble is a series of failures. It is zero after a success.
type trouble struct {
	err                   error
	since, lossSince, due time.Time
	logged                bool
}

// newPartition takes the progress from the previous leader epoch, if this broker had the partition then.
func newPartition(m *Manager, t *metadata.Topic, state *metadata.Partition, previous *partition) *partition {
	p := &partition{
		partitionID: partitionID{t.ID, state.Index}, m: m, name: t.Name, mirror: t.Mirror.GetMirror(), sourceCluster: t.Mirror.GetSourceClusterId(),
		epoch: state.LeaderEpoch, phase: state.Mirror().GetPhase(), leads: state.Leader == m.o.NodeID, raise: -1,
		progress: mirror.ProgressOf(state.Mirror().GetProgress(), t.Mirror.GetSinceMs()),
	}
	if previous != nil && previous.phase == copying && p.phase != truncating && t.Mirror.GetState() != clusterv1.MirrorState_MIRROR_STATE_PROMOTED {
		previous.mu.Lock()
		defer previous.mu.Unlock()
		if previous.progress.Synced.Millis >= p.progress.Synced.Millis {
			p.progress = previous.progress
		}
	}
	p.resumed = p.progress.SourceEnd >= 0
	return p
}

// update takes the newest metadata. A change of the topic's state forgets earlier failures.
func (p *partition) update(t *metadata.Topic, state *metadata.Partition, img *metadata.Image) {
	p.mu.Lock()
	defer p.mu.Unlock()
	mirrorPaused := img.Mirror(p.mirror).GetPaused()
	p.start.enabled = defersStart(img, t)
	if t.Mirror.GetSinceMs() != p.origin.GetSinceMs() || mirrorPaused != p.paused {
		if p.trouble.err != nil || !p.activeLocked() { // the source may have replaced its log since the last fetch
			p.fetched = 0
		}
		p.stop, p.trouble = "", trouble{}
	}
	p.origin, p.stored, p.paused = t.Mirror, state.Mirror(), mirrorPaused
}

// active reports whether the partition should be fetched.
func (p *partition) active() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.activeLocked()
}

func (p *partition) activeLocked() bool {
	state := p.origin.GetState()
	return !p.ended.Load() && !p.paused && p.stop == "" && p.raise < 0 &&
		(state == clusterv1.MirrorState_MIRROR_STATE_MIRRORING || state == clusterv1.MirrorState_MIRROR_STATE_PROMOTING)
}

// open finds the log. It fails until the replica has prepared it for the leader epoch.
func (p *partition) open() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.copy != nil {
		return nil
	}
	r, err := p.m.o.Replicas.ByID(p.topic, p.index)
	if err == nil {
		p.replica = r
		p.copy, err = r.Mirror(p.epoch)
	}
	if err != nil {
		return fmt.Errorf("the local log is not ready: %w", err)
	}
	log := p.copy.State()
	lost := log.End < p.progress.Synced.Offset
	p.progress.Open(log.End)
	wasCompacted := p.progress.FirstCopy() && p.copy.MayHaveGaps() && p.outlastsLocked(r.Config().DeleteRetentionMillis)
	if log.Start < log.End && (r.Config().Compacted() || wasCompacted) { // an earlier leader may have passed gaps
		p.progress.PassGap(log.Start, log.HighWatermark)
		if p.progress.FirstCopy() || lost { // the age of lost records is unknown, so only an audit can judge their gaps
			p.progress.Unaudited = log.End
			chans.Signal(p.m.reportWake)
		}
	}
	return nil
}

// ready is open for a partition that is about to be fetched. An abandoned append may still move the end of its log.
func (p *partition) ready() error {
	if err := p.open(); err != nil {
		return err
	}
	if err := p.copy.Directory().Responding(); err != nil {
		return fmt.Errorf("cannot append to the local log: %w", err)
	}
	return nil
}

// fail schedules the next attempt, and requests a stop if a loss persists.
func (p *partition) fail(err error) {
	if errors.Is(err, mirror.ErrCorrupt) {
		err = fmt.Errorf("%w; make another replica the partition's leader at the source", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now, t := time.Now(), &p.trouble
	if t.err == nil {
		t.since = now
	}
	t.err, t.due = source.Explain(err), now.Add(clock.Backoff(now.Sub(t.since), shortestRetry, longestRetry))
	var loss mirror.Loss
	switch {
	case !errors.As(err, &loss):
		t.lossSince = time.Time{}
	case t.lossSince.IsZero():
		t.lossSince = now
	case now.Sub(t.lossSince) >= lossPatience:
		p.stopLocked(loss)
	}
}

// stopLocked requests that the topic be stopped.
func (p *partition) stopLocked(loss mirror.Loss) {
	p.stop = fmt.Sprintf("partition %d: %s", p.index, loss)
	p.m.o.Logger.Error("stopping mirrored topic", "mirror", p.mirror, "topic", p.name, "reason", p.stop)
	chans.Signal(p.m.reportWake)
}

// overdue returns the error of a series of failures once, when it has lasted for errorPatience.
func (p *partition) overdue() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := &p.trouble; t.err != nil && !t.logged && time.Since(t.since) >= errorPatience {
		t.logged = true
		return t.err
	}
	return nil
}

// waitsForRoom reports whether the copy is still paused for lack of disk space. The check makes the directory free some.
func (p *partition) waitsForRoom() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, paused := errors.AsType[mirror.NoRoomError](p.trouble.err)
	return paused && p.copy.Directory().CheckCopyRoom() != nil
}

// due returns the earliest time of the next attempt.
func (p *partition) due() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.trouble.due
}

// status returns nil if this broker does not lead the partition.
func (p *partition) status() *mirrorv1.PartitionStatus {
	if !p.leads {
		return nil
	}
	err := p.open()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		return nil
	}
	log := p.copy.State()
	p.progress.Commit(log.HighWatermark)
	s := &mirrorv1.PartitionStatus{
		TopicId: p.topic[:], Index: p.index, LeaderEpoch: p.epoch,
		LogStart: log.Start, HighWatermark: log.HighWatermark, LastEpoch: log.CommittedEpoch,
		LastStable: min(log.LastStable, p.progress.Whole(log.HighWatermark)),
		SourceEnd:  p.progress.SourceEnd, SyncedMs: p.progress.Proven().Millis, FetchedMs: p.fetched, Unaudited: p.progress.Unaudited > 0,
	}
	switch {
	case changesLeader(p.trouble.err) && time.Since(p.trouble.since) < errorPatience:
		s.FetchedMs = 0 // it is no failure yet, but the logs must be compared again
	case p.trouble.err != nil:
		s.Error = metadata.Clip(p.trouble.err.Error())
	case !p.replica.InSync():
		s.Error = mirror.BelowMinISR
	}
	if err := p.checkStoredLocked(); err != nil {
		s.StoreError = metadata.Clip(err.Error())
	}
	s.NoRoom = p.copy.Directory().CopyRoom() <= 0
	if p.start.source > log.Start {
		s.DeferredStart = p.start.source
	}
	s.Unreadable = metadata.Clip(p.unreadableLocked())
	return s
}

// changesLeader reports whether an error is expected when a leader epoch ends in either cluster, as in an election or a move
// between disks. A new leader downloads the last copied batch if only the object store has it.
func changesLeader(err error) bool {
	return slices.ContainsFunc([]error{
		kerr.NotLeaderForPartition, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, errMoved,
		replica.ErrNotLeader, replica.ErrFencedLeaderEpoch, replica.ErrUnknownLeaderEpoch, storage.ErrClosed, storage.ErrFencedEpoch,
		replica.ErrDownloading,
	}, func(expected error) bool { return errors.Is(err, expected) })
}

// unreadableLocked describes the copied records that are known to be corrupt or lost, or returns "".
func (p *partition) unreadableLocked() string {
	err := p.replica.Unreadable()
	switch corrupt, isRange := errors.AsType[*segment.RangeError](err); {
	case isRange:
		return "cannot read " + corrupt.Offsets()
	case err != nil:
		return "a read has failed; see the leader's log"
	case p.replica.TierPointer().Empty():
		return ""
	}
	return p.m.o.StoreLoss(p.topic, p.index)
}

var errNotPromoting = errors.New("its leader has not started to check the tiered records")

// checkStoredLocked fails for a partition with uploads outside a promotion too, because this broker's metadata may lag.
func (p *partition) checkStoredLocked() error {
	switch {
	case p.replica.TierPointer().Empty():
		return nil
	case p.origin.GetState() != clusterv1.MirrorState_MIRROR_STATE_PROMOTING:
		return errNotPromoting
	}
	return p.m.o.CheckStored(p.topic, p.index, p.origin.GetSinceMs())
}
