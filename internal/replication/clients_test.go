package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func (b *brokers) rejoin(id int32) {
	b.mu.Lock()
	b.cut[id] = false
	b.mu.Unlock()
}

func (b *brokers) fence(id int32) {
	b.do(&clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{FenceBroker: &clusterv1.FenceBroker{BrokerId: id, BrokerEpoch: b.image().Broker(id).Epoch}}})
}

// A new leader may know a lower high watermark than the one before it has shown to consumers.
func TestLatestOffsetAfterAnElection(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		b.topic("t", nil)
		b.write(1, "t", "a", "b", "c")
		synctest.Wait()
		if latest, err := b.partition(1, "t").Latest(); latest != 3 || err != nil {
			t.Fatalf("latest offset %d, %v", latest, err)
		}
		if hw := b.partition(2, "t").HighWatermark(); hw >= 3 {
			t.Fatalf("the follower knows the high watermark %d already: the test tests nothing", hw)
		}
		b.disconnectFor(3) // so that the watermark of the next leader stands still
		b.kill(1)
		synctest.Wait()
		p := b.partition(2, "t")
		if err := p.CheckLeader(-1); err != nil {
			t.Fatal(err)
		}
		if latest, err := p.Latest(); !errors.Is(err, replica.ErrOffsetNotAvailable) {
			t.Errorf("latest offset %d, %v, while the high watermark is %d", latest, err, p.HighWatermark())
		}
		b.rejoin(3)
		time.Sleep(2 * time.Second)
		if latest, err := p.Latest(); latest != 3 || err != nil {
			t.Errorf("in the end the latest offset is %d, %v", latest, err)
		}
	})
}

func TestDeletedRecordsGoFromAllReplicas(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		b.topic("t", nil)
		b.write(1, "t", "a", "b", "c", "d", "e")
		time.Sleep(time.Second) // until all have them
		p := b.partition(1, "t")
		remove := func(offset int64, timeout time.Duration) replica.DeleteRecords {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			list := []replica.DeleteRecords{{Partition: p, Offset: offset}}
			b.nodes[1].replicas.DeleteRecords(ctx, list)
			return list[0]
		}
		starts := func() (all []int64) {
			for id := int32(1); id <= 3; id++ {
				all = append(all, b.partition(id, "t").LocalLog().Start())
			}
			return all
		}
		began := time.Now()
		if d := remove(2, time.Minute); d.Err != nil || d.LowWatermark != 2 || !slices.Equal(starts(), []int64{2, 2, 2}) || time.Since(began) > 100*time.Millisecond {
			t.Errorf("%v, low watermark %d, log starts %v, after %v", d.Err, d.LowWatermark, starts(), time.Since(began))
		}
		b.disconnectFor(3)
		if d := remove(3, time.Second); !errors.Is(d.Err, replica.ErrTimedOut) || !slices.Equal(starts(), []int64{3, 3, 2}) {
			t.Errorf("with a follower away: %v, log starts %v", d.Err, starts())
		}
		time.AfterFunc(time.Second, func() { b.fence(3) })
		if d := remove(4, time.Minute); d.Err != nil || d.LowWatermark != 4 || !slices.Equal(starts(), []int64{4, 4, 2}) {
			t.Errorf("with a follower that dies meanwhile: %v, low watermark %d, log starts %v", d.Err, d.LowWatermark, starts())
		}
		b.rejoin(3)
		time.Sleep(2 * time.Second)
		if !slices.Equal(starts(), []int64{4, 4, 4}) {
			t.Errorf("in the end the logs start at %v", starts())
		}
	})
}

