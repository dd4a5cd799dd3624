package copier

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
)

// earliest is the timestamp with which ListOffsets returns the log start offset.
const earliest = -2

// errDiskFull has its own remedy, because neither retention nor DeleteRecords applies to a mirrored topic.
var errDiskFull = errors.New("the local disk is full; add space, or lower the retention at the source, which the copy follows")

// fetch requests the records after the ends of the copies, and appends them.
func (w *worker) fetch(connects uint64) error {
	req := newFetchRequest(idleWait)
	room := max(w.l.m.o.Replicas.Directories().CopyRoom(), smallestFetch)
	w.size = int(min(int64(min(w.size, w.sizeLimit())), room))
	req.MaxBytes = int32(w.size)
	var asked, paused []*partition
	poll := time.Since(w.polledAt) >= longestRetry
	if poll {
		w.polledAt = time.Now()
	}
	for _, p := range w.turns.order(w.partitions) {
		switch log := p.copy.State(); {
		case !p.verified || p.window.full(log.HighWatermark):
			req.MaxWaitMillis = int32(busyWait.Milliseconds())
			if p.verified && poll { // its followers may be paused
				paused = append(paused, p)
			}
		case p.copy.Directory().CopyRoom() > 0:
			req.add(p, log.End, max(w.size/min(len(w.partitions), shares), smallestFetch))
			asked = append(asked, p)
		case poll || !p.waitsForRoom():
			paused = append(paused, p)
		}
	}
	// A paused copy only follows the log start. Its records would use up the rate of the partitions on other disks.
	for _, p := range paused {
		req.add(p, p.copy.End(), 1)
	}
	w.l.logOverdue(paused)
	asked = append(asked, paused...)
	if len(asked) == 0 {
		return clock.Sleep(w.l.ctx, busyWait)
	}
	sent := w.l.m.o.Clock.NowMillis()
	return w.send(req, func(resp *fetchResponse) (err error) {
		// The size also rises if only one partition has records, and they fill more than half of its share.
		w.size = min(max(2*shares*resp.bytes, w.size/2, smallestFetch), largestFetch)
		stalled := findStalled(asked, resp)
		if resp.named && resp.bytes > 0 { // the topic may have been recreated, with the same leader epoch
			if asked, err = w.identify(asked); err != nil {
				return err
			}
		}
		asked, err = w.checkCompaction(asked, resp)
		if err != nil {
			return err
		}
		if w.client.Connects(w.broker) != connects {
			return nil // the next pass compares the logs
		}
		defer w.turns.charge(asked, resp)
		return w.takeAll(asked, stalled, resp, sent)
	})
}

func (w *worker) takeAll(asked []*partition, stalled *partition, resp *fetchResponse, sent int64) error {
	var outOfRange []*partition
	yields := map[*partition]bool{}
	gaps := newGapCheck(w, asked, resp)
	w.keep(asked, func(p *partition) error {
		switch r := resp.partitions[p.atSource()]; {
		case r == nil:
			return errOmitted
		case r.ErrorCode == kerr.OffsetOutOfRange.Code:
			outOfRange = append(outOfRange, p)
		case r.ErrorCode == kerr.UnknownServerError.Code: // as after a failed remote read in Kafka
			p.rejected = true
			return fmt.Errorf("the source cannot read offset %d; check its brokers' logs and its object store: %w", p.copy.End(), kerr.UnknownServerError)
		case r.ErrorCode != 0:
			p.rejected = r.ErrorCode == kerr.CorruptMessage.Code || r.ErrorCode == kerr.KafkaStorageError.Code
			return kerr.ErrorForCode(r.ErrorCode)
		case p.active():
			yields[p] = len(r.RecordBatches) > 0 || stalled != nil && p.reportsStall() // stalled partitions share one turn
			err := p.take(r, r == resp.first, sent, gaps)
			if err == nil && p == stalled {
				return errStalled
			}
			if _, paused := errors.AsType[mirror.NoRoomError](err); paused {
				p.fail(err) // it stays with the worker, because each return from the link fetches its last batch again
				yields[p] = false
				return nil
			}
			return err
		}
		return nil
	})
	// The source fills a response in the order of the request, and only its first batch may exceed the limits.
	last := slices.DeleteFunc(slices.Clone(w.partitions), func(p *partition) bool { return !yields[p] })
	w.partitions = append(slices.DeleteFunc(w.partitions, func(p *partition) bool { return yields[p] }), last...)
	return w.relocate(outOfRange)
}

