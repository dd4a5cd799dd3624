package storage

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// BatchTimestamp returns the maximum timestamp in the header of the first data batch whose last offset is in
// [from, below). It skips markers, empty batches and batches that are known to be aborted. found is false if
// it finds no other batch. The timestamp is negative if the batch has none. After maxSkippedBatches markers
// and aborted batches, it returns -1 with found set, and caches the skipped range so that a later call can
// continue after it.
//
// Unlike ReadRecords, it is not tracked as a consumer's read (see readers), so repeated calls at one offset
// are not mistaken for a stuck consumer.
func (l *Log) BatchTimestamp(from, below int64) (timestamp int64, found bool, err error) {
	header := make(record.Batch, record.HeaderSize)
	skipped := l.loadSkipped()
	run := skipped.around(from)
	for range maxSkippedBatches {
		s, err := l.readBatches(min(run.to, below), below, 1, true)
		if err != nil {
			return -1, false, err
		}
		if s = l.readOn(s, below, 1, true); s.Len == 0 {
			return -1, false, nil
		}
		if err = segment.ReadFull(s.File, header, s.Off); err != nil {
			err = l.readFailed(s.File.Name(), err)
		}
		s.Release()
		if err != nil {
			return -1, false, err
		}
		aborted, err := l.isAborted(header)
		if err != nil {
			return -1, false, err
		}
		// If readOn has stopped at an empty batch because a read failed, the next iteration returns that error.
		if header.Count() > 0 && !header.IsControl() && !aborted {
			return header.MaxTimestamp(), true, nil
		}
		run.to = skipped.around(s.Next).to
	}
	l.skipped.Store(skipped.with(run))
	return -1, true, nil
}

// isAborted reports whether a batch is known to belong to an aborted transaction.
func (l *Log) isAborted(header record.Batch) (bool, error) {
	if !header.IsTransactional() || header.IsControl() {
		return false, nil
	}
	aborted, err := l.collectAborted(*l.segments.Load(), header.BaseOffset(), header.BaseOffset()+1)
	return slices.ContainsFunc(aborted, func(a record.AbortedTxn) bool { return a.ProducerID == header.ProducerID() }), err
}

const (
	maxSkippedBatches = 1024 // how many markers and aborted batches one call of BatchTimestamp skips at most
	maxSkippedRuns    = 16   // how many skipped runs a log caches
)

// skippedRun is a half-open range of offsets that has only markers, aborted batches and empty batches.
type skippedRun struct{ from, to int64 }

// skippedRuns caches the ranges in which BatchTimestamp reached maxSkippedBatches, newest first. It is
// immutable, and a truncation invalidates it.
type skippedRuns struct {
	truncations uint64
	runs        []skippedRun
}

func (l *Log) loadSkipped() skippedRuns {
	truncations := l.tail.truncations.Load()
	if s := l.skipped.Load(); s != nil && s.truncations == truncations {
		return *s
	}
	return skippedRuns{truncations: truncations}
}

// around returns the run that contains an offset, or an empty run at that offset.
func (s skippedRuns) around(offset int64) skippedRun {
	for _, run := range s.runs {
		if run.from <= offset && offset < run.to {
			return run
		}
	}
	return skippedRun{offset, offset}
}

// with returns a copy of s that starts with run. The copy omits the runs that lie within run, and the oldest
// runs beyond maxSkippedRuns.
func (s skippedRuns) with(run skippedRun) *skippedRuns {
	runs := []skippedRun{run}
	for _, other := range s.runs {
		if (other.from < run.from || other.to > run.to) && len(runs) < maxSkippedRuns {
			runs = append(runs, other)
		}
	}
	return &skippedRuns{s.truncations, runs}
}
