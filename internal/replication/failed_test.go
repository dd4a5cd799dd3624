package replication

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// leaderOf returns the leader of a topic's partition.
func (b *brokers) leaderOf(topic metadata.ID) int32 {
	b.t.Helper()
	p := b.image().Partition(topic, 0)
	if p.Leader == metadata.NoLeader {
		b.t.Fatalf("nobody leads: %+v", p)
	}
	return p.Leader
}

// acked writes a record and waits until it is acknowledged by all in-sync replicas.
func (b *brokers) acked(topic metadata.ID, name, value string) {
	b.t.Helper()
	leader := b.leaderOf(topic)
	b.write(leader, name, value)
	p := b.partition(leader, name)
	for began := time.Now(); !p.Tenure().Acknowledged(p.End(), true); time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			b.t.Fatalf("%q is not acknowledged: %+v", value, b.image().Partition(topic, 0))
		}
	}
}

// tryToWrite appends a record to a log that may fail.
func (b *brokers) tryToWrite(leader int32, name, value string) {
	b.t.Helper()
	build := record.NewBuilder()
	build.Add(1, nil, []byte(value))
	batch, err := build.Build()
	b.must(err)
	n := new(replica.Notifications)
	_ = b.partition(leader, name).AppendLeader([]storage.Append{{Batch: batch}}, n)
	n.Send()
}

// setAside returns how many logs a broker keeps that have failed.
func (b *brokers) setAside(id int32) (n int) {
	b.t.Helper()
	infos, err := b.nodes[id].fs.ReadDir("/data")
	b.must(err)
	for _, info := range infos {
		if strings.HasSuffix(info.Name, "-stray") {
			n++
		}
	}
	return n
}

// The log of one replica fails, of the leader or of a follower. Another replica takes its place at once, nothing that was acknowledged is lost, and the log is
// copied anew while the broker runs on.
func TestALogThatFailsIsCopiedAnew(t *testing.T) {
	for name, fail := range map[string]func(*node) error{
		"a flush": func(n *node) error {
			n.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log", Err: syscall.EIO, Times: 1})
			return nil
		},
		"a write": func(n *node) error {
			n.disk.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "orders-0/*.log", Err: syscall.EIO, Times: 1})
			return nil
		},
		"the directory is removed": func(n *node) error { return n.fs.RemoveAll("/data/orders-0") },
	} {
		for _, failing := range []int32{1, 2} {
			threeBrokers(t, func(t *testing.T, b *brokers) {
				b.failsOnce = true
				id := b.topic("orders", nil)
				b.acked(id, "orders", "a")
				time.Sleep(2 * time.Second)
				before := b.image().Partition(id, 0).LeaderEpoch
				b.must(fail(b.nodes[failing]))
				if failing == 2 {
					b.acked(id, "orders", "b")
				} else {
					b.tryToWrite(1, "orders", "b")
				}
				time.Sleep(3 * time.Second)
				now := b.image().Partition(id, 0)
				if now.Leader == 1 != (failing == 2) || now.LeaderEpoch == before {
					t.Errorf("%s of broker %d fails, and the partition is %+v", name, failing, now)
				}
				b.acked(id, "orders", "c")
				b.untilInSync(id)
				time.Sleep(time.Second)
				values := b.has(b.leaderOf(id), "orders")
				if values[0] != "a" || values[len(values)-1] != "c" || failing == 2 && !slices.Equal(values, []string{"a", "b", "c"}) {
					t.Errorf("%s of broker %d fails, and the leader has %q", name, failing, values)
				}
				b.equal("orders", values...)
				if dir, _ := b.image().Partition(id, 0).Directory(failing); dir != directory(failing) {
					t.Errorf("%s of broker %d fails, and its log is in %x", name, failing, dir)
				}
				if n := b.metric(failing, "chronik_replica_logs_renewed_total"); n != 1 {
					t.Errorf("%s of broker %d fails, and %v logs are made anew", name, failing, n)
				}
				if n := b.setAside(failing); n != 0 {
					t.Errorf("%s of broker %d fails, and %d logs are set aside", name, failing, n)
				}
			})
		}
	}
}

// One flush of a log fails. What it had stays, and only what comes later is copied.
func TestALogThatFailsKeepsItsRecords(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		large := strings.Repeat("x", 1<<20)
		id := b.topic("orders", nil)
		b.acked(id, "orders", large)
		time.Sleep(time.Second)
		before := b.metric(2, "chronik_replication_received_bytes_total")
		b.nodes[2].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log", Err: syscall.EIO, Times: 1})
		b.acked(id, "orders", "b")
		b.untilInSync(id)
		b.acked(id, "orders", "c")
		b.equal("orders", large, "b", "c")
		if n := b.metric(2, "chronik_replication_received_bytes_total") - before; n > 1000 {
			t.Errorf("%v bytes are copied for two small records", n)
		}
	})
}

