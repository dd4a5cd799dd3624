package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// awaitStableGroups waits until the workload's groups are stable. It calls look meanwhile, and returns false if look
// does.
func awaitStableGroups(t *testing.T, w *history.Workload, look func() bool) bool {
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		w.CalmGroups() // the groups may have started only after the faults
		unstable := w.UnstableGroups()
		switch {
		case len(unstable) == 0:
			return true
		case time.Since(began) > writableWithin:
			t.Errorf("not stable %v after the end of all faults: %q", writableWithin, unstable)
			return true
		case !look():
			return false
		}
	}
}

const (
	fleetName       = "fleet" // of the group and its topic
	fleetPartitions = 24
)

// fleet is a group of franz-go consumers that checks the order in which they receive and commit records.
type fleet struct {
	t       *testing.T
	c       *testcluster.Cluster
	k       *kgo.Client
	stop    map[int]func() // by member
	changes atomic.Int64   // partitions that were assigned, revoked or lost

	mu                        sync.Mutex
	produced, read, committed [fleetPartitions]int64 // next offsets
	transactions              int
}

func withFleet(t *testing.T, test func(*fleet)) {
	testcluster.Run(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{Nodes: 3, Latency: time.Millisecond, Rand: rand.New(rand.NewPCG(1, 1)), Properties: map[string]string{
			"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
			"group.consumer.min.heartbeat.interval.ms": "500", "group.consumer.heartbeat.interval.ms": "500",
		}})
		defer c.Close()
		c.Start()
		awaitAll(t, c, "formation")
		f := &fleet{t: t, c: c, k: c.Client(clientHost, kgo.RecordPartitioner(kgo.ManualPartitioner())), stop: map[int]func(){}}
		defer f.k.Close()
		if _, err := kadm.NewClient(f.k).CreateTopic(t.Context(), fleetPartitions, 3, nil, fleetName); err != nil {
			t.Fatal(err)
		}
		defer func() {
			for _, stop := range f.stop {
				stop()
			}
		}()
		test(f)
	})
}

