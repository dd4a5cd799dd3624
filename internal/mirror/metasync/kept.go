package metasync

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// readKept returns where the source's logs stop having the mirrored records, if that is below their cutover points. A
// disaster may have cost it the ends of its logs, and later writes then reuse those offsets.
func (p *pass) readKept(ctx context.Context, topics []*metadata.Topic, ends map[string]*sourceEnds) (map[string]map[int32]int64, error) {
	var req kadm.OffsetForLeaderEpochRequest
	for _, t := range topics {
		e := ends[t.Name]
		if e.err != nil || mirror.FailedBack(t, e.Ends) {
			continue
		}
		for i, end := range e.Ends[:min(len(e.Ends), len(t.Partitions))] {
			point := t.Partitions[i].Mirror().GetPoint()
			if point != nil && !e.unread[int32(i)] && point.GetLeaderEpoch() >= 0 && point.GetLeaderEpoch() < end.GetLeaderEpoch() {
				req.Add(t.Name, int32(i), point.GetLeaderEpoch())
			}
		}
	}
	kept := map[string]map[int32]int64{}
	for _, t := range topics {
		kept[t.Name] = map[int32]int64{}
	}
	if len(req) == 0 {
		return kept, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	epochEnds, err := kadm.NewClient(p.client.Client).OffsetForLeaderEpoch(ctx, req)
	for _, t := range topics {
		for i := range req[t.Name] {
			e, found := epochEnds[t.Name][i]
			err = cmp.Or(err, e.Err)
			if !found || e.Err != nil || e.EndOffset < 0 {
				continue
			}
			shared, localErr := p.sharedEnd(ctx, t, e)
			err = cmp.Or(err, localErr)
			if shared < t.Partitions[i].Mirror().GetPoint().GetOffset() {
				kept[t.Name][i] = shared
			}
		}
	}
	return kept, err
}

// sharedEnd limits the end of a leader epoch at the source to its end here. If the source lacks the epoch of the cutover point,
// an earlier leader has returned, and it may have records that its successor had replaced. After an error, it returns the source's end.
func (p *pass) sharedEnd(ctx context.Context, t *metadata.Topic, e kadm.OffsetForLeaderEpoch) (int64, error) {
	local := t.Partitions[e.Partition]
	if e.LeaderEpoch < 0 || e.LeaderEpoch >= local.Mirror().GetPoint().GetLeaderEpoch() {
		return e.EndOffset, nil
	}
	if local.Leader == metadata.NoLeader {
		return e.EndOffset, kerr.LeaderNotAvailable
	}
	resp, err := p.o.Nodes.EpochEnds(ctx, local.Leader, &mirrorv1.EpochEndsRequest{
		Partitions: []*mirrorv1.EpochEndsRequest_Partition{{TopicId: t.ID[:], Index: e.Partition, LeaderEpoch: e.LeaderEpoch}},
	})
	ends := resp.GetOffsets()
	if len(ends) == 0 || ends[0] < 0 {
		return e.EndOffset, err
	}
	return min(e.EndOffset, ends[0]), nil
}

// lowestEnds returns the lowest known ends of the source's logs that end below their cutover points, or have done so.
func (l lateWrites) lowestEnds(t *metadata.Topic, e *sourceEnds) map[int]int64 {
	lowest := map[int]int64{}
	for i, end := range e.Ends[:min(len(e.Ends), len(t.Partitions))] {
		offset, wasShort := l.lowest[i]
		if !wasShort {
			offset = t.Partitions[i].Mirror().GetPoint().GetOffset()
		}
		if !e.unread[int32(i)] && end.GetOffset() < offset {
			offset, wasShort = end.GetOffset(), true
		}
		if wasShort {
			lowest[i] = offset
		}
	}
	return lowest
}

// addReverted lowers kept for the source's logs that end below their cutover points, or have done so. A disk from a snapshot uses
// its leader epochs again. The records above the lowest end are new, and only their timestamps reveal earlier ones that were
// written after the copy was last complete. Other logs are not searched, because a producer's clock may be ahead.
func (p *pass) addReverted(ctx context.Context, topics []*metadata.Topic, listed map[string]*sourceTopic,
	ends map[string]*sourceEnds, kept map[string]map[int32]int64,
) (err error) {
	timestamps := map[string]map[int]int64{}
	lower := func(t *metadata.Topic, i int, offset int64) {
		earlier, shortened := kept[t.Name][int32(i)]
		if offset >= 0 && offset < t.Partitions[i].Mirror().GetPoint().GetOffset() && (!shortened || offset < earlier) {
			kept[t.Name][int32(i)] = offset
		}
	}
	var short []*metadata.Topic
	for _, t := range topics {
		e := ends[t.Name]
		if e.err != nil || mirror.FailedBack(t, e.Ends) {
			continue
		}
		after := map[int]int64{}
		for i, lowest := range p.lateWrites[t.ID].lowestEnds(t, e) {
			if e.unread[int32(i)] {
				continue
			}
			after[i] = cmp.Or(t.Partitions[i].Mirror().GetProgress().GetSyncedMs(), t.Mirror.GetSinceMs()) + 1
			// A log that returns to the point in one step is probably the original one, as after a start from the wrong disk.
			end := e.Ends[i].GetOffset()
			if lowest < end && (end != t.Partitions[i].Mirror().GetPoint().GetOffset() || p.lateWrites[t.ID].shortened) {
				lower(t, i, lowest)
			}
		}
		if len(after) > 0 {
			short, timestamps[t.Name] = append(short, t), after
		}
	}
	timestamp := func(t *metadata.Topic, i int) int64 { return cmp.Or(timestamps[t.Name][i], timestampLatest) }
	results := p.readOffsetsAt(ctx, short, listed, timestamp)
	for _, t := range short {
		found := results[t.Name]
		if found.err != nil {
			err = found.err
			continue
		}
		for i := range timestamps[t.Name] {
			lower(t, i, found.Ends[i].GetOffset())
		}
	}
	return err
}