// A log fails whatever is written to it. The files that it had at first stay until a copy is in sync, over a restart too: the other replicas may be lost.
func TestFailedLogsStayUntilACopyIsInSync(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", nil)
		b.acked(id, "orders", "a")
		want := func(when string, n int) {
			t.Helper()
			time.Sleep(20 * time.Minute)
			if got := b.setAside(2); got != n {
				t.Errorf("%s: %d logs are set aside, want %d", when, got, n)
			}
		}
		b.nodes[2].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log", Err: syscall.EIO})
		b.acked(id, "orders", "b")
		want("while the disk fails", 1)
		b.disconnectFor(2)
		b.start(2, b.kill(2))
		want("after a restart, without a leader", 1)
		b.rejoin(2)
		b.untilInSync(id)
		want("in sync", 0)
	})
}

// A broker returns, and the log of a replica is missing or damaged.
func TestALogThatIsLostAtAStartIsCopiedAnew(t *testing.T) {
	const segment = "/data/orders-0/00000000000000000000.log"
	for name, damage := range map[string]func(*vfstest.Mem) error{
		"missing": func(disk *vfstest.Mem) error { return disk.RemoveAll("/data/orders-0") },
		"damaged": func(disk *vfstest.Mem) error {
			f, err := disk.OpenReadWrite(segment)
			if err != nil {
				return err
			}
			defer f.Close()
			return f.Truncate(10)
		},
	} {
		threeBrokers(t, func(t *testing.T, b *brokers) {
			id := b.topic("orders", nil)
			b.acked(id, "orders", "a")
			time.Sleep(5 * time.Second)
			disk := b.kill(1)
			b.must(damage(disk))
			synctest.Wait()
			b.acked(id, "orders", "b")
			b.start(1, disk)
			time.Sleep(time.Second)
			b.untilInSync(id)
			b.acked(id, "orders", "c")
			time.Sleep(time.Second)
			b.equal("orders", "a", "b", "c")
			if n := b.metric(1, "chronik_replica_offline"); n != 0 {
				t.Errorf("%s: %v partitions are offline in the end", name, n)
			}
		})
	}
}

// The log of the only replica that has all records fails. It stays, because a restart may recover it, and then all others are copied from it.
func TestTheLastCompleteLogStays(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", map[string]string{"min.insync.replicas": "1"})
		b.acked(id, "orders", "a")
		b.disconnectFor(1)
		b.acked(id, "orders", "b")
		if p := b.image().Partition(id, 0); !slices.Equal(p.ISR, []int32{1}) {
			t.Fatalf("%+v", p)
		}
		b.mu.Lock()
		clear(b.cut)
		b.mu.Unlock()
		b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpWrite, Path: "orders-0/*.log", Err: syscall.EIO})
		b.tryToWrite(1, "orders", "not written")
		time.Sleep(time.Minute)
		if p := b.image().Partition(id, 0); p.Leader != 1 || !slices.Equal(p.ISR, []int32{1}) || b.setAside(1) != 0 || !b.partition(1, "orders").Offline() {
			t.Errorf("the last log with all records has failed, and the partition is %+v, %d logs are set aside", p, b.setAside(1))
		}
		b.start(1, b.kill(1))
		b.untilInSync(id)
		b.acked(id, "orders", "c")
		time.Sleep(time.Second)
		b.equal("orders", "a", "b", "c")
	})
}

// A disk fails whatever is written to a log. The log is made anew less and less often, the others go on, and when the disk is well the replica is in sync again.
func TestALogThatFailsAgainAndAgain(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", map[string]string{"retention.ms": "-1"})
		b.acked(id, "orders", "0")
		bad := b.nodes[2].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log", Err: syscall.EIO})
		want := []string{"0"}
		for range 30 {
			want = append(want, "x")
			b.acked(id, "orders", "x")
			time.Sleep(time.Minute)
		}
		if n := b.metric(2, "chronik_replica_logs_renewed_total"); n < 5 || n > 20 {
			t.Errorf("the log was made anew %v times in half an hour", n)
		}
		if n := b.setAside(2); n > 1 {
			t.Errorf("%d logs are set aside", n)
		}
		bad.Heal()
		b.untilInSync(id)
		time.Sleep(time.Second)
		b.equal("orders", want...)
	})
}

// A topic with one replica is left alone.
func TestTheOnlyLogOfAPartitionStays(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := metadata.ID{0: 1, 15: 250}
		b.commit([]*metadatav1.Record{metadata.TopicRecord(id, "alone"), metadata.PartitionRecord(id, &metadata.Partition{
			Leader: 1, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1),
		})})
		synctest.Wait()
		b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "alone-0/*.log", Err: syscall.EIO, Times: 1})
		b.tryToWrite(1, "alone", "a")
		time.Sleep(time.Minute)
		if p := b.image().Partition(id, 0); p.Leader != 1 || b.setAside(1) != 0 || !b.partition(1, "alone").Offline() {
			t.Errorf("the only log has failed, and the partition is %+v", p)
		}
	})
}
