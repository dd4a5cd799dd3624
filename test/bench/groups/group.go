package groups

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// startSpread is the time within which all members start.
const startSpread = 2 * time.Second

// group is a consumer group whose members only send heartbeats, each on its own connection.
type group struct {
	broker *rig.Broker
	name   string

	mu     sync.Mutex
	states [members]state
}

type state struct {
	epoch int32
	owned int
}

var errStable = errors.New("the group is stable")

// form returns the time from the first join until every member owns its share. The members then disconnect without
// leaving.
func (g *group) form(ctx context.Context) (time.Duration, error) {
	ctx, finish := context.WithCancelCause(ctx)
	defer finish(nil)
	var running sync.WaitGroup
	defer running.Wait()
	began := time.Now()
	for i := range members {
		running.Go(func() { finish(g.member(ctx, i)) })
	}
	<-ctx.Done()
	if err := context.Cause(ctx); !errors.Is(err, errStable) {
		return 0, err
	}
	return time.Since(began), nil
}

func (g *group) heartbeat(i int, epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = g.name, fmt.Sprintf("member-%015d", i), epoch
	return req
}

// member sends heartbeats at the broker's interval, and confirms a new assignment immediately, as clients do.
func (g *group) member(ctx context.Context, i int) error {
	k, err := g.broker.Client()
	if err != nil {
		return err
	}
	defer k.Close()
	owned := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	req := g.heartbeat(i, 0)
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = 300_000, []string{topic}, owned
	for wait := startSpread * time.Duration(i) / members; rig.Sleep(ctx, wait) == nil; {
		resp, err := req.RequestWith(ctx, k)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if kerr.IsRetriable(err) {
			wait = time.Second
			continue
		} else if err != nil {
			return err
		}
		req, wait = g.heartbeat(i, resp.MemberEpoch), time.Duration(resp.HeartbeatIntervalMillis)*time.Millisecond
		if resp.Assignment != nil {
			assigned := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			for _, t := range resp.Assignment.Topics {
				slices.Sort(t.Partitions)
				assigned = append(assigned, kmsg.ConsumerGroupHeartbeatRequestTopic(t))
			}
			if !reflect.DeepEqual(owned, assigned) {
				owned, req.Topics, wait = assigned, assigned, 0
			}
		}
		s := state{epoch: resp.MemberEpoch}
		for _, t := range owned {
			s.owned += len(t.Partitions)
		}
		if g.update(i, s) {
			return errStable
		}
	}
	return ctx.Err()
}

// update records a member's state, and reports whether all members own their share in the same epoch.
func (g *group) update(i int, s state) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.states[i] = s
	return s.owned == partitions/members && !slices.ContainsFunc(g.states[:], func(other state) bool { return other != s })
}

// dissolve checks that the broker reports the group as stable too. It then removes the members, whose sessions would
// otherwise expire during a later round.
func (g *group) dissolve(ctx context.Context) error {
	k, err := g.broker.Client()
	if err != nil {
		return err
	}
	defer k.Close()
	described, err := kadm.NewClient(k).DescribeConsumerGroups(ctx, g.name)
	if err != nil {
		return err
	}
	if d := described[g.name]; d.State != "Stable" || len(d.Members) != members {
		return fmt.Errorf("the broker reports the state %q with %d members", d.State, len(d.Members))
	}
	for i := range members {
		if _, err := g.heartbeat(i, -1).RequestWith(ctx, k); err != nil {
			return err
		}
	}
	return nil
}
