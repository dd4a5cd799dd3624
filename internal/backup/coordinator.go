package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
)

const (
	// missedIntervals is how many intervals may pass without a complete point before a partial one is written.
	missedIntervals = 3

	minBackoff = 500 * time.Millisecond
	maxBackoff = 30 * time.Second
	// warnInterval separates the log messages about failing attempts, and precedes the first.
	warnInterval = time.Minute
	// settleAfter is how long a disabled backup keeps its uploads for a "backup create" that returns after a failure
	// or a failover.
	settleAfter = time.Minute
)

var (
	errBacklog   = errors.New("the upload of earlier records is unfinished")
	errRestoring = errors.New("the cluster is being restored")
)

// coordinator is the state of one term as the coordinator. It belongs to one goroutine.
type coordinator struct {
	*Manager
	catalog *catalog // nil if it must be loaded
	auditor auditor

	lastPoint    time.Time // when the cut of the last point was made
	lastWork     time.Time // or the start of the term
	overdueSince time.Time // the first attempt after the last complete point
	failingSince time.Time
	warned       time.Time

	holdFloor  time.Duration // what recent holds have shown to be necessary
	quietUntil time.Time     // the earliest retry after the last hold

	backlog    int64
	incomplete error // why the last point was partial
	// upkeep is set while backlogs or rewrites may remain. upkeepFirst gives them a turn even if points are always due.
	upkeep, upkeepFirst bool
}

func (m *Manager) coordinate(ctx context.Context) {
	defer m.requests.accept()()
	defer m.status.set(0, nil)
	defer m.damage.setTiered(nil)
	defer m.damage.broken.Store(nil)
	m.damage.doubt.Store(true)
	c := &coordinator{Manager: m, lastWork: time.Now()}
	defer func() {
		c.catalog = nil
		c.account()
	}()
	if latest := m.o.Cluster.Image().Backup().Latest; latest.ID > 0 {
		c.lastPoint = time.Now().Add(-time.Duration(max(m.o.Clock.NowMillis()-latest.Time, 0)) * time.Millisecond)
		c.upkeep = true // the previous coordinator may have left work, such as the root of that point
	}
	for ctx.Err() == nil {
		worked, err := c.step(ctx)
		if ctx.Err() != nil {
			return
		}
		if worked {
			c.lastWork = time.Now()
		}
		if worked || c.catalog == nil {
			c.account()
		}
		c.status.set(c.backlog, cmp.Or(err, c.incomplete))
		if err != nil {
			_ = clock.Sleep(ctx, c.fail(err)) // the loop checks ctx
			continue
		}
		if c.failingSince = (time.Time{}); !worked {
			c.idle(ctx)
		}
	}
}

// step does the most urgent work, if there is any.
func (c *coordinator) step(ctx context.Context) (worked bool, err error) {
	settings, requested := c.o.Settings(), c.requests.take()
	due := requested || c.scheduled()
	switch {
	case (settings.Enabled || requested) && c.upkeep && (c.upkeepFirst || !due):
		c.upkeepFirst = false
		return true, c.maintain(ctx)
	case due:
		if err = c.writePoint(ctx); errors.Is(err, errBacklog) {
			return true, nil
		}
		return true, err
	case c.damage.doubt.Load() && c.o.Cluster.Image().Backup().Latest.ID > 0 && c.o.Owner.Owned():
		return true, c.auditNewestPoint(ctx)
	case !settings.Enabled:
		c.overdueSince, c.backlog, c.incomplete = time.Time{}, 0, nil
		return false, c.settle(ctx)
	}
	return false, c.publishPending(ctx)
}

// scheduled reports whether the schedule requires a point now.
func (c *coordinator) scheduled() bool {
	settings := c.o.Settings()
	return settings.Enabled && time.Since(c.lastPoint) >= settings.Interval
}

func (c *coordinator) idle(ctx context.Context) {
	pause := clock.UntilTick(pollInterval)
	if settings := c.o.Settings(); settings.Enabled {
		pause = min(pause, settings.Interval-time.Since(c.lastPoint))
	}
	select {
	case <-ctx.Done():
	case <-c.requests.added:
	case <-time.After(pause):
	}
}

// fail records a failed attempt, and returns the pause before the next.
func (c *coordinator) fail(err error) time.Duration {
	c.metrics.failures.Inc()
	c.requests.dropAbandoned()
	if c.failingSince.IsZero() {
		c.failingSince, c.warned = time.Now(), time.Now()
	}
	if time.Since(c.warned) >= warnInterval {
		c.warned = time.Now()
		c.o.Logger.Warn("cannot write a restore point; retrying", "error", err)
	} else {
		c.o.Logger.Debug("cannot write a restore point; retrying", "error", err)
	}
	backoff := clock.Backoff(time.Since(c.failingSince), minBackoff, min(maxBackoff, c.o.Settings().Interval))
	return max(backoff, time.Until(c.quietUntil))
}

