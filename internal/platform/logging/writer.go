package logging

import (
	"io"
	"sync"
	"time"
)

const (
	// patience is how long a line is waited for.
	patience = 100 * time.Millisecond
	// maxKept is how many bytes are kept for an output that stands still.
	maxKept = 1 << 20
)

// Writer writes lines to an output that may stand still: a terminal that was paused, a collector that is away. Whoever logs waits for his line to be
// written, so that none is missing when the process ends, but only for a moment: he may hold locks that the whole cluster waits for. Until the output goes
// on, lines are kept, and those that are too many are lost.
type Writer struct {
	Out io.Writer
	// OnLost is told how many lines were lost when the output has gone on. It may log.
	OnLost func(lines int)

	mu      sync.Mutex
	kept    []byte
	written chan struct{} // closed when kept is written
	writing bool          // a goroutine writes until nothing is kept
	stuck   bool          // nobody waits
	lost    int
}

// Write implements io.Writer. It takes one line, and never fails.
func (w *Writer) Write(line []byte) (int, error) {
	w.mu.Lock()
	if len(w.kept)+len(line) > maxKept && len(w.kept) > 0 {
		w.lost++
		w.mu.Unlock()
		return len(line), nil
	}
	if w.kept = append(w.kept, line...); w.written == nil {
		w.written = make(chan struct{})
	}
	if !w.writing {
		w.writing = true
		go w.write()
	}
	written, stuck := w.written, w.stuck
	w.mu.Unlock()
	if stuck {
		return len(line), nil
	}
	late := time.NewTimer(patience)
	defer late.Stop()
	select {
	case <-written:
	case <-late.C:
		w.mu.Lock()
		w.stuck = w.writing
		w.mu.Unlock()
	}
	return len(line), nil
}

// Flush waits until all is written, for d at most. The process is about to end.
func (w *Writer) Flush(d time.Duration) {
	late := time.After(d)
	for {
		w.mu.Lock()
		written, writing := w.written, w.writing
		w.mu.Unlock()
		if !writing {
			return
		}
		if written == nil { // the last lines are on their way
			written = make(chan struct{})
			time.AfterFunc(time.Millisecond, func() { close(written) })
		}
		select {
		case <-written:
		case <-late:
			return
		}
	}
}

// write writes what is kept until there is nothing left.
func (w *Writer) write() {
	for {
		w.mu.Lock()
		lines, written, lost := w.kept, w.written, w.lost
		w.kept, w.written, w.lost = nil, nil, 0
		w.writing = len(lines) > 0
		w.stuck = w.stuck && w.writing
		w.mu.Unlock()
		if lost > 0 {
			go w.OnLost(lost) // it may wait for this goroutine
		}
		if len(lines) == 0 {
			return
		}
		_, _ = w.Out.Write(lines) // there is nobody to tell
		close(written)
	}
}
