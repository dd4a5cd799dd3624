package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/rate"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// CleanerOptions are the log.cleaner.* settings. A zero value selects the default.
type CleanerOptions struct {
	Disabled       bool          // log.cleaner.enable=false: nothing is compacted
	Backoff        time.Duration // log.cleaner.backoff.ms: interval between checks for dirty logs; default 15 s
	DedupeBytes    int64         // log.cleaner.dedupe.buffer.size: maximum size of the offset map; default 128 MiB
	LoadFactor     float64       // log.cleaner.io.buffer.load.factor: how full the offset map may get; default 0.9
	BufferBytes    int           // log.cleaner.io.buffer.size: read and write buffers together; default 512 KiB
	BytesPerSecond float64       // log.cleaner.io.max.bytes.per.second: reads and writes together; default no limit
}

func (o CleanerOptions) withDefaults() CleanerOptions {
	o.Backoff = cmp.Or(o.Backoff, 15*time.Second)
	o.DedupeBytes = cmp.Or(o.DedupeBytes, 128<<20)
	o.LoadFactor = cmp.Or(o.LoadFactor, 0.9)
	o.BufferBytes = cmp.Or(o.BufferBytes, 512<<10)
	return o
}

// cleaner compacts the logs of compacted topics, keeping the last record of each key. One goroutine handles all
// logs, starting with the highest dirty ratio.
//
// A log has a clean part and, from its clean point on, a dirty part. A pass reads the dirty part and records
// the last offset of each key, until the part ends or the offset map is full. It then rewrites the segments
// from the local start to that position without the superseded records (cleaning.go, package compaction), and
// replaces the old segments (replace.go). It works only below the recovery point, so that recovery does not
// mistake an offset gap from compaction for data lost in a crash.
//
// One file holds the clean points of all logs. A pass moves the clean point past the records that it has
// compacted only after it has replaced their segments. A clean point that is too low only costs work. One that
// is too high would leave old records of a key in the log, and they would reappear when the key's tombstone is
// purged.
type cleaner struct {
	dir    *Directory
	opts   CleanerOptions // fixed for the duration of a pass
	pacer  rate.Pacer
	watch  *clockWatch // if nil, the clock is trusted
	points *offsetFile
}

// cleanPointsName is Kafka's file of clean points; docs/development/formats/compaction.md.
const cleanPointsName = "cleaner-offset-checkpoint"

func newCleaner(d *Directory, o CleanerOptions) cleaner {
	o = o.withDefaults()
	d.cleanerOptions.Store(&o)
	points := newOffsetFile(d, cleanPointsName, func(l *Log) int64 { return l.cleaning.point.Load() })
	return cleaner{dir: d, opts: o, points: points}
}

// SetCleaner changes the options of the cleaner from the next pass on. It ignores o.Disabled, which is fixed at
// startup.
func (d *Directory) SetCleaner(o CleanerOptions) {
	o = o.withDefaults()
	d.cleanerOptions.Store(&o)
}

// applyOptions adopts the options from SetCleaner. The cleaner's goroutine calls it between passes.
func (c *cleaner) applyOptions() {
	disabled := c.opts.Disabled
	c.opts = *c.dir.cleanerOptions.Load()
	c.opts.Disabled = disabled
}

// run calls cleanAll after each Backoff, until ctx ends. It returns immediately if the cleaner is disabled.
func (c *cleaner) run(ctx context.Context) {
	if c.opts.Disabled {
		return
	}
	c.watch = &c.dir.clockWatch
	timer := time.NewTimer(c.opts.Backoff)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		c.cleanAll(ctx)
		timer.Reset(c.opts.Backoff)
	}
}

// cleanAll runs passes until no log needs one. A log whose pass has failed, for example on a full disk or after
// a truncation, is skipped until the next call.
//
// No pass starts while the clock is distrusted after a jump (see clockWatch), because tombstones expire by the
// clock. None starts on a full disk either, because a pass writes before it frees space.
func (c *cleaner) cleanAll(ctx context.Context) {
	c.seal(ctx)
	skip := map[*Log]bool{}
	for c.cleanNext(ctx, skip) {
	}
}

