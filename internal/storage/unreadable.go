package storage

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/logging"
)

const (
	// readAgain is the longest pause before unreadable records are checked again. The operator may have fixed
	// the disk or the permissions, or retention may have deleted the records.
	readAgain = 30 * time.Second
	// maxErrorLines is how many unreadable logs are reported in the node's log output per readAgain.
	maxErrorLines = 20
)

// unreadable is a range of records whose read has failed, or that is queued for verification because it may be
// corrupt (see Log.suspect).
type unreadable struct {
	from  int64
	bytes int
	err   error // why the read failed; nil if the range is only queued for verification
}

// Unreadable returns the error of the log's first known corrupt range, or else of a failed read that no recheck
// has cleared yet, or nil. A failed read does not fence the log.
func (l *Log) Unreadable() error {
	if list := l.Corruptions(); len(list) > 0 {
		return list[0].err()
	}
	if u := l.health.unreadable.Load(); u != nil {
		return u.err
	}
	return nil
}

// cannotRead records that a read of bytes at an offset has failed, logs the error, and schedules a recheck. It
// does nothing if a failure is already recorded, or if the cause is a closed log, an offset out of range, or too
// many open files.
func (l *Log) cannotRead(from int64, bytes int, err error) {
	if tooManyFiles(err) || errors.Is(err, ErrClosed) || errors.Is(err, ErrOutOfRange) {
		return
	}
	before := l.health.unreadable.Load()
	if before != nil && before.err != nil || !l.health.unreadable.CompareAndSwap(before, &unreadable{from: from, bytes: bytes, err: err}) {
		return
	}
	l.dir.reads.logError(l, from, err)
	l.dir.reads.enqueue(l)
}

// Suspect schedules a verification of the batches at an offset, because a reader such as a follower or an
// upload has found them corrupt or cannot decode them. The fault may lie with the reader, which would then call
// Suspect repeatedly. Suspect therefore does nothing for readAgain after it has scheduled a verification. It
// also does nothing while the log has an unreadable or queued range.
func (l *Log) Suspect(from int64) {
	now := time.Since(l.dir.opened)
	if now >= time.Duration(l.health.suspectAfter.Load()) && l.suspect(from, copyBytes) {
		l.health.suspectAfter.Store(int64(now + readAgain))
	}
}

// suspect queues a verification of the given number of bytes, and at least one batch, from an offset on. It
// reports false if the log already has an unreadable or queued range.
func (l *Log) suspect(from int64, bytes int) bool {
	if !l.health.unreadable.CompareAndSwap(nil, &unreadable{from: from, bytes: bytes}) {
		return false
	}
	l.dir.reads.enqueue(l)
	return true
}

// readChecks verifies suspect records in the background, and periodically rereads unreadable ones.
type readChecks struct {
	dir  *Directory
	wake chan struct{} // capacity 1: a log was added

	mu   sync.Mutex
	logs map[*Log]struct{}

	errors logging.Limiter // limits the error messages about individual logs
}

func newReadChecks(d *Directory) readChecks {
	return readChecks{dir: d, wake: make(chan struct{}, 1), logs: map[*Log]struct{}{}, errors: logging.Limiter{Every: readAgain, Burst: maxErrorLines}}
}

func (c *readChecks) enqueue(l *Log) {
	c.mu.Lock()
	c.logs[l] = struct{}{}
	c.mu.Unlock()
	chans.Signal(c.wake)
}

// logError reports a log whose records cannot be read, subject to a rate limit.
func (c *readChecks) logError(l *Log, from int64, err error) {
	suppressed, ok := c.errors.Allow("")
	if !ok {
		return
	}
	advice := "check the disk; the node repairs the records if a replica has them, and 'chronik-server cluster status' reports lost offsets"
	switch {
	case errors.Is(err, fs.ErrPermission):
		advice = "make the user that runs this node the owner of the files in the data directory; consumers wait and resume automatically"
	case !errors.Is(err, ErrCorrupt):
		advice = "check the disk; consumers wait and resume automatically when it is readable"
	}
	c.dir.logger.Error("cannot read partition records", "log", l.id.String(), "offset", from, "error", err, "advice", advice, logging.Suppressed(suppressed))
}

// run checks the queued logs whenever one is added, and every readAgain while any stays unreadable, until ctx
// ends.
func (c *readChecks) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		for c.pass(ctx) {
			select {
			case <-ctx.Done():
				return
			case <-c.wake:
			case <-time.After(readAgain):
			}
		}
	}
}

// pass rechecks the queued logs that are not closed, and reports whether it queued any of them again. It
// returns false early if ctx ends.
func (c *readChecks) pass(ctx context.Context) (left bool) {
	c.mu.Lock()
	logs := make([]*Log, 0, len(c.logs))
	for l := range c.logs {
		logs = append(logs, l)
	}
	c.mu.Unlock()
	for _, l := range logs {
		if ctx.Err() != nil {
			return false
		}
		c.mu.Lock()
		delete(c.logs, l) // remove the log before the check, so that a read that fails meanwhile can add it again
		c.mu.Unlock()
		if l.health.closed.Load() || l.recheck() {
			continue
		}
		c.mu.Lock()
		c.logs[l] = struct{}{}
		c.mu.Unlock()
		left = true
	}
	return left
}

// recheck rereads the known corrupt ranges and the range in health.unreadable. It clears health.unreadable if
// check returns nil for it and no corrupt range is left. It reports whether the log needs no further recheck.
func (l *Log) recheck() bool {
	for _, c := range l.health.corrupt.all() {
		_, _ = l.reverify(&c) // after an error, the range stays listed
	}
	u := l.health.unreadable.Load()
	if u == nil {
		return l.health.corrupt.all() == nil
	}
	if l.check(u.from, u.bytes) != nil || l.health.corrupt.all() != nil || !l.health.unreadable.CompareAndSwap(u, nil) {
		return false
	}
	if u.err != nil {
		l.dir.logger.Info("unreadable partition records are readable again or were deleted", "log", l.id.String(), "offset", u.from)
	}
	return true
}

// check verifies a range of records. Records that no longer exist count as readable.
func (l *Log) check(from int64, bytes int) error {
	s, err := l.ReadVerified(from, l.End(), bytes, true)
	s.Release()
	if errors.Is(err, ErrOutOfRange) || errors.Is(err, ErrClosed) {
		return nil
	}
	return err
}

// suspectCorrupt calls suspect for the offset of the CorruptionError in err, if there is one.
func (l *Log) suspectCorrupt(err error) {
	if at, ok := errors.AsType[*CorruptionError](err); ok {
		l.suspect(max(at.Offset, l.LocalStart()), copyBytes)
	}
}
