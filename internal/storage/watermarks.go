package storage

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// watermarksName is Kafka's file of high watermarks; docs/development/formats/replication-offset-checkpoint.md.
const watermarksName = "replication-offset-checkpoint"

// watermarksEvery is the default of DirectoryOptions.WatermarkInterval.
const watermarksEvery = 5 * time.Second

// watermarks checkpoints the high watermarks of the logs that have replicas on other brokers. A high watermark
// depends on all replicas, so without the file, a restarted replica would know none until it hears from its
// leader or its followers.
//
// A stored high watermark may safely be too low, but must not cover uncommitted records. TruncateTo therefore
// rewrites the file before it truncates a log below its stored value, and Create before it reuses a listed
// name.
type watermarks struct {
	*offsetFile
	every time.Duration
	wake  chan struct{} // capacity 1: wakes run when due is set
	due   atomic.Bool   // a write is scheduled; set by changed, and cleared by run just before it writes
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

// changed schedules a write of the file.
func (w *watermarks) changed() {
	if w.due.Load() || w.due.Swap(true) {
		return
	}
	chans.Signal(w.wake)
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
		w.due.Store(false) // cleared before the write, so that any later change triggers another write
		w.saveOrWarn()
	}
}

func (w *watermarks) saveOrWarn() {
	if err := w.save(); err != nil {
		w.dir.logger.Warn("cannot checkpoint high watermarks; replicas will recover them from each other after a restart", "error", err)
	}
}

// restore gives a recovered log its stored high watermark, if it has one, and marks that log as replicated. It
// raises the value to the local start, and caps it at the log end. It does not cap it for an offline log, whose
// end shows only how much of it is readable now.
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

// SetReplicated records whether other brokers have replicas of the partition. If so, its high watermark is
// checkpointed.
func (l *Log) SetReplicated(replicated bool) {
	if l.replicated.Swap(replicated) != replicated {
		l.dir.watermarks.changed()
	}
}

// Replicated reports whether other brokers have replicas of the partition.
func (l *Log) Replicated() bool { return l.replicated.Load() }

// SetRetentionBound sets the high watermark: retention and compaction keep all records at or above it.
// LastStable then ignores the transactions whose markers are below it.
func (l *Log) SetRetentionBound(offset int64) {
	if l.offsets.watermark.Swap(offset) != offset && l.replicated.Load() {
		l.dir.watermarks.changed()
	}
	l.txns.Load().Release(offset)
}

// RetentionBound returns the log's high watermark. SetRetentionBound sets it, and a truncation may lower it.
// After startup, it is the stored high watermark (see watermarks.restore), or else the local start.
func (l *Log) RetentionBound() int64 { return l.offsets.watermark.Load() }