// run starts or restarts member i with a protocol. Every third member is static, and every fourth uses transactions.
func (f *fleet) run(i int, protocol string) {
	if stop := f.stop[i]; stop != nil {
		stop()
	}
	changed := func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		f.changes.Add(int64(len(topics[fleetName])))
	}
	opts := []kgo.Opt{
		kgo.ConsumerGroup(fleetName), kgo.ConsumeTopics(fleetName), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(500 * time.Millisecond),
		kgo.OnPartitionsAssigned(changed), kgo.OnPartitionsRevoked(changed), kgo.OnPartitionsLost(changed),
	}
	if protocol == groups.Consumer {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	if i%3 == 0 {
		opts = append(opts, kgo.InstanceID(fmt.Sprint("instance-", i)))
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	if i%4 == 0 {
		running.Go(func() { f.transact(ctx, append(opts, kgo.TransactionalID(fmt.Sprint("member-", i)))) })
	} else {
		running.Go(func() { f.consume(ctx, opts) })
	}
	f.stop[i] = func() {
		cancel()
		running.Wait()
	}
}

func (f *fleet) consume(ctx context.Context, opts []kgo.Opt) {
	k := f.c.Client(clientHost, append(opts, kgo.BlockRebalanceOnPoll())...)
	defer k.CloseAllowingRebalance()
	for ; ctx.Err() == nil; k.AllowRebalance() {
		if records := f.process(k.PollFetches(ctx)); len(records) > 0 && k.CommitRecords(f.t.Context(), records...) == nil {
			f.acknowledge(records, 0)
		}
	}
}

func (f *fleet) transact(ctx context.Context, opts []kgo.Opt) {
	template := f.c.Client(clientHost)
	defer template.Close()
	session, err := kgo.NewGroupTransactSession(append(template.Opts(), opts...)...)
	if err != nil {
		f.t.Error(err)
		return
	}
	defer session.Close()
	for ctx.Err() == nil {
		if err := session.Begin(); err != nil {
			f.t.Errorf("begin a transaction: %v", err)
			return
		}
		records := f.process(session.PollFetches(ctx))
		if committed, err := session.End(f.t.Context(), kgo.TryCommit); err != nil {
			f.t.Errorf("end a transaction: %v", err)
			return
		} else if committed && len(records) > 0 {
			f.acknowledge(records, 1)
		}
	}
}

// process checks the records and takes some time, so that rebalances meet uncommitted work.
func (f *fleet) process(fetches kgo.Fetches) []*kgo.Record {
	defer time.Sleep(rand.N(200 * time.Millisecond))
	f.mu.Lock()
	defer f.mu.Unlock()
	for r := range fetches.RecordsAll() {
		if p := r.Partition; r.Offset > f.read[p] || r.Offset < f.committed[p] {
			f.t.Errorf("partition %d: received offset %d; read up to %d, committed up to %d", p, r.Offset, f.read[p], f.committed[p])
		}
		f.read[r.Partition] = max(f.read[r.Partition], r.Offset+1)
	}
	return fetches.Records()
}

func (f *fleet) acknowledge(records []*kgo.Record, transactions int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.transactions += transactions
	for _, r := range records {
		f.committed[r.Partition] = max(f.committed[r.Partition], r.Offset+1)
	}
}

// load writes a record to every partition twice a second until done returns true.
func (f *fleet) load(what string, done func() bool) {
	f.t.Helper()
	for began := time.Now(); ; {
		var records []*kgo.Record
		for p := range int32(fleetPartitions) {
			records = append(records, &kgo.Record{Topic: fleetName, Partition: p})
			f.produced[p]++
		}
		if err := f.k.ProduceSync(f.t.Context(), records...).FirstErr(); err != nil {
			f.t.Fatal(err)
		}
		if time.Sleep(500 * time.Millisecond); done() {
			return
		}
		if time.Since(began) > 40*time.Second { // less than a session, whose expiry would hide a stuck member
			f.t.Fatalf("timed out waiting for %s: %+v", what, f.describe())
		}
	}
}

func (f *fleet) describe() groups.Description {
	f.t.Helper()
	list, err := groups.Client{Kafka: f.k, Admin: kadm.NewClient(f.k), AllowPartial: client.AllowPartial}.Describe(f.t.Context(), fleetName)
	if err != nil || list[0].Err != nil && !errors.Is(list[0].Err, kerr.GroupIDNotFound) {
		f.t.Fatalf("describe: %+v, %v", list, err)
	}
	return list[0]
}

// settle waits until the group is stable with a type, and has then committed new records of every partition.
func (f *fleet) settle(groupType string) {
	f.t.Helper()
	f.load("a stable "+groupType+" group", func() bool {
		d := f.describe()
		return d.Type == groupType && d.State == "Stable" && len(d.Members) == len(f.stop)
	})
	ends := f.produced
	f.load("commits", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		for p, end := range ends {
			if f.committed[p] <= end {
				return false
			}
		}
		return true
	})
}

func TestGroupMigratesMemberByMemberAndBack(t *testing.T) {
	testcluster.SkipShort(t)
	members := 20
	if testing.Short() {
		members = 4
	}
	withFleet(t, func(f *fleet) {
		for i := range members {
			f.run(i, groups.Classic)
		}
		f.settle(groups.Classic)
		for _, protocol := range []string{groups.Consumer, groups.Classic} {
			for _, i := range rand.Perm(members) {
				f.run(i, protocol)
				f.load("the next restart", func() bool { return rand.IntN(3) == 0 })
			}
			f.settle(protocol)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.t.Logf("%d records, %d transactions", f.produced[0]*fleetPartitions, f.transactions); f.transactions == 0 {
			f.t.Error("no transaction has committed")
		}
	})
}

func TestCoordinatorDeathMovesNoPartition(t *testing.T) {
	for name, protocols := range map[string][]string{
		"classic":  {groups.Classic, groups.Classic, groups.Classic},
		"consumer": {groups.Consumer, groups.Consumer, groups.Consumer},
		"mixed":    {groups.Consumer, groups.Classic, groups.Classic},
	} {
		if testing.Short() && name != "mixed" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				for i, protocol := range protocols {
					f.run(i+1, protocol)
				}
				f.settle(protocols[0])
				before := f.changes.Load()
				for range 2 {
					coordinator := f.c.Node(f.describe().Coordinator)
					coordinator.Kill()
					f.settle(protocols[0])
					coordinator.Start()
					awaitAll(f.t, f.c, "the restart")
					f.settle(protocols[0])
				}
				time.Sleep(time.Minute) // longer than a session
				if moved := f.changes.Load() - before; moved > 0 {
					f.t.Errorf("%d partitions were assigned, revoked or lost", moved)
				}
			})
		})
	}
}
