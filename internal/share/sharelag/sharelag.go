// Package sharelag computes the lag of share groups (KIP-1226): the offsets from a share partition's start offset to the
// high watermark, without those whose delivery is complete. It queries the coordinators of the share state, and then the
// leaders of the partitions.
package sharelag

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replication/peeroffsets"
)

// ErrNoLeader reports that the high watermark of a partition is unknown.
var ErrNoLeader = errors.New("the partition's leader did not report its high watermark")

// maxCalls bounds the concurrent requests for summaries of one Read.
const maxCalls = 256

// Reader reads the progress of share partitions. All fields are required.
type Reader struct {
	Summary func(context.Context, sharestate.Key) (sharestate.Summary, error)
	// HighWatermark returns -1 unless this broker leads the partition.
	HighWatermark func(topic metadata.ID, partition int32) int64
	Peers         *peeroffsets.Client
}

// Progress is the position of a share group in a partition. StartOffset and Lag are -1 if they are unknown, or if the
// group has not started to read the partition.
type Progress struct {
	StartOffset, Lag int64
	LeaderEpoch      int32
	Err              error
}

// Read returns the progress for each key. ctx bounds the wait for the coordinators; the leaders then have half a second.
func (r *Reader) Read(ctx context.Context, img *metadata.Image, keys []sharestate.Key) []Progress {
	list, completed := make([]Progress, len(keys)), make([]int32, len(keys))
	var calls errgroup.Group
	calls.SetLimit(maxCalls)
	for i, key := range keys {
		list[i] = Progress{StartOffset: -1, Lag: -1}
		if t := img.TopicByID(key.Topic); t == nil || key.Partition < 0 || int(key.Partition) >= len(t.Partitions) {
			continue
		}
		calls.Go(func() error {
			s, err := r.Summary(ctx, key)
			if list[i].Err = err; err == nil {
				list[i].StartOffset, list[i].LeaderEpoch, completed[i] = s.StartOffset, max(s.LeaderEpoch, 0), s.Completed
			}
			return nil
		})
	}
	_ = calls.Wait() // each error is in the list

	started, wanted := map[int]peeroffsets.Partition{}, map[peeroffsets.Partition]struct{}{}
	for i, key := range keys {
		if list[i].StartOffset >= 0 {
			started[i] = peeroffsets.Partition{Topic: img.TopicByID(key.Topic).Name, Index: key.Partition}
			wanted[started[i]] = struct{}{}
		}
	}
	// One coordinator that has used up the time must not hide the lag of all other partitions.
	remote, _ := r.Peers.HighWatermarks(context.WithoutCancel(ctx), img, wanted)
	for i, partition := range started {
		end, ok := remote[partition]
		if !ok {
			end = r.HighWatermark(keys[i].Topic, keys[i].Partition)
		}
		if end < 0 {
			list[i].Err = ErrNoLeader
		} else {
			list[i].Lag = max(end-list[i].StartOffset-int64(completed[i]), 0)
		}
	}
	return list
}
