// Package sharelag computes the lag of share groups (KIP-1226): the offsets from a share partition's start offset to the
// high watermark, without those whose delivery is complete. It queries the coordinators of the share state, and then the
// leaders of the partitions.
package sharelag

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replication/peeroffsets"
)

// ErrNoLeader reports that the high watermark of a partition is unknown.
var ErrNoLeader = errors.New("the partition's leader did not report its high watermark")

// maxCalls bounds the concurrent requests for summaries of one Read.
const maxCalls = 256

// waitsTimeout bounds the wait of AddWaits for the leaders.
const waitsTimeout = 1500 * time.Millisecond

// Reader reads the progress of share partitions. All fields are required.
type Reader struct {
	Summary func(context.Context, sharestate.Key) (sharestate.Summary, error)
	// Waits queries the leader of a partition, with the state epoch and the start offset of its summary.
	Waits func(ctx context.Context, key sharestate.Key, stateEpoch int32, start int64) (delivery.Waits, error)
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

	// AddWaits sets these. Waits is nil if they are unknown, or if the group has neither a backoff nor a delay.
	Waits        *delivery.Waits
	WaitsUnknown bool

	stateEpoch int32
}

// Read returns the progress for each key. ctx bounds the wait for the coordinators; the leaders then have half a second.
func (r *Reader) Read(ctx context.Context, img *metadata.Image, keys []sharestate.Key) []Progress {
	list, completed := make([]Progress, len(keys)), make([]int64, len(keys))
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
				list[i].stateEpoch = s.StateEpoch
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
			list[i].Lag = max(end-list[i].StartOffset-completed[i], 0)
		}
	}
	return list
}

// AddWaits adds to the result of Read which part of each lag is not due yet.
func (r *Reader) AddWaits(ctx context.Context, img *metadata.Image, keys []sharestate.Key, list []Progress) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), waitsTimeout)
	defer cancel()
	var calls errgroup.Group
	calls.SetLimit(maxCalls)
	for i, key := range keys {
		p, settings := &list[i], img.Config(metadata.ResourceGroup, key.Group)
		if p.Lag < 0 || settings[config.ShareBackoff] == "" && settings[config.ShareDelay] == "" {
			continue
		}
		calls.Go(func() error {
			w, err := r.Waits(ctx, key, p.stateEpoch, p.StartOffset)
			if err != nil {
				p.WaitsUnknown = true
				return nil
			}
			w.Records = min(w.Records, p.Lag) // records may have arrived since the lag was read
			p.Waits = &w
			return nil
		})
	}
	_ = calls.Wait() // no call returns an error
}
