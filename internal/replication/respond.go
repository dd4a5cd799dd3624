package replication

import (
	"context"
	"runtime"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// maxMisses ends a message after this many partitions whose next batch did not fit. The message is nearly full
// by then, and each attempt reads a file.
const maxMisses = 16

// busyBytes is the message size above which more records are likely to arrive soon.
const busyBytes = 32 << 10

// bulkBytes is the size of a message after which the next one does not linger, because the follower is behind.
const bulkBytes = 128 << 10

// write sends a response whenever the follower is ready and there is news for it.
func (s *stream) write(ctx context.Context) error {
	tick := time.NewTimer(clock.UntilTick(watermarkEvery))
	defer tick.Stop()
	defer s.watermarks.Stop()
	defer s.endWrites()
	for ticks := 1; ; {
		ticked := false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.wake:
			if s.busy.Load() {
				runtime.Gosched() // lets pending produce requests append first, so that they share the message
			}
		case <-s.watermarks.C:
			s.listWatermarks()
		case <-tick.C:
			tick.Reset(clock.UntilTick(watermarkEvery))
			ticks++
			if ticks%startsEvery == 0 {
				s.checkStarts()
			}
			s.listWatermarks()
			ticked = true
		}
		if err := s.respond(ticked); err != nil {
			return err
		}
	}
}

// respond finishes the message that Send has left, and sends the next one if it is due. After a tick without any
// message, that is a heartbeat.
func (s *stream) respond(ticked bool) error {
	s.writing <- struct{}{}
	defer func() { <-s.writing }()
	if rest := s.rest; rest != nil {
		s.rest = nil
		if err := s.send(*rest); err != nil {
			return err
		}
	}
	beat := ticked && !s.spoken
	if ticked {
		s.spoken = false
	}
	m, err := s.compose(beat)
	if err != nil {
		return err
	}
	return s.send(m)
}

// throttled reports whether a partition must wait, because no write depends on its follower and the quota for
// such followers is used up. If count is not nil, the caller passes it the bytes that it sends.
func (s *stream) throttled(p *served) (waits bool, count func(n int)) {
	o := &s.leader.opts
	s.mu.Lock()
	partition := p.partition
	s.mu.Unlock()
	if partition == nil || !partition.Config().LeaderThrottled(p.index, o.NodeID) {
		return false, nil
	}
	if partition.WaitsFor(s.broker) {
		return false, o.Throttle.Use
	}
	return o.Throttle.Charge(0) > 0, func(n int) { o.Throttle.Charge(n) }
}

// listWatermarks queues the partitions whose follower does not know the current high watermark or log start.
func (s *stream) listWatermarks() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.rose {
		p.rose = false
		if p.partition == nil || p.rejection != replicav1.Records_REFUSAL_NONE || p.change != nil {
			continue // the follower will fetch again, which checks the partition
		}
		if offsets, err := p.partition.FollowerOffsets(); err == nil && (p.partition.HighWatermark() != p.watermark || offsets.Start != p.start) {
			p.hasNews = true
			s.listLocked(p)
		}
	}
	clear(s.rose)
	s.rose, s.soon = s.rose[:0], false
}

// checkStarts finds the partitions whose log start has changed since it was last sent.
func (s *stream) checkStarts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.parts {
		if p.partition == nil {
			continue
		}
		if offsets, err := p.partition.FollowerOffsets(); err == nil && offsets.Start != p.start {
			s.roseLocked(p)
		}
	}
}

// compose returns the next message, which is empty unless the follower is ready and there is news for it. With beat,
// it returns a message even without news. The caller holds writing, and must send the message.
func (s *stream) compose(beat bool) (outgoing, error) {
	s.mu.Lock()
	if !s.ready || len(s.due) == 0 && !beat {
		s.mu.Unlock()
		return outgoing{}, nil
	}
	due, maxBytes, maxPartitionBytes := s.due, s.maxBytes, s.maxPartitionBytes
	s.due, s.ready, s.woken = nil, false, false
	s.mu.Unlock()
	m := &replicav1.Records{ChecksPurges: true, Partitions: make([]*replicav1.Records_Partition, 0, len(due))}
	slices := make([]storage.Slice, 0, len(due))
	var left []*served
	total, misses := 0, 0
	for i, p := range due {
		if total >= maxBytes || misses == maxMisses {
			left = append(left, due[i:]...)
			break
		}
		waits, count := s.throttled(p)
		if waits {
			s.later(p)
			continue
		}
		a, records, more := p.next(min(maxPartitionBytes, maxBytes-total), total == 0)
		if more {
			left = append(left, p)
			if maxBytes-total < maxPartitionBytes {
				misses++
			}
		}
		if a == nil {
			continue
		}
		m.Partitions = append(m.Partitions, a)
		total += len(a.GetPrefix().GetProducers())
		if records.Len > 0 {
			slices = appendUnstaged(slices, records, a.GetTickets())
			total += records.Len
			if count != nil {
				count(records.Len)
			}
		}
	}
	nothing := len(m.Partitions) == 0 && !beat
	s.mu.Lock()
	s.due = append(left, s.due...) // they go first next time, so that no partition starves
	s.ready, s.woken = nothing, s.woken || len(left) > 0 || total >= bulkBytes
	again := nothing && len(s.due) > 0
	s.mu.Unlock()
	if again {
		s.Wake()
	}
	if nothing {
		return outgoing{}, nil
	}
	// A beat does not replace the next one: the replies show that the link works, and rarer ones would leave a
	// busy follower little time before it counts as silent.
	s.spoken = !beat
	if total > 0 {
		s.busy.Store(total > busyBytes)
	}
	s.count(m, total)
	return s.encode(m, slices)
}

