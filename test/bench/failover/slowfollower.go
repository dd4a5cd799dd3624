package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	slowTopic      = "slow"
	slowPartitions = 4
	slowFor        = time.Minute      // after the follower has left
	settled        = 15 * time.Second // how long p99s are measured
)

// slowness makes a follower too slow for what is written.
type slowness struct {
	name  string
	begin func(c *cluster, n *proctest.Node) (undo func() error, err error)
}

var slownesses = []slowness{
	{"16 Mbit/s link", func(c *cluster, n *proctest.Node) (func() error, error) { return c.Net.Slow(c.Host(n), 16_000) }},
	{"Disk stalls of 1.5 s", stutter},
}

// stutter freezes the disk of a node for most of the time.
func stutter(c *cluster, n *proctest.Node) (undo func() error, err error) {
	d, ctx := c.Disk(n), context.Background()
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		var err error
		for err == nil && ctx.Err() == nil {
			err = d.Freeze()
			_ = rig.Sleep(ctx, 1500*time.Millisecond)
			err = errors.Join(err, d.Thaw())
			_ = rig.Sleep(ctx, 100*time.Millisecond)
		}
		ended <- err
	}()
	return func() error { stop(); return <-ended }, nil
}

// slowFollowers measures what producers notice of a follower that is too slow, and how often it leaves the in-sync sets.
func slowFollowers(ctx context.Context, bin, logs string, report *rig.Report) error {
	const relativeP99 = "Produce p99 relative to two replicas"
	columns := []string{"Slow follower", "Leaves the ISR after", "Times it leaves", relativeP99, "Rejoins after"}
	for _, s := range slownesses {
		r, err := s.measure(ctx, bin, logs)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		p99 := rig.Ratio{Of: []float64{r.p99.Seconds() * 1000}, To: []float64{r.two.Seconds() * 1000}, Unit: "ms"}
		report.Row(columns, s.name, seconds(r.after), strconv.Itoa(r.left), p99.String(), seconds(r.back))
		report.Verify(r.left == 1, "%s: the follower left the ISR %d times, want once", s.name, r.left)
		report.Compare(s.name+": "+relativeP99, p99, report.Recorded(relativeP99, s.name))
	}
	return nil
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

// slowResult is what one slow follower has caused.
type slowResult struct {
	left     int           // how often it has left an in-sync set, at most
	after    time.Duration // when it had left all
	p99, two time.Duration // of producers, without the follower in sync, and with two replicas that are well
	back     time.Duration
}

func (s *slowness) measure(ctx context.Context, bin, logs string) (r slowResult, err error) {
	c, err := newCluster(ctx, bin, logs, false)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	leader, err := c.Leader(ctx)
	if err != nil {
		return r, err
	}
	follower := c.Nodes[0]
	if follower == leader {
		follower = c.Nodes[1]
	}
	if err := c.createFollowed(ctx, follower); err != nil {
		return r, err
	}
	p, err := startProducer(c.Bootstrap(), slowTopic)
	if err != nil {
		return r, err
	}
	defer p.stop()
	follower.Signal(syscall.SIGTERM)
	if err := rig.Sleep(ctx, 5*time.Second); err != nil {
		return r, err
	}
	if r.two, err = p.p99(ctx, settled); err != nil {
		return r, err
	}
	if err := c.restart(ctx, follower); err != nil {
		return r, err
	}
	if _, err := rig.InSync(ctx, c.admin, slowTopic, slowPartitions, 3); err != nil {
		return r, err
	}
	undo, err := s.begin(c, follower)
	if err != nil {
		return r, err
	}
	began := time.Now()
	watching, stop := context.WithCancel(ctx)
	defer stop()
	w := watchISRs(watching, c.client.Broker(leader.ID), int32(follower.ID))
	select {
	case <-w.without:
		r.after = time.Since(began)
	case <-time.After(slowFor):
		return r, errors.Join(fmt.Errorf("the follower is in sync after %v", slowFor), undo())
	}
	if err := p.drained(ctx); err != nil { // what has waited for the follower says nothing of the time after
		return r, errors.Join(err, undo())
	}
	if r.p99, err = p.p99(ctx, settled); err != nil {
		return r, errors.Join(err, undo())
	}
	if err := errors.Join(rig.Sleep(ctx, slowFor-time.Since(began)), undo()); err != nil {
		return r, err
	}
	well := time.Now()
	if _, err := rig.InSync(ctx, c.admin, slowTopic, slowPartitions, 3); err != nil {
		return r, err
	}
	r.back = time.Since(well)
	if err := rig.Sleep(ctx, 10*time.Second); err != nil { // it stays
		return r, err
	}
	stop()
	r.left = w.end()
	return r, nil
}

// isrWatch counts how often a broker leaves in-sync sets.
type isrWatch struct {
	without chan struct{} // closed when it is in none
	left    chan int
}

func (w *isrWatch) end() int { return <-w.left }

// watchISRs asks one node, which is well. The metadata of the slow one is behind, and would show it in sets that it has left.
func watchISRs(ctx context.Context, witness *kgo.Broker, broker int32) *isrWatch {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(slowTopic)}}
	w := &isrWatch{make(chan struct{}), make(chan int, 1)}
	go func() {
		in, left, told := map[int32]bool{}, map[int32]int{}, false
		for rig.Sleep(ctx, 50*time.Millisecond) == nil {
			asked, cancel := context.WithTimeout(ctx, time.Second)
			resp, err := req.RequestWith(asked, witness)
			cancel()
			if err != nil || len(resp.Topics[0].Partitions) != slowPartitions {
				continue
			}
			members := 0
			for _, p := range resp.Topics[0].Partitions {
				member := slices.Contains(p.ISR, broker)
				if in[p.Partition] && !member {
					left[p.Partition]++
				}
				in[p.Partition] = member
				if member {
					members++
				}
			}
			if members == 0 && !told {
				told = true
				close(w.without)
			}
		}
		most := 0
		for _, n := range left {
			most = max(most, n)
		}
		w.left <- most
	}()
	return w
}

// createFollowed creates a topic of which a node leads nothing and follows everything.
func (c *cluster) createFollowed(ctx context.Context, follower *proctest.Node) error {
	var leaders []int32
	for _, n := range c.Nodes {
		if n != follower {
			leaders = append(leaders, int32(n.ID))
		}
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	rt := kmsg.NewCreateTopicsRequestTopic()
	rt.Topic, rt.NumPartitions, rt.ReplicationFactor = slowTopic, -1, -1
	for i := range slowPartitions {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition, a.Replicas = int32(i), []int32{leaders[i%2], leaders[1-i%2], int32(follower.ID)}
		rt.ReplicaAssignment = append(rt.ReplicaAssignment, a)
	}
	minISR := kmsg.NewCreateTopicsRequestTopicConfig()
	minISR.Name, minISR.Value = "min.insync.replicas", kmsg.StringPtr("2")
	rt.Configs = append(rt.Configs, minISR)
	req.Topics = append(req.Topics, rt)
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if t := resp.Topics[0]; t.ErrorCode != 0 {
		return fmt.Errorf("create %s: code %d", t.Topic, t.ErrorCode)
	}
	_, err = rig.InSync(ctx, c.admin, slowTopic, slowPartitions, 3)
	return err
}