// cleanNext runs one pass, and reports false if there was none. The directories of a node take turns, so that the
// cleaner's memory and rate limit apply to the node.
func (c *cleaner) cleanNext(ctx context.Context, skip map[*Log]bool) bool {
	select {
	case c.dir.set.cleaning <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	defer c.dir.set.cleaning.Unlock()
	if ctx.Err() != nil || c.watch != nil && !c.watch.reliable() || c.dir.reserve.Full() {
		return false
	}
	c.applyOptions()
	p := c.filthiest(ctx, skip)
	if p == nil {
		return false
	}
	if err := c.clean(ctx, p); err != nil {
		skip[p.log] = true
		c.failed(p.log, err)
	}
	return true
}

// seal rolls the active segments that are worth cleaning (see sealForCleaning). It then flushes and
// checkpoints, because a pass works only below the recovery point.
func (c *cleaner) seal(ctx context.Context) {
	var sealed []*Log
	for _, l := range c.dir.Logs() {
		if l.options.Load().Compacted && l.sealForCleaning(c.dir.clock.NowMillis()) {
			sealed = append(sealed, l)
		}
	}
	if len(sealed) > 0 && c.dir.Flush(ctx) == nil {
		c.dir.checkpoints.checkpointLogs(ctx, sealed)
	}
}

// filthiest returns the plan with the highest dirty ratio among the logs that are due for cleaning and not in
// skip. It returns nil if there is no such log, or if ctx ends.
func (c *cleaner) filthiest(ctx context.Context, skip map[*Log]bool) *cleaningPlan {
	var best *cleaningPlan
	most := 0.0
	for _, l := range c.dir.Logs() {
		if ctx.Err() != nil {
			return nil
		}
		if skip[l] || !l.options.Load().Compacted {
			continue
		}
		p := l.planCleaning(c.dir.clock.NowMillis())
		if p == nil {
			continue
		}
		most = max(most, p.ratio())
		if !p.due() || best != nil && p.ratio() <= best.ratio() {
			continue
		}
		if c.postpones(p) {
			skip[l] = true
			continue
		}
		best = p
	}
	c.dir.set.noteDirtyRatio(c.dir, most)
	return best
}

// postpones reports whether a pass must wait for space, and logs that once for each log.
func (c *cleaner) postpones(p *cleaningPlan) bool {
	waits := p.lacksRoomBesideOriginals()
	if logged := p.log.cleaning.postponed.Swap(waits); waits && !logged {
		c.dir.logger.Warn("compaction postponed because the disk has no room beside Kafka's original files", "log", p.log.id.String(),
			"advice", "add space, or run 'chronik-server kafka finish'")
	}
	return waits
}

// failed logs why a pass has ended early. A full disk, too many open files, a shutdown, a concurrent change of
// the log and a corrupt range that awaits repair are temporary causes. Any other error is assumed to recur, so
// failed stops the compaction of the log until a repair or restart.
func (c *cleaner) failed(l *Log, err error) {
	switch {
	case errors.Is(err, errLogChanged), errors.Is(err, ErrClosed), errors.Is(err, context.Canceled), c.dir.Err() != nil:
		c.dir.logger.Debug("compaction interrupted; retrying later", "log", l.id.String(), "reason", err)
	case vfs.OutOfSpace(err), tooManyFiles(err):
		c.dir.logger.Warn("cannot compact log: disk full or too many open files; retrying", "log", l.id.String(), "error", err, "retry_in", c.opts.Backoff)
	case errors.As(err, new(*segment.RangeError)):
		c.dir.logger.Warn("compaction waits for the repair of corrupt records", "log", l.id.String(), "error", err)
	default:
		l.cleaning.failed.Store(true)
		l.suspectCorrupt(err)
		c.dir.logger.Error("cannot compact log; it grows until a repair or restart",
			"log", l.id.String(), "error", err,
			"advice", "check the disk, and inspect the segments with 'chronik-server dump-log'")
	}
}

// Uncleanable reports whether compaction of the log has stopped, because a pass has failed with an error that
// is assumed to recur, or because the log is compacted and has a known corrupt range.
func (l *Log) Uncleanable() bool {
	return l.cleaning.failed.Load() || l.options.Load().Compacted && len(l.Corruptions()) > 0
}

// clean does one pass over a log.
func (c *cleaner) clean(ctx context.Context, p *cleaningPlan) error {
	l, began := p.log, time.Now()
	l.rewriting.Lock()
	defer l.rewriting.Unlock()
	if !l.hasRun(p.segments) || !p.raiseReach() {
		return errLogChanged // the log was truncated, or a segment was removed or replaced, so the plan is outdated
	}
	point := p.from
	p.from = l.trustedCleanPoint(point)
	r := &cleaning{cleaner: c, plan: p, log: l, ctx: ctx, in: make([]byte, c.opts.BufferBytes/2)}
	if err := r.prepare(); err != nil {
		return err
	}
	// The recovery point in the file must not refer to a segment that is about to be replaced.
	if err := c.dir.checkpoints.save(true); err != nil {
		return fmt.Errorf("%w: %s: write recovery points before compaction: %w", ErrStorage, l.id, err)
	}
	if err := c.mark(p, point); err != nil {
		return err
	}
	if err := r.rewrite(); err != nil {
		return err
	}
	if err := c.mark(p, max(point, r.pass.End())); err != nil {
		return err
	}
	l.cleaning.passed.Store(r.pass.End())
	m := c.dir.metrics
	m.cleanings.Inc()
	m.cleanerSeconds.Add(time.Since(began).Seconds())
	if r.pass.Skipped() {
		c.dir.logger.Warn("compaction skipped a malformed or oversized batch; keeping it and later tombstones",
			"log", l.id.String(), "limit", record.MaxDecompressed)
	}
	c.dir.logger.Info("compacted log", "log", l.id.String(), "cleaned_to", r.pass.End(), "target", p.to, "bytes_before", r.read, "bytes_after", r.wrote,
		"records_removed", r.removed, "took", time.Since(began).Round(time.Millisecond))
	return nil
}
