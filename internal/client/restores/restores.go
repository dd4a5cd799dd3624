// Package restores starts the restore of a topic, commits its group offsets, and follows the progress of restores.
package restores

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

const (
	// patience bounds the wait for one node.
	patience  = 2 * time.Second
	pollEvery = 250 * time.Millisecond
	// deletedAfter is how many polls in a row must miss a topic, because a node may not know a new topic yet.
	deletedAfter = 20

	noResponse = "the leader does not respond, so the progress is unknown; check 'chronik-server cluster status'"
)

// Start creates the topic of a restore. It does not wait for the records.
func Start(ctx context.Context, cl *kgo.Client, req *adminv1.RestoreTopicRequest) (*adminv1.RestoreTopicResponse, error) {
	req.TimeoutMs = client.MillisLeft(ctx)
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_RestoreTopic{RestoreTopic: req}})
	return resp.GetRestoreTopic(), err
}

// Describe returns the topics that are being restored or copied, or whose retention is still paused. A partition
// whose leader does not respond has an error instead of its progress.
func Describe(ctx context.Context, cl *kgo.Client) ([]*adminv1.TopicRestore, error) {
	req := &adminv1.Request{Operation: &adminv1.Request_DescribeRestores{DescribeRestores: &adminv1.DescribeRestoresRequest{}}}
	resp, err := client.Call(ctx, cl, req)
	if err != nil {
		return nil, err
	}
	type partition struct {
		topicID string
		index   int32
	}
	topics := resp.GetDescribeRestores().GetTopics()
	led := map[int32]map[partition]**adminv1.PartitionRestore{} // the entries that each leader replaces
	for _, t := range topics {
		for _, list := range [][]*adminv1.PartitionRestore{t.GetPending(), t.GetCopying()} {
			for i, p := range list {
				if led[p.GetLeader()] == nil {
					led[p.GetLeader()] = map[partition]**adminv1.PartitionRestore{}
				}
				led[p.GetLeader()][partition{string(t.GetTopicId()), p.GetPartition()}] = &list[i]
			}
		}
	}
	delete(led, -1)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var requests sync.WaitGroup
	for leader, entries := range led {
		requests.Go(func() {
			resp, err := client.Call(ctx, cl.Broker(int(leader)), req)
			if err != nil {
				for _, entry := range entries {
					(*entry).Error = cmp.Or((*entry).GetError(), noResponse)
				}
			}
			for _, t := range resp.GetDescribeRestores().GetTopics() {
				for _, p := range slices.Concat(t.GetPending(), t.GetCopying()) {
					if entry := entries[partition{string(t.GetTopicId()), p.GetPartition()}]; entry != nil {
						*entry = p
					}
				}
			}
		})
	}
	requests.Wait()
	return topics, nil
}

// Wait returns the last state of a restore when it has finished. Until then, it passes each state to progress, with
// the error that keeps it from being current.
func Wait(ctx context.Context, cl *kgo.Client, t *adminv1.TopicRestore, progress func(*adminv1.TopicRestore, error)) (*adminv1.TopicRestore, error) {
	for missing := 0; t.GetFinishedMs() == 0; {
		if err := clock.Sleep(ctx, pollEvery); err != nil {
			return nil, err
		}
		current, err := poll(ctx, cl, t)
		switch {
		case err == nil:
			t, missing = current, 0
		case client.Denied(err):
			return nil, err
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			if missing, err = missing+1, nil; missing == deletedAfter {
				return nil, fmt.Errorf("topic %s was deleted during its restore", t.GetTopic())
			}
		}
		progress(t, err)
	}
	return t, nil
}

func poll(ctx context.Context, cl *kgo.Client, t *adminv1.TopicRestore) (*adminv1.TopicRestore, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*patience)
	defer cancel()
	topics, err := Describe(ctx, cl)
	if i := slices.IndexFunc(topics, func(other *adminv1.TopicRestore) bool { return bytes.Equal(other.GetTopicId(), t.GetTopicId()) }); i >= 0 {
		return topics[i], nil
	}
	if err != nil {
		return nil, err
	}
	// A finished restore is not listed if retention is not paused. Its partitions then serve clients.
	topic, err := client.DescribeTopic(ctx, cl, t.GetTopic())
	if err == nil && !bytes.Equal(topic.ID[:], t.GetTopicId()) {
		err = kerr.UnknownTopicOrPartition
	}
	if err != nil {
		return nil, err
	}
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, t.GetTopic())
	if err = cmp.Or(err, ends.Error()); err != nil {
		return nil, err
	}
	now := clock.Wall{}.NowMillis()
	t.Pending, t.FinishedMs, t.RetentionResumesMs = nil, now, now
	return t, nil
}
