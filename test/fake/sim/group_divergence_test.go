package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestAGroupBeyondALostTailIsReported(t *testing.T) {
	testcluster.SkipShort(t)
	withJobQueue(t, 3, func(q *jobQueue) {
		commit := func(group string, offset int64, epoch int32) {
			var offsets kadm.Offsets
			offsets.AddOffset(jobs, 0, offset, epoch)
			q.await("<nil>", func() (any, error) { return kadm.NewClient(q.k).CommitAllOffsets(q.ctx, group, offsets), nil })
		}
		awaitCondition := func(group, want string) {
			q.t.Helper()
			q.await(want, func() (any, error) { return q.condition(group) })
		}
		q.move(1, 2)
		q.must(q.set(kmsg.ConfigResourceTypeTopic, jobs, "unclean.leader.election.enable", "true"))
		q.produceN(10)
		q.c.Nodes[1].Kill()
		q.produceN(20)
		epoch := q.topic().Partitions[0].LeaderEpoch
		commit("ahead", 30, epoch)
		commit("behind", 10, epoch)
		commit("without-epoch", 30, -1)
		awaitCondition("ahead", "lag 0")

		q.c.Nodes[0].Kill()
		q.c.Nodes[1].Start()
		q.produceN(5)
		awaitCondition("ahead", "past-end from 10")
		q.produceN(20)
		awaitCondition("ahead", "diverged from 10")
		awaitCondition("behind", "lag 25")
		awaitCondition("without-epoch", "lag 5")

		commit("later", 35, q.topic().Partitions[0].LeaderEpoch)
		c := groups.Client{Kafka: q.k, Admin: kadm.NewClient(q.k)}
		q.await("[ahead]", func() (any, error) { return c.ListDiverged(q.ctx) })

		q.c.Nodes[1].Kill()
		ctx, cancel := context.WithTimeout(q.ctx, time.Second)
		defer cancel()
		if diverged, err := c.ListDiverged(ctx); err == nil {
			q.t.Errorf("without the leader, ListDiverged returned %q and no error", diverged)
		}
	})
}

// condition describes the position of a consumer group in the queue's partition.
func (q *jobQueue) condition(group string) (string, error) {
	k := q.c.Client(clientHost)
	defer k.Close()
	c := groups.Client{Kafka: k, Admin: kadm.NewClient(k), AllowPartial: func(err error, _ string) error { return err }}
	list, err := c.Describe(q.ctx, group)
	if err == nil {
		err = c.AddLag(q.ctx, list)
	}
	if err != nil {
		return "", err
	}
	d := &list[0]
	c.AddDivergence(q.ctx, d)
	switch {
	case len(d.Partitions) != 1:
		return "no partition", d.Err
	case d.Partitions[0].DivergedAt != nil:
		return fmt.Sprintf("%s from %d", d.Partitions[0].Condition, *d.Partitions[0].DivergedAt), nil
	}
	return fmt.Sprint("lag ", d.Lag), nil
}
