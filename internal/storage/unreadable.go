package storage

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"sync"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

const (
	// readAgain is the pause before another try of records that could not be read: the operator may have mended the disk or the permissions, or
	// retention may have deleted the records.
	readAgain = 30 * time.Second
	// carefulBytes is the most that is read at a time from a log with unreadable records.
	carefulBytes = 1 << 20
	// maxErrorLines is how many logs the node's own log names within a readAgain.
	maxErrorLines = 20
)

// unreadable is a range of records that a reader could not read, or seems not to accept.
type unreadable struct {
	from  int64
	bytes int
	err   error // nil before the records were checked
}

// Unreadable returns why records of the log could not be read at the last try, nil if there are none. Appends go on: they do
// not read.
func (l *Log) Unreadable() error {
	if u := l.health.unreadable.Load(); u != nil {
		return u.err
	}
	return nil
}

// cannotRead notes that so many bytes from an offset on could not be read, and logs it if that is new.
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

// Suspect has the batch at an offset checked, because it came damaged to another replica, or a coordinator cannot read it. That may be the fault of the
// other: then it says so again and again, and the log is not read for it more than once in a readAgain.
func (l *Log) Suspect(from int64) {
	now := time.Since(l.dir.opened)
	if now >= time.Duration(l.health.suspectAfter.Load()) && l.suspect(from, 1) {
		l.health.suspectAfter.Store(int64(now + readAgain))
	}
}

// suspect queues a check of so many bytes from an offset on, of one batch at the least, unless the log has another one before it.
func (l *Log) suspect(from int64, bytes int) bool {
	if !l.health.unreadable.CompareAndSwap(nil, &unreadable{from: from, bytes: bytes}) {
		return false
	}
	l.dir.reads.enqueue(l)
	return true
}

// readChecks tries again to read records that could not be read.
type readChecks struct {
	dir  *Directory
	wake chan struct{} // capacity 1: there is a log more

	mu   sync.Mutex
	logs map[*Log]struct{}

	errors logging.Limiter // of the lines that name a log
}

func newReadChecks(d *Directory) readChecks {
	return readChecks{dir: d, wake: make(chan struct{}, 1), logs: map[*Log]struct{}{}, errors: logging.Limiter{Every: readAgain, Burst: maxErrorLines}}
}

func (c *readChecks) enqueue(l *Log) {
	c.mu.Lock()
	c.logs[l] = struct{}{}
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// logError names a log whose records cannot be read, unless many have been named already.
func (c *readChecks) logError(l *Log, from int64, err error) {
	suppressed, ok := c.errors.Allow("")
	if !ok {
		return
	}
	advice := "consumers get an error until they skip the corrupt records ('chronik-server group reset'); " +
		"'chronik-server dump-log' shows the intact records"
	switch {
	case errors.Is(err, fs.ErrPermission):
		advice = "make the user that runs this node the owner of the files in the data directory; consumers wait and resume automatically"
	case !errors.Is(err, ErrCorrupt):
		advice = "check the disk; consumers wait and resume automatically when it is readable"
	}
	c.dir.logger.Error("cannot read partition records", "log", l.id.String(), "offset", from, "error", err, "advice", advice, logging.Suppressed(suppressed))
}

// run tries unreadable logs again, every readAgain as long as there is one, until ctx ends.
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
			case <-time.After(readAgain):
			}
		}
	}
}

// pass tries all logs again and reports whether one is still unreadable.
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
		delete(c.logs, l) // before the check: a reader that fails meanwhile puts it back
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

// recheck reads the records that a consumer could not read, with their checksums, and reports whether they are intact.
func (l *Log) recheck() bool {
	u := l.health.unreadable.Load()
	if u == nil {
		return true
	}
	err := l.check(u.from, u.bytes)
	switch {
	case err != nil && u.err == nil:
		if !l.health.unreadable.CompareAndSwap(u, &unreadable{from: u.from, bytes: u.bytes, err: err}) {
			return false // a reader has met something else
		}
		l.dir.metrics.corruptions.Inc()
		l.dir.reads.logError(l, u.from, err)
	case err == nil:
		if !l.health.unreadable.CompareAndSwap(u, nil) {
			return false
		}
		if u.err != nil {
			l.dir.logger.Info("unreadable partition records are readable again or were deleted", "log", l.id.String(), "offset", u.from)
		}
	}
	if (errors.Is(err, ErrCorrupt) || errors.Is(err, syscall.EIO)) && l.replicated.Load() && l.dir.onDamage != nil {
		l.dir.onDamage(l, err)
	}
	return err == nil
}

func (l *Log) check(from int64, bytes int) error {
	s, err := l.read(*l.segments.Load(), from, l.End(), bytes, true)
	if errors.Is(err, ErrOutOfRange) || errors.Is(err, ErrClosed) || tooManyFiles(err) {
		return nil
	}
	if err != nil || s.Len == 0 {
		return err
	}
	defer s.Release()
	return l.verify(s, from)
}

// verify reads a slice that begins with the batch at an offset, with its checksums.
func (l *Log) verify(s Slice, from int64) error {
	truncations := l.tail.truncations.Load()
	w := segment.NewScanner(s.File, s.Off, s.Off+int64(s.Len), segment.Checksums)
	defer w.Close()
	for at := from; ; {
		b, err := w.Next()
		if errors.Is(err, io.EOF) || l.tail.truncations.Load() != truncations {
			return nil
		}
		if err != nil {
			return s.segment.damaged(w.Pos, at, err)
		}
		at = b.NextOffset()
	}
}

// readable cuts a slice of a log with unreadable records to the whole batches that can be read, so that the error does not come
// in the middle of a response. A batch whose checksum is wrong ends the slice: the client handles it.
func (s Slice) readable(from int64) (Slice, error) {
	w := segment.NewScanner(s.File, s.Off, s.Off+int64(s.Len), segment.Checksums)
	defer w.Close()
	for at := from; ; {
		b, err := w.Next()
		if errors.Is(err, io.EOF) {
			return s, nil
		}
		if err == nil {
			at = b.NextOffset()
			continue
		}
		end := w.Pos
		if segment.IsCorrupt(err) && !errors.Is(err, segment.ErrTorn) {
			if b, err := w.Peek(); err == nil { // else the header does not tell where the batch ends
				end, at = b.End(), b.NextOffset()
			}
		}
		if end == s.Off {
			s.Release()
			return Slice{}, s.segment.damaged(w.Pos, at, err)
		}
		s.Len, s.Next = int(end-s.Off), at
		return s, nil
	}
}