func (p *partition) response(r *kmsg.FetchResponseTopicPartition, first bool) mirror.Response {
	return mirror.Response{Records: r.RecordBatches, HighWatermark: r.HighWatermark, LeaderEpoch: p.sourceEpoch, First: first}
}

// take appends the batches of a response that was requested at a time, and follows the source's log start.
func (p *partition) take(r *kmsg.FetchResponseTopicPartition, first bool, sent int64, gaps *gapCheck) error {
	log := p.copy.State()
	if r.HighWatermark < 0 || r.LogStartOffset > log.End { // following such a start would delete the copy
		return fmt.Errorf("%w: the response for offset %d has log start offset %d and high watermark %d",
			mirror.ErrCorrupt, log.End, r.LogStartOffset, r.HighWatermark)
	}
	batches, invalid := p.response(r, first).Batches(log.Start, log.End)
	if p.window.full(log.HighWatermark) {
		batches = nil
	}
	compacted := log.Start < log.End && p.replica.Config().Compacted()

	p.mu.Lock()
	if log.Start == log.End {
		p.progress.Began = mirror.Observation{Offset: log.End, Millis: sent}
	}
	p.progress.Commit(log.HighWatermark)
	lag := p.m.o.Clock.NowMillis() - p.progress.CompleteMillis(log.End)
	if compacted && p.progress.SourceLeaped(p.sourceEpoch) {
		p.progress.Unaudited = log.End
	}
	p.progress.Observe(mirror.Observation{Offset: r.HighWatermark, Millis: sent}, p.sourceEpoch)
	if compacted && p.fetched == 0 { // an earlier leader may have passed gaps since it stored the source's end
		p.progress.PassGap(log.Start, log.HighWatermark)
	}
	gap, sparse := mirror.FirstGap(batches, log.End)
	if sparse {
		p.progress.PassGap(gap, log.HighWatermark)
	}
	filling := p.progress.Filling()
	p.mu.Unlock()

	err := gaps.checkOrder(p, batches)
	if err == nil && log.Start < log.End {
		err = gaps.check(p, batches, log.End, lag)
	}
	leftOut := len(batches) == 0 && r.HighWatermark > log.End
	p.rejected = err != nil || invalid != nil || p.rejected && leftOut
	if err != nil {
		return err
	}
	if invalid == nil {
		p.followStart(r.LogStartOffset) // also if the append fails: nothing else frees a full disk
	}
	if sparse && filling && p.resumed {
		p.copy.ExpectPurges(r.HighWatermark)
	}
	if err := errors.Join(p.append(batches), invalid); err != nil {
		return err
	}
	if leftOut {
		if err := p.copy.Directory().CheckCopyRoom(); err != nil {
			return err
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.backlog.update(len(r.RecordBatches), p.copy.End()-log.End, r.HighWatermark-p.copy.End(), p.progress.FirstCopy())
	if p.urgentProgressLocked() {
		chans.Signal(p.m.reportWake)
	}
	if p.progress.Unaudited > 0 {
		chans.Signal(p.m.auditWake)
	}
	if p.stalledSince.IsZero() && !p.rejected {
		p.fetched, p.trouble = sent, trouble{}
	}
	return nil
}

// append appends the batches whose leader epochs are below the partition's. For the others, it requests a higher epoch.
func (p *partition) append(batches []record.Batch) error {
	if i := slices.IndexFunc(batches, func(b record.Batch) bool { return b.LeaderEpoch() >= p.epoch }); i >= 0 {
		p.mu.Lock()
		p.raise = max(batches[i].LeaderEpoch(), p.sourceEpoch)
		p.mu.Unlock()
		chans.Signal(p.m.reportWake)
		batches = batches[:i]
	}
	if len(batches) == 0 {
		return nil
	}
	dir := p.copy.Directory()
	batches = mirror.Fitting(batches, dir.CopyRoom())
	err := dir.Try(func() error {
		_, err := p.copy.Append(batches)
		return err
	})
	switch noRoom, paused := errors.AsType[mirror.NoRoomError](err); {
	case paused:
		return noRoom
	case vfs.OutOfSpace(err):
		return errDiskFull
	case err != nil:
		return fmt.Errorf("cannot append to the local log: %w", err)
	}
	size := 0
	for _, b := range batches {
		size += len(b)
	}
	p.window.add(p.copy.End(), size)
	p.m.copied.WithLabelValues(p.mirror).Add(float64(size))
	return nil
}

// relocate handles partitions whose end is outside the source's log.
func (w *worker) relocate(partitions []*partition) error {
	if len(partitions) == 0 {
		return nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	topics := map[string]int{}
	for _, p := range partitions {
		if _, listed := topics[p.name]; !listed {
			topics[p.name] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.name})
		}
		t := &req.Topics[topics[p.name]]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
			Partition: p.index, CurrentLeaderEpoch: p.sourceEpoch, Timestamp: earliest, MaxNumOffsets: 1,
		})
	}
	resp, err := request[*kmsg.ListOffsetsResponse](&w.peer, req)
	if err != nil {
		return err
	}
	starts := map[sourcePartition]kmsg.ListOffsetsResponseTopicPartition{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			starts[sourcePartition{t.Topic, p.Partition}] = p
		}
	}
	var moves []replica.Move
	moved := w.keep(partitions, func(p *partition) error {
		switch start, found := starts[p.atSource()]; {
		case !found:
			return errOmitted
		case start.ErrorCode != 0:
			return kerr.ErrorForCode(start.ErrorCode)
		case !p.mayStartAt(start.Offset):
			return mirror.OutOfRange(p.copy.End(), start.Offset)
		default:
			moves = append(moves, replica.Move{Copy: p.copy, Offset: start.Offset})
			p.logSkip(start.Offset)
			return nil
		}
	})
	w.l.m.o.Replicas.MoveCopies(w.l.ctx, moves)
	errs := map[*partition]error{}
	for i, p := range moved {
		errs[p] = moves[i].Err
		if moves[i].Err == nil {
			p.restarted()
		}
	}
	w.keep(moved, func(p *partition) error { return errs[p] })
	return nil
}

