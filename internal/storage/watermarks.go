package storage

import (
	"context"
	"sync/atomic"
	"time"
)

// watermarksName is Kafka's file of high watermarks; docs/development/formats/replication-offset-checkpoint.md.
const watermarksName = "replication-offset-checkpoint"

// watermarksEvery is how long the file may be behind a high watermark, unless DirectoryOptions say otherwise.
const watermarksEvery = 5 * time.Second

// watermarks stores the high watermarks of the logs that have replicas on other brokers. Only all replicas together know them: without the file, a
// replica that starts knows none until its leader, or its followers, tell it.
//
// A stored watermark may be too low. It is never too high: before a log is cut below it, or another log gets the name, the file is written.
type watermarks struct {
	*offsetFile
	every time.Duration
	wake  chan struct{} // capacity 1
	due   atomic.Bool   // a watermark has moved since run was woken
}

func newWatermarks(d *Directory, every time.Duration) *watermarks {
	if every <= 0 {
		every = watermarksEvery
	}
	w := &watermarks{every: every, wake: make(chan struct{}, 1)}
	w.offsetFile = newOffsetFile(d, watermarksName, func(l *Log) int64 {
		if !l.replicated.Load() {
			return -1
		}
		return l.offsets.watermark.Load()
	})
	return w
}

// changed has the file written soon.
func (w *watermarks) changed() {
	if w.due.Load() || w.due.Swap(true) {
		return
	}
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// run writes the file some time after a change, until ctx ends. Directory.Close writes it for the last time.
func (w *watermarks) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(w.every):
		}
		w.due.Store(false) // first: what changes from here on needs another write
		w.saveOrWarn()
	}
}

func (w *watermarks) saveOrWarn() {
	if err := w.save(); err != nil {
		w.dir.logger.Warn("cannot checkpoint high watermarks; replicas will recover them from each other after a restart", "error", err)
	}
}

// restore gives a log that was recovered the high watermark that is stored for it. One that is offline keeps it as it is, whatever can be read of the log
// now.
func (w *watermarks) restore(l *Log) {
	at := w.stored(l.id.String())
	if at < 0 {
		return
	}
	if l.Err() == nil {
		at = min(at, l.End())
	}
	l.replicated.Store(true)
	l.offsets.watermark.Store(max(l.LocalStart(), at))
}

// SetReplicated tells whether other brokers have replicas of the partition. If they have, its high watermark is stored.
func (l *Log) SetReplicated(replicated bool) {
	if l.replicated.Swap(replicated) != replicated {
		l.dir.watermarks.changed()
	}
}

// Replicated reports whether other brokers have replicas of the partition.
func (l *Log) Replicated() bool { return l.replicated.Load() }

// SetRetentionBound sets the high watermark: retention and compaction keep all records at or above it.
func (l *Log) SetRetentionBound(offset int64) {
	if l.offsets.watermark.Swap(offset) != offset && l.replicated.Load() {
		l.dir.watermarks.changed()
	}
	l.txns.Load().Release(offset)
}

// RetentionBound returns the high watermark that was set last. After a start it is the one that was stored, or where there is none the start of the log.
func (l *Log) RetentionBound() int64 { return l.offsets.watermark.Load() }
