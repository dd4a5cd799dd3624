package backup

import (
	"errors"
	"sort"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// snapshotBytes bounds the segments of one log that a call keeps open.
const snapshotBytes = 8 << 30

var (
	errOvertaken = errors.New("retention or compaction changed the log before it could be read")
	errTooLarge  = errors.New("too many records were left for the upload after the cut")
)

// leader is a partition on the broker that leads it. See replica.Partition.
type leader interface {
	Committed(leaderEpoch int32) (replica.Committed, error)
	LeaderLog(leaderEpoch int32) (log *storage.Log, lastStable int64, err error)
	CheckLeader(leaderEpoch int32) error
	Config() *config.Topic
	KeepTombstones(from int64, d time.Duration)
}

// job is a leader's work on one task.
type job struct {
	task      *backupv1.Task
	partition leader
	log       *storage.Log
	epochs    []storage.Epoch
	cleaned   int64             // the log's clean point before the snapshot
	end       int64             // where the chain should end
	snapshot  *storage.Snapshot // nil unless there are records to upload
	opened    atomic.Bool       // log and snapshot are final, so other goroutines may read them

	position  point.Position
	restarted bool
	extents   []point.Extent
	pending   int64 // bytes
	err       error

	tieredLoss string // see Owner.Loss
}

// newJob compares a task's chain with the log. For a cut, it takes the snapshot immediately.
func newJob(p leader, task *backupv1.Task) *job {
	j := &job{task: task, partition: p}
	if task.GetCut() != nil {
		j.open()
	} else if j.err = j.plan(); j.err == nil && j.position.End < j.end {
		j.pending = j.log.BytesFrom(j.position.End)
	}
	return j
}

// plan decides which offsets to upload.
func (j *job) plan() error {
	epoch := j.task.GetLeaderEpoch()
	committed, err := j.partition.Committed(epoch)
	if err != nil {
		return err
	}
	if j.log, _, err = j.partition.LeaderLog(epoch); err != nil {
		return err
	}
	floor := max(j.task.GetFloor(), j.log.LocalStart())
	if j.end, j.epochs = committed.End, j.log.Epochs(); j.task.GetCut() != nil {
		floor, j.end = j.task.GetFloor(), j.task.GetCut().GetEnd()
	}
	if until := j.task.GetUntil(); until != 0 {
		j.end = min(j.end, until)
	}
	floor, j.cleaned = min(floor, j.end), j.log.CleanPoint()
	p := point.PositionOf(j.task.GetPosition())
	continues := p.Start <= floor && floor < p.End && p.End <= j.end && p.LastEpoch == j.epochAt(p.End-1) &&
		(p.End == j.end || j.missesNoPurge(p, j.log.PurgeOffset()))
	if j.position, j.restarted = p, !continues; j.restarted {
		j.position = point.Position{Start: floor, End: floor, LastEpoch: j.epochAt(floor - 1), PurgedEpoch: epoch, Cleaned: j.cleaned}
	} else if p.End < p.Cleaned { // this replica may have records that an earlier leader had removed
		j.position.Cleaned = min(p.Cleaned, j.cleaned)
	}
	return j.partition.CheckLeader(epoch) // a former leader's log may have been truncated
}

// missesNoPurge reports whether a chain has every purged tombstone and marker that it needs. This is the rule for followers;
// see package replica. A repair can purge without raising the offset, so the rule adds the counter of those repairs.
func (j *job) missesNoPurge(p point.Position, purgeOffset int64) bool {
	return purgeOffset <= p.End || purgeOffset+j.log.PurgingRepairs() <= p.Purged && p.PurgedEpoch == j.task.GetLeaderEpoch()
}

// open plans the job, and takes a snapshot of the records that the chain lacks.
func (j *job) open() {
	if j.pending, j.err = 0, j.plan(); j.err != nil || j.position.End == j.end {
		return
	}
	repairs := j.log.PurgingRepairs() &^ 1 // without a running one, which the snapshot may precede
	if j.snapshot, j.err = j.log.SnapshotRecords(j.position.End, j.end, snapshotBytes); j.err != nil {
		if _, passed := errors.AsType[*storage.OutOfRangeError](j.err); passed {
			j.err = errOvertaken
		}
		return
	}
	j.opened.Store(true)
	j.pending = j.snapshot.Omitted
	for _, s := range j.snapshot.Segments {
		j.pending += s.Size - s.Skipped
	}
	if j.restarted {
		j.position.Purged = j.snapshot.PurgeOffset + repairs
	}
	// The log raises both offsets before it removes records, so the snapshot is intact if they are low enough now.
	switch cut := j.task.GetCut(); {
	case j.snapshot.Start > j.position.End, !j.missesNoPurge(j.position, j.snapshot.PurgeOffset):
		j.err = errOvertaken
	case cut != nil && j.log.CompactionReach() > cut.GetCompactedTo():
		j.err = errOvertaken
	case cut != nil && j.snapshot.Omitted > 0:
		j.err = errTooLarge
	default:
		j.err = j.partition.CheckLeader(j.task.GetLeaderEpoch())
	}
}

func (j *job) epochAt(offset int64) int32 {
	if i := sort.Search(len(j.epochs), func(i int) bool { return j.epochs[i].Start > offset }); i > 0 {
		return j.epochs[i-1].Epoch
	}
	return -1
}

func (j *job) add(e point.Extent) {
	j.moveTo(e.End)
	e.LastEpoch = j.position.LastEpoch
	j.extents, j.pending = append(j.extents, e), j.pending-(e.Size-int64(e.FooterSize))
}

// reachEnd completes the chain after the snapshot's last batch, which compaction may have left before the end.
func (j *job) reachEnd() {
	if j.pending = j.snapshot.Omitted; j.pending == 0 {
		j.moveTo(j.end)
	} else {
		j.moveTo(max(j.position.End, j.snapshot.End))
	}
}

func (j *job) moveTo(end int64) { j.position.End, j.position.LastEpoch = end, j.epochAt(end-1) }

func (j *job) release() {
	if j.snapshot != nil {
		j.snapshot.Release()
	}
}