// mayStartAt reports whether the copy may be emptied and continue at the source's log start, which lies above its end. A
// first copy starts with the records that expire next, so retention often overtakes it. The source has then deleted all
// copied records too. A copy that was once complete is kept, because the source may have deleted them by mistake, unless such
// deletions are routine.
func (p *partition) mayStartAt(sourceStart int64) bool {
	log := p.copy.State()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.progress.Commit(log.HighWatermark)
	complete := !p.progress.FirstCopy() && (log.Start < log.End || !p.progress.MayMove(log.End, sourceStart))
	if complete { // at least the expired records are missing, which the lag and the report of a failover must show
		p.progress.SourceEnd = max(p.progress.SourceEnd, sourceStart)
	}
	return (!complete || p.isPurgedRoutinely()) && sourceStart > log.End
}

// isPurgedRoutinely includes the changelog of a window store or a join. Its retention goes by the event time, so the source deletes the results
// of old input immediately.
func (p *partition) isPurgedRoutinely() bool {
	settings := p.replica.Config()
	if mirror.IsChangelog(p.name) {
		return settings.Deleting()
	}
	return mirror.IsRepartitionTopic(p.name) && !settings.Compacted()
}

// logSkip warns that retention has overtaken a copy. If that recurs in a first copy, it is slower than the producers.
func (p *partition) logSkip(sourceStart int64) {
	log, msg := p.copy.State(), "the source has deleted records during the first copy; continuing at its log start offset"
	if p.isPurgedRoutinely() {
		msg = "the source has deleted uncopied records of a Kafka Streams topic; continuing at its log start offset"
	}
	if log.Start < log.End {
		p.m.o.Logger.Warn(msg, "mirror", p.mirror, "topic", p.name, "partition", p.index, "copied_end", log.End, "log_start", sourceStart)
	}
}

// restarted updates the progress after the log has been moved to the source's log start.
func (p *partition) restarted() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.progress.FirstCopy() {
		p.progress.Restart()
	}
}
