package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/point"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

const (
	// cutBytes is how much a broker leaves to be uploaded after the cut. Then no object is written before it.
	cutBytes = 256 << 20
	// roundTime is when a call without a cut stops starting objects, so that its progress can be committed.
	roundTime       = 10 * time.Second
	parallelUploads = 4
	// tombstoneLease is how long after its last progress an unfinished copy of a compacted log delays purges.
	tombstoneLease = 10 * time.Minute
)

var errDiskFull = errors.New("the upload was abandoned, because it kept deleted segments on a nearly full disk")

// upload is a leader's side of one call.
type upload struct {
	*Manager
	ctx      context.Context
	cluster  string
	sequence int64
	began    time.Time

	pacer *pacer
	puts  *errgroup.Group
	pack  *dataObject // being filled; may be nil
	// On a nearly full disk, a long call may be abandoned with all its progress. A call without a cut then starts only one
	// object, and leaves nothing to the cut.
	diskFull, started bool
}

func (m *Manager) upload(ctx context.Context, req *backupv1.UploadRequest) (*backupv1.UploadResponse, error) {
	u := &upload{Manager: m, cluster: m.o.Cluster.Image().ClusterID(), sequence: req.GetSequence(), began: time.Now()}
	jobs := make([]*job, len(req.GetTasks()))
	for i, task := range req.GetTasks() {
		jobs[i] = m.jobFor(task)
		defer jobs[i].release()
	}
	u.diskFull = slices.ContainsFunc(jobs, func(j *job) bool { return j.pending > 0 && m.o.DiskFull(j.log.Directory()) })
	ctx, stop := while(ctx, func() error {
		if time.Since(u.began) > roundTime && slices.ContainsFunc(jobs, m.blocksSpace) {
			return errDiskFull
		}
		return nil
	})
	defer stop()
	u.puts, u.ctx = errgroup.WithContext(ctx)
	u.puts.SetLimit(parallelUploads)

	due := u.schedule(jobs)
	u.pacer = u.pace(due)
	for _, j := range due {
		if j.task.GetCut() == nil && !u.outOfTime(j) {
			j.open()
		}
		if j.err == nil && j.snapshot != nil {
			j.err = u.copy(j)
		}
	}
	u.flushPack()
	if err := u.puts.Wait(); err != nil || ctx.Err() != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	resp := &backupv1.UploadResponse{}
	for _, j := range jobs {
		resp.Results = append(resp.Results, j.finish())
	}
	return resp, nil
}

// blocksSpace reports whether a job keeps a nearly full disk from freeing deleted segments.
func (m *Manager) blocksSpace(j *job) bool {
	return j.opened.Load() && j.snapshot.HoldsDeleted() && m.o.DiskFull(j.log.Directory())
}

func (m *Manager) jobFor(task *backupv1.Task) *job {
	id := partitionID(task.GetTopicId(), task.GetIndex())
	if task.GetCheckTiered() {
		m.o.Owner.Suspect(id, "")
	}
	loss, repairing := m.o.Owner.Loss(id)
	p, err := m.o.Replicas.ByID(id.Topic, id.Index)
	if err = cmp.Or(err, repairing); err != nil {
		return &job{task: task, err: err}
	}
	j := newJob(p, task)
	j.tieredLoss = strings.ToValidUTF8(loss, "?")
	return j
}

// schedule returns the jobs to run, the smallest first. It leaves the smallest backlogs to the cut.
func (u *upload) schedule(jobs []*job) (due []*job) {
	var left int64
	for _, j := range slices.SortedStableFunc(slices.Values(jobs), func(a, b *job) int { return cmp.Compare(a.pending, b.pending) }) {
		switch {
		case j.err != nil:
		case j.task.GetCut() == nil && !j.task.GetRewrite() && !u.diskFull && left+j.pending <= cutBytes:
			left, j.pending = left+j.pending, 0
		default:
			due = append(due, j)
		}
	}
	return due
}

// pace returns the pacer for the jobs to run. New records get a quarter of the interval, because a point waits for
// them. Rewrites run between two points, and get half of it.
func (u *upload) pace(due []*job) *pacer {
	interval := u.o.Settings().Interval
	size, period := int64(0), interval/4
	for _, j := range due {
		size += j.pending
		if j.task.GetRewrite() {
			period = interval / 2
		}
	}
	if u.diskFull { // the snapshots may keep deleted segments
		period = 0
	}
	return newPacer(u.ctx, size, min(period, maxSpread))
}

func (u *upload) outOfTime(j *job) bool {
	return u.ctx.Err() != nil || j.task.GetCut() == nil && (time.Since(u.began) >= roundTime || u.diskFull && u.started)
}

// copy uploads the batches of a job's snapshot, and extends the job's chain by them.
func (u *upload) copy(j *job) error {
	r := newRangeReader(j, u.pacer)
	defer r.close()
	packed := (!j.task.GetRewrite() || j.task.GetPack()) && j.pending < packBelow
	for !u.outOfTime(j) {
		run, err := r.next(j.position.End)
		if err != nil {
			return err
		}
		if run == nil {
			j.reachEnd()
			return nil
		}
		o := u.newObject()
		if packed {
			u.pack = cmp.Or(u.pack, o)
			o = u.pack
		}
		extent := o.add(run)
		if packed {
			extent.PackedAt = max(u.o.Clock.NowMillis(), 1)
		}
		j.add(extent)
		if !packed {
			u.start(o)
		} else if o.size >= objectBytes {
			u.flushPack()
		}
	}
	return nil
}

func (u *upload) newObject() *dataObject { return &dataObject{name: newName(u.sequence)} }

func (u *upload) flushPack() {
	if u.pack != nil {
		u.start(u.pack)
		u.pack = nil
	}
}

// start uploads an object in the background. It waits while too many uploads are in progress.
func (u *upload) start(o *dataObject) {
	u.started = true
	admitted := u.o.Owner.Admit(u.ctx, o.size)
	u.puts.Go(func() error {
		if admitted != nil {
			return admitted
		}
		return u.put(u.ctx, o.name.Key(u.cluster, point.KindData), pacedReader{o, u.pacer}, o.size)
	})
}

// finish returns the result of a job whose objects are stored.
func (j *job) finish() *backupv1.Result {
	if j.err != nil {
		return &backupv1.Result{Error: strings.ToValidUTF8(j.err.Error(), "?")}
	}
	r := &backupv1.Result{
		Restarted: j.restarted, Position: j.position.Message(), Backlog: j.pending, CleanPoint: new(j.cleaned), TieredLoss: j.tieredLoss,
	}
	for _, e := range j.extents {
		r.Extents = append(r.Extents, e.Message())
	}
	if j.partition.Config().Compacted() {
		r.CompactedBytes = max(j.log.Size(), 1)
		switch {
		case len(j.extents) == 0:
		case j.pending > 0:
			j.partition.KeepTombstones(j.position.End, tombstoneLease)
		case j.task.GetCut() == nil: // the lease may belong to a rewrite, which a cut does not finish
			j.partition.KeepTombstones(0, 0)
		}
	}
	return r
}
