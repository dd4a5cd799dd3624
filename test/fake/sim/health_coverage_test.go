package sim

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestStatusCoversTopicsThatTheUserCannotDescribe(t *testing.T) {
	testcluster.SkipShort(t)
	testcluster.Run(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{
			Nodes: 3, Rand: rand.New(rand.NewPCG(1, 1)),
			Properties: map[string]string{
				"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
			},
		})
		defer c.Close()
		c.Start()
		awaitAll(t, c, "formation")
		ctx, cancel := withTimeout(3 * time.Minute)
		defer cancel()
		q := &jobQueue{t, ctx, c, c.Client(clientHost)}
		defer q.k.Close()
		admin := kadm.NewClient(q.k)
		q.create("single", []int32{3})
		q.create("replicated", []int32{1, 2, 3})
		_, err := admin.CreateACLs(ctx, kadm.NewACLs().Allow("User:other").AllowHosts().Topics("single", "replicated").
			ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
		q.must(err)
		q.await("2", func() (any, error) { return client.HiddenTopics(ctx, q.k) })
		q.awaitHealthy()

		q.must(c.Node(3).Stop())
		q.await("2", func() (any, error) { // one line for the leader, and one for the ISR
			status, err := q.status()
			if err != nil {
				return nil, err
			}
			return strings.Count(strings.Join(status.Problems, "\n"), "in topics on which you lack DESCRIBE"), nil
		})

		var move kadm.AlterPartitionAssignmentsReq
		move.Assign("single", 0, []int32{1})
		_, err = admin.AlterPartitionAssignments(ctx, move)
		q.must(err)
		q.await("1", func() (any, error) {
			placement, err := health.DescribePlacement(ctx, q.k, q.k.SeedBrokers())
			if err != nil {
				return nil, err
			}
			return len(placement.HiddenMoves()), nil
		})
		c.Node(3).Start()
		q.awaitHealthy()
	})
}

func TestARestartedNodeDoesNotHideAnUncleanElection(t *testing.T) {
	testcluster.SkipShort(t)
	withJobQueue(t, 3, func(q *jobQueue) {
		q.move(1, 2)
		q.must(q.set(kmsg.ConfigResourceTypeTopic, jobs, "unclean.leader.election.enable", "true"))
		q.c.Node(2).Kill()
		q.produceN(1)
		q.c.Node(1).Kill()
		q.c.Node(2).Start()
		q.produceN(1)
		q.c.Node(1).Start()
		q.awaitHealthy()
		q.must(q.c.Node(1).Stop())
		q.c.Node(1).Start()
		q.awaitHealthy()
		q.await("1", func() (any, error) {
			status, err := health.CheckOver(q.ctx, q.c.Net.Host(clientHost), q.k, []*kgo.Broker{q.k.Broker(1)}, time.Second)
			if err != nil {
				return nil, err
			}
			return len(status.Unclean), nil
		})
	})
}