// Followers delete what their leader has deleted, which takes their disks a while. Writes to other partitions do not wait for that.
func TestWritesDoNotWaitForDeletions(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		const takes = 50 * time.Millisecond
		id := b.topic("a", nil)
		b.topic("other", nil)
		b.write(1, "a", "1")
		b.write(1, "other", "1", "2")
		time.Sleep(2 * time.Second)
		for _, follower := range []int32{2, 3} {
			b.nodes[follower].disk.Inject(vfstest.Rule{Ops: vfstest.OpSyncDir, Delay: takes})
		}
		list := []replica.DeleteRecords{{Partition: b.partition(1, "other"), Offset: 1}}
		deleted := make(chan struct{})
		go func() {
			defer close(deleted)
			b.nodes[1].replicas.DeleteRecords(t.Context(), list)
		}()
		synctest.Wait()
		began := time.Now()
		b.acked(id, "a", "2")
		if took := time.Since(began); took >= takes {
			t.Errorf("a write takes %v", took)
		}
		<-deleted
		if list[0].Err != nil || list[0].LowWatermark != 1 || time.Since(began) > 5*takes {
			t.Errorf("%v, the low watermark is %d after %v", list[0].Err, list[0].LowWatermark, time.Since(began))
		}
	})
}

func TestConsumersReadFromFollowers(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		b.topic("t", nil)
		b.write(1, "t", "a", "b", "c")
		time.Sleep(time.Second) // the followers learn the high watermark
		leader, follower := b.partition(1, "t"), b.partition(2, "t")
		for _, x := range []struct {
			rack   string
			offset int64
			want   int32
		}{{"rack1", 0, -1}, {"rack2", 0, 2}, {"rack3", 3, 3}, {"rack3", 4, -1}, {"other", 0, -1}} {
			if got := leader.Nearest(x.rack, x.offset); got != x.want {
				t.Errorf("%s, offset %d: replica %d, want %d", x.rack, x.offset, got, x.want)
			}
		}
		read := func(q replica.ReadRequest) string {
			q.MaxBytes = 1 << 20
			r, err := follower.ReadReplica(q)
			defer r.Records.Release()
			return fmt.Sprintf("%d bytes, next %d, watermark %d, start %d, %v", r.Records.Len, r.Records.Next, r.HighWatermark, r.LogStart, err)
		}
		whole, _ := follower.LocalLog().Read(0, 3, 1<<20, true)
		defer whole.Release()
		for _, x := range []struct {
			name string
			q    replica.ReadRequest
			want string
		}{
			{"all", replica.ReadRequest{LeaderEpoch: 0, LastFetchedEpoch: -1}, fmt.Sprintf("%d bytes, next 3, watermark 3, start 0, <nil>", whole.Len)},
			{"the end", replica.ReadRequest{Offset: 3, LeaderEpoch: -1, LastFetchedEpoch: 0}, "0 bytes, next 0, watermark 3, start 0, <nil>"},
			{"a newer epoch", replica.ReadRequest{LeaderEpoch: 1, LastFetchedEpoch: -1}, "0 bytes, next 0, watermark -1, start -1, " + replica.ErrUnknownLeaderEpoch.Error()},
			{"other records", replica.ReadRequest{Offset: 4, LeaderEpoch: -1, LastFetchedEpoch: 0}, "0 bytes, next 0, watermark 3, start 0, " + storage.ErrOutOfRange.Error()},
		} {
			if got := read(x.q); got != x.want {
				t.Errorf("%s: %s, want %s", x.name, got, x.want)
			}
		}
		if _, err := follower.ReadReplica(replica.ReadRequest{Offset: 4, LeaderEpoch: -1, LastFetchedEpoch: -1}); !errors.Is(err, storage.ErrOutOfRange) {
			t.Errorf("above the end: %v", err)
		}
		if _, err := leader.ReadReplica(replica.ReadRequest{LeaderEpoch: -1, LastFetchedEpoch: -1}); !errors.Is(err, replica.ErrNotLeader) {
			t.Errorf("at the leader: %v", err)
		}

		// Where no consumer waits, the high watermark comes with the next records, or a while later by itself.
		b.write(1, "t", "d")
		time.Sleep(watermarkEvery / 10)
		if hw := follower.HighWatermark(); hw != 3 {
			t.Errorf("nobody waits for the high watermark, and the follower has been told at once: %d", hw)
		}

		// A consumer that waits is woken when the follower learns of a new high watermark: soon.
		woken := make(waiter, 1000)
		sub := replica.Subscription{Reader: woken}
		follower.Subscribe(&sub)
		time.Sleep(2 * watermarkSoon)
		if hw := follower.HighWatermark(); hw != 4 {
			t.Errorf("a consumer has come, and the high watermark is %d", hw)
		}
		before := len(woken)
		b.write(1, "t", "e")
		time.Sleep(2 * watermarkSoon)
		if len(woken) == before || follower.HighWatermark() != 5 {
			t.Errorf("woken %d times, the high watermark is %d", len(woken)-before, follower.HighWatermark())
		}
		sub.Unsubscribe()

		b.disconnectFor(2)
		b.write(1, "t", "f")
		time.Sleep(30 * time.Second)
		if got := leader.Nearest("rack2", 0); got != -1 {
			t.Errorf("a replica that is not in sync is named: %d", got)
		}
	})
}

