//go:build eos && linux

package eos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const joinGroup = "join"

// TestStreamsGroup moves an application with a repartition, a join and standbys from the classic protocol to
// the streams protocol and back. In between, it kills the group's coordinator and one of two instances.
func TestStreamsGroup(t *testing.T) {
	t.Parallel()
	r := newJoinRun(t, "classic")
	r.switchProtocol("streams")
	second := newProcess(t)
	r.launch(second, joinCommand(r, "streams", 2))
	before := r.awaitStreamsGroup(2)
	r.await("the instances know each other's endpoints", func(context.Context) error {
		return errors.Join(printed(r.process, "active=localhost standbys=1"), printed(second, "active=localhost standbys=1"))
	})
	r.catchUp()

	coordinator := r.admin.FindGroupCoordinators(t.Context(), joinGroup)[joinGroup]
	if coordinator.Err != nil {
		t.Fatal(coordinator.Err)
	}
	r.outage("the group coordinator", r.cluster.Nodes[coordinator.NodeID-1])
	r.logf("group epoch %d before the outage and %d after it", before, r.awaitStreamsGroup(2))

	r.logf("killing the first instance")
	r.process.Kill9()
	r.process = second
	r.applicationKills++
	r.awaitStreamsGroup(1)
	r.catchUp()

	r.switchProtocol("classic")
	r.verify()
}

// TestStreamsGroupStarts runs a new application, whose internal topics the broker must create.
func TestStreamsGroupStarts(t *testing.T) {
	t.Parallel()
	r := newJoinRun(t, "streams")
	r.awaitStreamsGroup(1)
	r.verify()
}

func newJoinRun(t *testing.T, protocol string) *run {
	r := newRun(t, application{"streams", func(r *run) job {
		createTopic(t, r.cluster, "weights")
		client := newClient(t, r.cluster, kgo.DefaultProduceTopic("weights"))
		for digit := range 10 {
			if err := client.ProduceSync(t.Context(), kgo.KeyStringRecord(strconv.Itoa(digit), "1")).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		return job{write: toTopic(t, r.cluster), output: "output", command: fixed(joinCommand(r, protocol, 1)...), check: checkCounts}
	}},
		"-o", "group.streams.num.standby.replicas=1", "-o", "group.streams.initial.rebalance.delay.ms=0",
		"-o", "group.streams.min.heartbeat.interval.ms=500", "-o", "group.streams.heartbeat.interval.ms=500",
		"-o", "group.streams.min.session.timeout.ms=10000", "-o", "group.streams.session.timeout.ms=10000")
	r.catchUp()
	return r
}

func joinCommand(r *run, protocol string, instance int) []string {
	args := []string{
		"StreamsJoin", "bootstrap.servers=" + r.bootstrap(), "application.id=" + joinGroup, "group.protocol=" + protocol,
		"state.dir=" + filepath.Join(r.dir, fmt.Sprint("state", instance)), fmt.Sprint("application.server=localhost:", instance),
	}
	if protocol == "classic" {
		args = append(args, "session.timeout.ms=6000", "heartbeat.interval.ms=500")
	}
	return args
}

// switchProtocol stops the only instance and restarts it with another protocol. If the group lost its offsets,
// the application would process its input again.
func (r *run) switchProtocol(protocol string) {
	r.logf("switching to group.protocol=%s", protocol)
	r.process.Signal(syscall.SIGTERM)
	_ = r.process.Wait()
	stopped := r.process
	r.process = nil
	r.await("the group is empty", func(ctx context.Context) error {
		groups, err := r.admin.ListGroups(ctx)
		if state := groups[joinGroup].State; state != "Empty" {
			return cmp.Or(err, fmt.Errorf("its state is %q", state))
		}
		return nil
	})
	r.process = stopped
	r.launch(r.process, joinCommand(r, protocol, 1))
	r.catchUp()
}

// awaitStreamsGroup waits for a stable group with all its standbys and its topology description, and returns
// the group epoch.
func (r *run) awaitStreamsGroup(members int) (epoch int32) {
	client := newClient(r.t, r.cluster)
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{joinGroup}, IncludeTopologyDescription: true}
	r.await("the streams group is stable", func(ctx context.Context) error {
		coordinator, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: req.Groups}).RequestWith(ctx, client)
		if err != nil {
			return err
		}
		resp, err := req.RequestWith(ctx, client.Broker(int(coordinator.Coordinators[0].NodeID)))
		if err != nil {
			return err
		}
		g, standbys := resp.Groups[0], 0
		for _, m := range g.Members {
			for _, tasks := range m.Assignment.StandbyTasks {
				standbys += len(tasks.Partitions)
			}
		}
		if g.State != "Stable" || len(g.Members) != members || standbys != (members-1)*partitions || g.TopologyDescription == nil {
			return cmp.Or(kerr.ErrorForCode(g.ErrorCode), fmt.Errorf("it is %+v", g))
		}
		epoch = g.Epoch
		return nil
	})
	return epoch
}

// printed returns an error unless the process has written text to its log.
func printed(p *proctest.Process, text string) error {
	if !strings.Contains(p.Log(), text) {
		return fmt.Errorf("the log lacks %q", text)
	}
	return nil
}
