package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Each of two brokers always has a change of an in-sync set under way, so that no entry is free of those. A client's command that is too large to
// share one is decided all the same.
func TestALargeCommandAmongUrgentOnes(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		topic, err := topicID(leader.c.Submit(t.Context(), replicatedTopic("t")))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		var brokers sync.WaitGroup
		defer brokers.Wait()
		defer cancel()
		for index := range int32(2) {
			brokers.Go(func() {
				for ctx.Err() == nil {
					if err := leader.alterISR(ctx, topic, index); err != nil && ctx.Err() == nil {
						t.Error(err)
						return
					}
				}
			})
			time.Sleep(usualTrip / 2) // one waits while the other is stored
		}
		large := &clusterv1.CreateTopics{}
		for k := range 600 {
			large.Topics = append(large.Topics, &clusterv1.CreateTopics_Topic{Name: fmt.Sprint(k, strings.Repeat("x", 240)), NumPartitions: 1, ReplicationFactor: 1})
		}
		before := leader.c.ctl.Image().Index()
		a, err := leader.c.ctl.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: large}})
		if err != nil || a.GetCode() != 0 {
			t.Fatalf("%v, %v", a, err)
		}
		if entries := a.GetIndex() - before; entries > 4 {
			t.Errorf("decided for the entry after %d others", entries-1)
		}
		const clientBytes = 128 << 10 // that commands of clients may share in one entry
		var entry raft.Log
		if err := leader.c.member.stores.Log.GetLog(a.GetIndex(), &entry); err != nil || len(entry.Data) <= clientBytes {
			t.Errorf("an entry of %d bytes, %v: the test shows nothing", len(entry.Data), err)
		}
	})
}

// alterISR has the leader of a partition remove a replica from the in-sync set, or take it in again.
func (n *node) alterISR(ctx context.Context, topic metadata.ID, index int32) error {
	img := n.c.ctl.Image()
	p := img.Partition(topic, index)
	change := &clusterv1.AlterPartition_Partition{TopicId: topic[:], Index: index, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
	for _, id := range p.Replicas {
		if len(p.ISR) < len(p.Replicas) || id != p.Replicas[2] {
			change.Isr = append(change.Isr, &clusterv1.AlterPartition_Member{BrokerId: id, BrokerEpoch: img.Broker(id).Epoch})
		}
	}
	a, err := n.c.ctl.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AlterPartition{AlterPartition: &clusterv1.AlterPartition{
		BrokerId: p.Leader, BrokerEpoch: img.Broker(p.Leader).Epoch, Partitions: []*clusterv1.AlterPartition_Partition{change},
	}}})
	if err != nil {
		return err
	}
	if code := a.GetAlterPartition().GetPartitions()[0].GetCode(); a.GetCode() != 0 || code != 0 {
		return fmt.Errorf("refused: %v", a)
	}
	return nil
}
