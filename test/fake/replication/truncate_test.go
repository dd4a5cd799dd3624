package replication

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
)

func TestATruncationByTimeCoversAPartitionWithUncommittedRecords(t *testing.T) {
	inShop(t, 1, map[string]*string{"min.insync.replicas": new("2")}, func(s *shop) {
		s.place(1, 2)
		s.write(10)
		follower := 3 - s.Image().TopicByName(orders).Partitions[0].Leader
		s.Node(follower).Kill()
		s.await("the leader is alone in the ISR", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 1 })
		before := client.OffsetSpec{Kind: client.AtTime, N: time.Now().UnixMilli()}
		k := s.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		defer k.Close()
		s.Must(k.ProduceSync(s.Ctx, &kgo.Record{Topic: orders}).FirstErr())

		admin := kadm.NewClient(k)
		topics, err := admin.ListTopics(s.Ctx, orders)
		s.Must(err)
		ops := client.Topics{Admin: admin, AllowPartial: func(err error, _ string) error { return err }}
		plan, err := ops.PlanTruncation(s.Ctx, topics, []string{orders}, nil, before)
		s.Must(err)
		if len(plan) != 1 || plan[0].NewStart != 10 {
			s.T.Errorf("the plan is %+v, want a new start at offset 10", plan)
		}
	})
}
