package copier

import (
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestAPauseStopsAllFetches(t *testing.T) {
	for name, topics := range map[string][]string{"of the mirror": nil, "of the topic": {topicName}} {
		t.Run(name, func(t *testing.T) {
			mirroring(t, func(t *testing.T, b *broker) {
				b.change(pause, topics...)
				b.source.takeFetches()
				b.source.produce(0, 1)
				pass(5 * time.Second)
				if fetches := b.source.takeFetches(); len(fetches) > 0 {
					t.Errorf("the source gets %d fetches during the pause", len(fetches))
				}

				b.change(resume, topics...)
				b.wantComplete(0)
			})
		})
	}
}

func TestCopyingContinuesDuringAPromotion(t *testing.T) {
	mirroring(t, func(_ *testing.T, b *broker) {
		b.change(promote)
		b.source.produce(0, 1)
		pass(time.Second)
		b.wantComplete(0)
	})
}

func TestOnlyTheLeaderFetches(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.elect(2, 1, 2)
		b.source.takeFetches()
		b.source.produce(0, 1)
		pass(2 * time.Second)
		for _, f := range b.source.takeFetches() {
			if asked := f.Topics[0].Partitions; len(asked) != 1 || asked[0].Partition != 1 {
				t.Fatalf("the follower of partition 0 fetches %+v", asked)
			}
		}
		if s := b.status(0); s != nil {
			t.Errorf("the follower reports %v", s)
		}

		b.elect(1, 1)
		b.wantComplete(0)
	})
}

func TestANewLeaderComparesTheLogsFirst(t *testing.T) {
	mirroring(t, func(_ *testing.T, b *broker) {
		b.elect(2, 1, 2)
		b.source.change(replaceTail)
		b.elect(1, 1)
		b.wantError("truncated or replaced")
		b.wantEnd(6)
	})
}

func TestOnlyALastingFailureIsLogged(t *testing.T) {
	mirroring(t, func(_ *testing.T, b *broker) {
		b.source.change(func(s *sourceState) { s.topicErr = kerr.LeaderNotAvailable.Code })
		pass(9 * time.Second)
		b.wantLogged("cannot mirror partitions", 0)
		pass(20 * time.Second)
		b.wantLogged("cannot mirror partitions", 1)
	})
}

func TestOnlyACopyingReplicaReportsTheReserve(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.elect(2, 2)
		pass(time.Second)
		r, err := b.replicas.ByID(topicID, 0)
		b.must(err)
		r.LocalLog().Directory().LimitCopies(0, 1<<20, syscall.ENOSPC)
		if problems := b.manager.Problems(); len(problems) != 1 {
			t.Errorf("the problems of a copying replica are %v", problems)
		}
		b.change(failover)
		if problems := b.manager.Problems(); b.state().Access() != metadata.AccessSealing || len(problems) > 0 {
			t.Errorf("with access %v, the problems are %v", b.state().Access(), problems)
		}
	})
}
