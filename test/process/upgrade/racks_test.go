//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

var racks = []string{"a", "b", "c"}

func rackOf(node int32) string { return racks[(node-1)%3] }

// TestAClusterGrowsAndShrinks runs under load, with the same --peers on every node. Three nodes in three racks grow to
// six and balance themselves, and then the initial voters are removed. At each rest the cluster is balanced and loses
// each rack in turn. No application sees an error, and every acknowledged record is there once.
func TestAClusterGrowsAndShrinks(t *testing.T) {
	latest, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	r := &rolling{t: t, latest: latest}
	var cancel context.CancelFunc
	r.ctx, cancel = context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	places := make([]proctest.Place, 6)
	for i := range places {
		places[i].Args = []string{"-o", "broker.rack=" + rackOf(int32(i+1))}
	}
	if r.Cluster, err = proctest.New(proctest.Config{Bin: latest, Dir: t.TempDir(), Nodes: 6, Places: places}); err != nil {
		t.Fatal(err)
	}
	defer r.Kill()
	first, later := r.Nodes[:3], r.Nodes[3:]
	at := func(n *proctest.Node) string { return fmt.Sprintf("%s:%d", n.Host, n.RaftPort) }
	peers := fmt.Sprintf("1@%s,2@%s,3@%s", at(first[0]), at(first[1]), at(first[2]))
	for _, n := range r.Nodes {
		n.As("raft-cluster", "--raft-addr", at(n), "--peers", peers)
	}
	r.startTogether(first)
	k := r.client(nil)
	defer k.Close()
	r.adm = kadm.NewClient(k)
	if _, err := r.adm.CreateTopic(r.ctx, probed, -1, nil, probes); err != nil {
		t.Fatal(err)
	}
	r.fill(64)

	w := &history.Workload{
		Run: "racks", Pace: 5 * time.Millisecond, TopicPace: time.Hour, Tails: 1, Members: 2,
		Kinds: []history.Kind{{Replicas: 3}}, Clients: r.client,
	}
	loading, stop := context.WithCancel(r.ctx)
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() { w.Load(loading) })
	var app application
	load.Go(func() { r.useAsApplication(loading, &app) })
	app.awaitReading(r.ctx, t)
	r.rest(first, &app)

	r.startTogether(later)
	r.rest(r.Nodes, &app)

	r.done("node", "remove", "1", "2", "3", "--yes", "--timeout", "5m")
	for _, n := range first {
		r.eventually(func() error {
			if n.Running() || !strings.Contains(n.LogTail(3), "was removed from cluster") {
				return fmt.Errorf("node %d has not exited as removed:\n%s", n.ID, n.LogTail(3))
			}
			return nil
		})
	}
	r.rest(later, &app)

	stop()
	load.Wait()
	s, err := w.Check(r.ctx, (&proctest.Cluster{Nodes: later}).Bootstrap())
	t.Log(s)
	if err != nil {
		t.Fatal(err)
	}
	for _, wrong := range s.Wrong {
		t.Error(wrong)
	}
	if s.Acked == 0 || s.Commits == 0 || s.Starts == 0 {
		t.Error("the load has done too little to show anything")
	}
}

func (r *rolling) startTogether(nodes []*proctest.Node) {
	r.t.Helper()
	c := &proctest.Cluster{Nodes: nodes}
	if err := errors.Join(c.Start(), c.WaitReady(r.ctx)); err != nil {
		r.t.Fatal(err)
	}
}

// eventually waits until check returns nil.
func (r *rolling) eventually(check func() error) {
	r.t.Helper()
	for end := time.Now().Add(3 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) || r.ctx.Err() != nil {
			r.t.Fatal(err)
		}
	}
}

// rest waits until the nodes are balanced, and then kills and restarts each rack.
func (r *rolling) rest(nodes []*proctest.Node, app *application) {
	r.t.Helper()
	began := time.Now()
	r.eventually(func() error { return errors.Join(r.checkBalance(nodes), r.checkVoters(nodes)) })
	r.t.Logf("%d nodes are balanced after %v", len(nodes), time.Since(began).Round(time.Second))
	for _, rack := range racks {
		lost := slices.DeleteFunc(slices.Clone(nodes), func(n *proctest.Node) bool { return rackOf(int32(n.ID)) != rack })
		for _, n := range lost {
			n.Kill9()
		}
		r.probe(fmt.Sprintf("%d nodes without rack %s", len(nodes), rack))
		app.awaitReading(r.ctx, r.t)
		r.startTogether(lost)
		r.done("cluster", "status", "--exit-when-healthy", "--timeout", "2m")
	}
}

// checkBalance returns an error unless every partition is in all racks, the replicas per node differ by at most 10%,
// and the leaders of each topic by at most one.
func (r *rolling) checkBalance(nodes []*proctest.Node) error {
	topics, err := r.adm.ListTopicsWithInternal(r.ctx)
	if err != nil {
		return err
	}
	counters := func() map[int32]int {
		m := map[int32]int{}
		for _, n := range nodes {
			m[int32(n.ID)] = 0
		}
		return m
	}
	extremes := func(m map[int32]int) (least, most int) {
		counts := slices.Sorted(maps.Values(m))
		return counts[0], counts[len(counts)-1]
	}
	replicas := counters()
	for name, topic := range topics {
		leaders := counters()
		for _, p := range topic.Partitions {
			spread := map[string]bool{}
			for _, id := range p.ISR {
				replicas[id]++
				spread[rackOf(id)] = true
			}
			if len(p.ISR) != len(p.Replicas) || len(p.ISR) != len(spread) {
				return fmt.Errorf("%s-%d has the replicas %v and the ISR %v", name, p.Partition, p.Replicas, p.ISR)
			}
			leaders[p.Leader]++
		}
		if least, most := extremes(leaders); most-least > 1 {
			return fmt.Errorf("the leaders of %s are %v", name, leaders)
		}
	}
	if least, most := extremes(replicas); 10*(most-least) > least {
		return fmt.Errorf("the replicas per node are %v", replicas)
	}
	return nil
}

// checkVoters returns an error unless the nodes are the only members, and each rack has one voter.
func (r *rolling) checkVoters(nodes []*proctest.Node) error {
	k := r.client([]string{nodes[0].Addr()})
	defer k.Close()
	q, err := health.DescribeQuorum(r.ctx, k.SeedBrokers()[0])
	if err != nil {
		return err
	}
	var voting []string
	for _, v := range q.CurrentVoters {
		voting = append(voting, rackOf(v.ReplicaID))
	}
	if slices.Sort(voting); !slices.Equal(voting, racks) || len(q.Observers) != len(nodes)-len(racks) {
		return fmt.Errorf("the voters are in the racks %v, beside %d observers", voting, len(q.Observers))
	}
	return nil
}