// writePoint makes one attempt. Its uploads count for the next attempt, even if it fails.
func (c *coordinator) writePoint(ctx context.Context) error {
	img, err := c.prepare(ctx)
	if err != nil {
		return err
	}
	if err := c.audit(ctx, img, c.tieredLogs(img)); err != nil {
		return err
	}
	if c.overdueSince.IsZero() {
		c.overdueSince = time.Now()
	}
	// The first missed interval ended when the point became due. A multiple of the interval could overflow.
	mayBePartial := time.Since(c.overdueSince)/(missedIntervals-1) >= c.o.Settings().Interval

	if brokers := brokersWithMoves(img); len(brokers) > 0 {
		c.postponeMoves(ctx, brokers, true)
		defer c.postponeMoves(ctx, brokers, false)
		if img, err = c.currentImage(ctx); err != nil { // a move may just have finished
			return err
		}
	}
	before := c.catchUp(ctx, img, false)
	if err := c.saveProgress(ctx); err != nil {
		return err
	}
	if c.backlog > 0 && !c.o.Settings().Enabled { // without a schedule, a long upload misses no interval
		c.overdueSince = time.Time{}
	}
	// Only the schedule justifies a point without the backlog, and not if the first backup would lack most records.
	if c.backlog > 0 && (!mayBePartial || !c.scheduled() || c.catalog.state.Latest.ID == 0) {
		return errBacklog
	}
	if !mayBePartial && before.first != nil {
		return before.first // the cut would fail too, after delaying the clients
	}
	began := time.Now()
	cut, err := c.cut(ctx, before, mayBePartial)
	if err != nil {
		return err
	}
	c.uploadCut(ctx, cut)
	if err := c.confirm(ctx, cut); err != nil {
		return err
	}
	if cut.first != nil && (!mayBePartial || len(cut.held) == 0) {
		return cut.first
	}
	cut.first = cmp.Or(cut.first, cut.loss)
	p, err := c.commitPoint(ctx, cut)
	if err != nil {
		return err
	}
	c.lastPoint, c.upkeep, c.upkeepFirst = began, true, true
	c.notePoint(p, cut)
	if err := c.publishPending(ctx); err != nil {
		return err
	}
	if c.backlog == 0 { // "backup create" waits for the upload, however long it takes
		c.requests.finish(p, nil)
	}
	return nil
}

func (c *coordinator) notePoint(p metadata.BackupPoint, cut *cut) {
	invariant.Sometimes(p.Partial, "a partial restore point is written")
	if !p.Partial {
		if c.incomplete != nil {
			c.o.Logger.Info("restore points are complete again", "point", p.ID)
		}
		c.overdueSince, c.incomplete = time.Time{}, nil
		c.o.Logger.Debug("wrote a restore point", "point", p.ID, "time", point.FormatTime(p))
		return
	}
	if c.incomplete == nil {
		c.o.Logger.Warn("wrote a partial restore point", "point", p.ID, "stale_partitions", len(cut.partitions), "error", cut.first)
	}
	c.incomplete = fmt.Errorf("restore points are partial: %w", cut.first)
}

// prepare returns a current image, and makes the catalog ready for uploads.
func (c *coordinator) prepare(ctx context.Context) (*metadata.Image, error) {
	img, err := c.currentImage(ctx)
	if err != nil {
		return nil, err
	}
	if err := img.RequireBackup(); err != nil {
		return nil, err
	}
	if img.RestoringCluster() {
		return nil, errRestoring
	}
	if backlog, failure := c.status.get(); failure == errRestoring.Error() { // the first upload can take long
		c.status.set(backlog, nil)
	}
	if !c.o.Owner.Owned() {
		return nil, errNotOwned
	}
	if err := c.loadCatalog(ctx, img.Backup()); err != nil {
		return nil, err
	}
	lost := c.damage.takeCorrupt()
	if lost != nil { // a sweep does not list the marker, which may be lost too
		c.catalog.marked = false
	}
	c.replace(lost)
	return img, c.publishPending(ctx)
}

const syncTimeout = 10 * time.Second

func (c *coordinator) currentImage(ctx context.Context) (*metadata.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	if err := c.o.Cluster.Sync(ctx); err != nil {
		return nil, fmt.Errorf("cannot reach the controller: %w", err)
	}
	return c.o.Cluster.Image(), nil
}

// maintain uploads backlogs and rewrites between two points. A partition that fails waits for the next point.
func (c *coordinator) maintain(ctx context.Context) error {
	if c.catalog != nil {
		policy := rewritePolicy{
			now: c.o.Clock.NowMillis(), erasureDelay: erasureDelay(c.o.Settings()), mergeAt: c.catalog.mergeAt(c.catalogLimit()),
		}
		if !c.catalog.startRewrites(policy) && c.backlog == 0 {
			c.upkeep = false
			return nil
		}
	}
	img, err := c.prepare(ctx)
	if err != nil {
		return err
	}
	c.upkeep = c.catchUp(ctx, img, true).unfinished
	return c.saveProgress(ctx)
}

// settle lets sweeps delete the uploads of a first backup that was disabled before it had a point.
func (c *coordinator) settle(ctx context.Context) error {
	state := c.o.Cluster.Image().Backup()
	if state.Latest.ID > 0 || time.Since(c.lastWork) < settleAfter || state.Nonce == 0 && (c.catalog == nil || !c.catalog.dirty) {
		return c.publishPending(ctx)
	}
	next := stateWith(state, nil)
	if c.catalog != nil {
		next.Sequence = max(next.Sequence, c.catalog.next)
	}
	c.catalog = nil
	return c.submit(ctx, state, next, nil)
}