// count records a message with total bytes of records.
func (s *stream) count(m *replicav1.Records, total int) {
	if total == 0 {
		return
	}
	staged := 0
	for _, a := range m.GetPartitions() {
		for _, t := range a.GetTickets() {
			staged += record.Batch(t.GetHeader()).Length() - record.HeaderSize
		}
	}
	s.leader.sent.Add(float64(total))
	s.leader.opts.Relay.Sent(s.broker, total-staged, staged)
}

// later schedules another check of a throttled partition. It counts as listed until then, so that nothing else
// queues it.
func (s *stream) later(p *served) {
	pause := min(s.leader.opts.Throttle.Charge(0), throttleCheck)
	s.mu.Lock()
	defer s.mu.Unlock()
	p.rest = time.AfterFunc(pause, func() {
		s.mu.Lock()
		p.rest, s.due = nil, append(s.due, p)
		s.mu.Unlock()
		s.Wake()
	})
}

// next returns the partition's entry for a response, or nil if it has no news. more reports that its next batch
// does not fit in this message.
func (p *served) next(maxBytes int, minOne bool) (a *replicav1.Records_Partition, records storage.Slice, more bool) {
	s := p.stream
	s.mu.Lock()
	p.listed = false
	partition, epoch, end, rejected, change, hasNews, forgotten := p.partition, p.epoch, p.end, p.rejection, p.change, p.hasNews, p.forgotten
	p.hasNews = false
	s.mu.Unlock()
	a = &replicav1.Records_Partition{Number: p.number, Asked: end, LeaderEpoch: epoch, Refusal: rejected}
	switch {
	case forgotten, !hasNews && (rejected != replicav1.Records_REFUSAL_NONE || change != nil): // already reported: the follower is about to fetch again
		return nil, storage.Slice{}, false
	case rejected != replicav1.Records_REFUSAL_NONE:
		return a, storage.Slice{}, false
	case change != nil:
		a.Start, a.End, a.OutOfRange = change.Start, change.End, change.OutOfRange
		a.Diverges, a.Epoch, a.EpochEnd = change.Diverges, change.Epoch, change.EpochEnd
		if change.Prefix != nil {
			prefix, err := partition.Prefix(epoch, change.Prefix.End)
			a.Prefix, a.Refusal = prefixMessage(prefix), rejection(err)
		}
		return a, storage.Slice{}, false
	}
	offsets, err := partition.FollowerOffsets()
	if err == nil {
		a.Start, a.End, a.Watermark = offsets.Start, offsets.End, partition.HighWatermark()
		records, err = partition.ReadFollower(s.broker, epoch, end, maxBytes, minOne)
	}
	var purged int64
	if err == nil {
		purged, err = partition.PurgeOffset() // after the read, so that it covers the records
	}
	if err != nil {
		records.Release()
		a.Refusal = rejection(err)
		return a, storage.Slice{}, false
	}
	if records.Len == 0 && end < a.End && !minOne {
		s.mu.Lock()
		defer s.mu.Unlock()
		more = !p.listed // an append may have listed it again
		p.listed, p.hasNews = true, p.hasNews || hasNews
		return nil, records, more
	}
	if records.Len > 0 {
		a.Tickets = s.leader.opts.Relay.Tickets(partition, s.broker, records)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if records.Len == 0 && !hasNews && a.Start == p.start {
		return nil, records, false
	}
	a.Bytes, a.Position, a.Sparse = uint32(records.Len), records.Off, partition.Sparse()
	if purged > end {
		a.PurgeOffset = purged
	}
	a.CompactedTo = partition.CompactedToFor(end)
	p.watermark, p.start = a.Watermark, a.Start
	return a, records, false
}