// A leader goes on in a new epoch while it tells its followers of a high watermark. They do not take that any more, so it tells them again.
func TestTheWatermarkIsToldAgainInANewEpoch(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("t", nil)
		for i := range int64(12) {
			b.acked(id, "t", "a")
			time.Sleep(time.Duration(i) * watermarkEvery / 10)
			b.lead(id, 1)
			time.Sleep(10 * time.Second)
			if hw := b.partition(2, "t").HighWatermark(); hw != i+1 {
				t.Errorf("the watermark of a follower is %d, want %d", hw, i+1)
			}
		}
	}, func(b *brokers) { b.late = watermarkEvery / 5 })
}

// A consumer comes to a follower while that cuts its log, and the leader tells the high watermark again. The follower takes it later.
func TestTheWatermarkIsToldAgainAfterACut(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("t", nil)
		b.acked(id, "t", "a")
		time.Sleep(time.Second)
		flush := b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "t-0/*.log", Stall: true})
		b.write(1, "t", "b")
		time.Sleep(time.Second)
		b.disconnectFor(1)
		b.write(1, "t", "lost")
		b.lead(id, 2)
		synctest.Wait()
		flush.Heal()
		synctest.Wait()
		cut := b.nodes[1].disk.Inject(vfstest.Rule{Ops: vfstest.OpTruncate, Path: "t-0/*.log", Stall: true})
		b.rejoin(1)
		<-cut.First()
		follower := b.partition(1, "t")
		if hw := follower.HighWatermark(); hw != 1 {
			t.Fatalf("the watermark is %d already: the test tests nothing", hw)
		}
		sub := replica.Subscription{Reader: make(waiter, 1000)}
		follower.Subscribe(&sub)
		defer sub.Unsubscribe()
		time.Sleep(time.Second)
		cut.Heal()
		time.Sleep(4 * time.Second)
		b.equal("t", "a", "b")
		if hw := follower.HighWatermark(); hw != 2 {
			t.Errorf("the watermark of the follower is %d, that of the leader %d", hw, b.partition(2, "t").HighWatermark())
		}
	})
}

// Retention deletes records at a follower first. The leader sends consumers there for them until one has asked in vain.
func TestConsumersAreNotSentToDeletedRecords(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		b.topic("t", nil)
		b.write(1, "t", "a", "b", "c")
		time.Sleep(time.Second) // the followers learn the high watermark
		leader, follower := b.partition(1, "t"), b.partition(2, "t")
		b.must(follower.LocalLog().TrimBefore(2))
		if _, err := follower.ReadReplica(replica.ReadRequest{LeaderEpoch: -1, LastFetchedEpoch: -1, MaxBytes: 1 << 20}); !errors.Is(err, storage.ErrOutOfRange) {
			t.Errorf("deleted records: %v", err)
		}
		synctest.Wait()
		if got := leader.Nearest("rack2", 0); got != -1 {
			t.Errorf("consumers of what broker %d has deleted are sent there", got)
		}
		if got := leader.Nearest("rack2", 2); got != 2 {
			t.Errorf("consumers of what broker 2 has are sent to %d", got)
		}
	})
}

// waiter counts how often it is woken.
type waiter chan struct{}

func (w waiter) Moved(*replica.Subscription, int64) bool { return true }

func (w waiter) Wake() { w <- struct{}{} }
