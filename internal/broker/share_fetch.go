package broker

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/share/fetch"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/wire"
)

// The values of ShareAcquireMode.
const (
	acquireBatchOptimized = 0
	acquireRecordLimit    = 1
)

// ShareFetch (key 78), versions 1 and 2, at the partition leader: a member of a share group acknowledges records and
// acquires more (KIP-932). The response has whole batches, and lists the offsets in them that the member has locked.
//
//   - 2: lock renewal (KIP-1222) and the strict record limit (KIP-1206).
func (b *Broker) shareFetch(c *call, req *kmsg.ShareFetchRequest, r *reply) {
	q, err := b.shareRequest(c, req.GroupID, req.MemberID)
	if err == nil {
		q.Fetch, err = b.shareFetchLimits(c, req)
	}
	if err != nil {
		r.sendShareFetch(fetch.Response{Err: err})
		return
	}
	q.Epoch, q.Renewing = req.ShareSessionEpoch, req.IsRenewAck
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q.Partitions = append(q.Partitions, sharePartitionRequest(t.TopicID, p.Partition, p.AcknowledgementBatches))
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, index := range t.Partitions {
			q.Fetch.Forget = append(q.Fetch.Forget, fetch.PartitionID{Topic: t.TopicID, Index: index})
		}
	}
	// A large request holds reserved memory until it has a response, so it may wait for records only briefly.
	var held int64
	if n := len(q.Partitions) + len(q.Fetch.Forget); n > manyPartitions {
		held, q.Fetch.MaxWait = int64(n)*responseBytes, min(q.Fetch.MaxWait, manyWait)
		b.opts.Memory.Force(held)
	}
	if c.session.overdrawn {
		q.Fetch.MaxWait = 0
	}
	b.opts.Shares.Serve(c.session.shareConn(), q, func(result fetch.Response) {
		r.sendShareFetch(result)
		b.opts.Memory.Give(held)
	})
}

func (b *Broker) shareFetchLimits(c *call, req *kmsg.ShareFetchRequest) (*fetch.Fetch, error) {
	if req.IsRenewAck && (req.MaxBytes != 0 || req.MinBytes != 0 || req.MaxRecords != 0 || req.MaxWaitMillis != 0) {
		return nil, fmt.Errorf("%w: with IsRenewAck, MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0", errInvalidRequest)
	}
	if req.ShareAcquireMode != acquireBatchOptimized && req.ShareAcquireMode != acquireRecordLimit {
		return nil, fmt.Errorf("%w: unknown acquire mode %d", errInvalidRequest, req.ShareAcquireMode)
	}
	f := &fetch.Fetch{
		MaxWait: min(millis(req.MaxWaitMillis), maxFetchWait), MaxBytes: min(int(max(req.MaxBytes, 0)), b.settings.FetchMaxBytes),
		MaxRecords: int(req.MaxRecords), BatchSize: int(req.BatchSize), Strict: req.ShareAcquireMode == acquireRecordLimit,
	}
	if req.MaxBytes <= 0 { // unlike in Fetch, not even the first batch is returned
		f.MaxRecords = 0
	}
	// Apply the quota before records are acquired. Records that were acquired and then withheld from the
	// response would stay locked.
	if c.quota != nil {
		if left, rate, limited := c.quota.Left(quota.Fetch); limited && left < 0 {
			f.MaxRecords, f.MaxWait = 0, 0
		} else if limited {
			f.MaxBytes = int(min(float64(f.MaxBytes), max(left, rate)))
		}
	}
	f.MinBytes = min(int(req.MinBytes), f.MaxBytes)
	return f, nil
}

// sendShareFetch is send for a response whose records are file ranges. It may block on the disk.
func (r *reply) sendShareFetch(result fetch.Response) {
	if result.Err != nil {
		r.send(&kmsg.ShareFetchResponse{ErrorCode: code(result.Err), ErrorMessage: message(result.Err)})
		return
	}
	timing, slot, topics := r.timing(), r.slot, shareTopics(result.Partitions)
	slot.Buf = wire.BeginResponse(slot.Buf, r.row.key, r.version, r.correlationID)
	slot.Buf = wire.AppendShareFetchHead(slot.Buf, r.throttleShareFetch(timing, result), int32(result.LockDuration.Milliseconds()), len(topics))
	var endpoints []wire.Endpoint
	inFiles := 0
	for _, partitions := range topics {
		slot.Buf = wire.AppendShareFetchTopic(slot.Buf, partitions[0].Topic, len(partitions))
		for _, p := range partitions {
			out := wire.ShareFetchResult{Index: p.Index}
			out.Code, out.Message = r.shareError(p.FetchErr)
			out.AckCode, out.AckMessage = r.shareError(p.AckErr)
			out.Leader = r.shareLeader(p.PartitionID, &endpoints, out.Code, out.AckCode)
			slot.Buf = wire.AppendShareFetchPartition(slot.Buf, &out, p.Records.Len)
			inFiles += addShareRecords(slot, p.Records)
			slot.Buf = wire.AppendShareFetchRanges(slot.Buf, len(p.Acquired))
			for _, acquired := range p.Acquired {
				slot.Buf = wire.AppendShareFetchRange(slot.Buf, acquired.First, acquired.Last, acquired.Deliveries)
			}
			slot.Buf = wire.AppendShareFetchPartitionEnd(slot.Buf)
		}
		slot.Buf = wire.AppendShareFetchTopicEnd(slot.Buf)
	}
	slot.Buf = wire.AppendShareFetchEnd(slot.Buf, endpoints)
	wire.EndResponse(slot.Buf, 0, inFiles)
	r.finish(timing, len(slot.Buf)+inFiles).FlushFiles()
}

// shareError counts a partition's error, and returns its code and message.
func (r *reply) shareError(err error) (int16, string) {
	if err == nil {
		return codeNone, ""
	}
	r.broker.metrics.error(r.row.key, code(err))
	return code(err), *message(err)
}

// throttleShareFetch charges the client's quotas, and returns the throttle time in milliseconds.
func (r *reply) throttleShareFetch(timing listener.Timing, result fetch.Response) int32 {
	if r.quota == nil {
		return 0
	}
	bytes := 0
	for _, p := range result.Partitions {
		bytes += p.Records.Len
	}
	kind, wait := quota.Request, chargeTime(r.quota, timing.Local)
	if w := r.quota.Charge(quota.Fetch, float64(bytes)); w > wait {
		kind, wait = quota.Fetch, w
	}
	return r.broker.mute(r.slot.Client(), kind, wait)
}

// addShareRecords hands records to the slot, and returns the bytes that are sent from the file. If the file is
// unreadable, the listener closes the connection, which releases the member's record locks.
func addShareRecords(slot *listener.Slot, records storage.Slice) (inFile int) {
	if records.Len == 0 || records.Len < copyBelow && len(slot.Buf) < copyMost {
		var err error
		if slot.Buf, err = records.ReadBytes(slot.Buf); err == nil {
			records.Release()
			return 0
		}
	}
	slot.AddFile(listener.FileRange{File: records.File, Off: records.Off, N: records.Len, Release: records.Sent})
	return records.Len
}
