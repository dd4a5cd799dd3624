package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// A leadership is granted while many new logs are made, whatever the names of the topics.
func TestALeadershipDoesNotWaitForNewLogs(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		const made = 20 * time.Millisecond
		b.topic("z")
		b.settle()
		b.disk.Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Delay: made})
		for i := range 50 {
			b.topic(fmt.Sprint("new-", i))
		}
		time.Sleep(5 * made)
		b.fence(1)
		b.unfence(1)
		z, last := b.partition("z"), b.partition("new-9")
		start := time.Now()
		b.must(z.WaitOpen(t.Context()))
		if took := time.Since(start); took > 2*made || !last.Opening() {
			t.Errorf("led after %v; a log takes %v, and the last one is opening: %v", took, made, last.Opening())
		}
		b.settle()
		for last.Opening() {
			time.Sleep(made)
		}
		b.must(last.CheckLeader(-1))
	})
}

// A new leader waits for its followers, and they do not wait until many other logs are made, made anew, or deleted.
func TestAFollowerDoesNotWaitForOtherLogs(t *testing.T) {
	const takes = 20 * time.Millisecond
	for name, work := range map[string]func(*bed, *Partition){
		"made": func(b *bed, p *Partition) { b.topic("new-" + p.Topic) },
		"made anew": func(b *bed, p *Partition) {
			p.Recopy(storage.ErrCorrupt)
			b.change(p, func(part *metadata.Partition) {
				part.LeaderEpoch++
				part.ISR, part.Directories = []int32{2}, []metadata.ID{{15: 1}, metadata.LostDirectory}
			})
		},
		"deleted": func(b *bed, p *Partition) { b.deleteTopic(p.Topic) },
	} {
		t.Run(name, func(t *testing.T) {
			inBed(t, func(t *testing.T, b *bed) {
				followed := make(chan struct{}, 1)
				b.follow = func(p *Partition, epoch int32) {
					if p.Topic == "z" && epoch == 1 {
						chans.Signal(followed)
					}
				}
				var others []*Partition
				for i := range 50 {
					others = append(others, b.followed(strings.Repeat("a", i+2)))
				}
				z := b.followed("z")
				b.disk.Inject(vfstest.Rule{Ops: vfstest.OpMkdir | vfstest.OpRename, Delay: takes})
				for _, p := range others {
					work(b, p)
				}
				time.Sleep(5 * takes)
				start := time.Now()
				b.change(z, func(part *metadata.Partition) { part.LeaderEpoch = 1 })
				<-followed
				if took := time.Since(start); took > 4*takes || !b.m.Busy() {
					t.Errorf("the log follows its leader after %v, and Run has more to do: %v", took, b.m.Busy())
				}
			})
		})
	}
}

// While a partition moves, acks=1 waits for the replicas that may lead next: with one replica it promises as much as acks=all.
func TestAcksOfAMovingPartition(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		id := b.topic("z", "min.insync.replicas=2")
		b.settle()
		z := b.partition("z")
		change := func(c *metadatav1.PartitionChange) {
			p := b.img.Partition(id, 0)
			c.TopicId, c.PartitionEpoch = id[:], proto.Int32(p.PartitionEpoch+1)
			before := b.img
			b.index++
			b.img, _ = b.img.Apply(b.index, []*metadata.Record{{Kind: &metadatav1.Record_PartitionChange{PartitionChange: c}}})
			b.m.OnImage(b.img, metadata.Diff(before, b.img))
			b.settle()
		}
		ids := func(list ...int32) *metadatav1.PartitionChange_Nodes {
			return &metadatav1.PartitionChange_Nodes{Ids: list}
		}
		change(&metadatav1.PartitionChange{Replicas: ids(1, 2), Isr: ids(1, 2), Adding: ids(2), Removing: ids(1)})
		end := b.append(z, "a")
		b.settle()
		if z.Tenure().Acknowledged(end, false) {
			t.Error("acknowledged, and the next leader has nothing")
		}
		change(&metadatav1.PartitionChange{Adding: ids(), Removing: ids()})
		if !z.Tenure().Acknowledged(end, false) {
			t.Error("not acknowledged, although the partition stays")
		}
		change(&metadatav1.PartitionChange{Replicas: ids(1, 2, 3), Isr: ids(1), Adding: ids(3), Removing: ids(2)})
		end = b.append(z, "b")
		b.settle()
		if !z.Tenure().Acknowledged(end, false) {
			t.Error("not acknowledged while the partition is moved off a dead broker")
		}
	})
}

// What the leader alone has is neither acknowledged with acks=all nor read, and it is not when the in-sync set has shrunk below its minimum.
func TestAWriteWaitsForTheInSyncSet(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.commit(metadata.ConfigRecord("t", map[string]string{"min.insync.replicas": "2"}))
		b.change(p, func(part *metadata.Partition) { part.Leader, part.LeaderEpoch = 1, part.LeaderEpoch+1 })
		b.settle()
		end := b.append(p, "a")
		b.settle()
		if !p.Tenure().Acknowledged(end, false) || !p.StillInSync() {
			t.Fatal("the leader has not flushed the record, or is alone")
		}
		w := &waiter{}
		if p.Tenure().Await(end, true, w) || len(b.read(p, 0)) > 0 {
			t.Error("the record is acknowledged or read, and the follower lacks it")
		}
		b.change(p, func(part *metadata.Partition) { part.ISR = []int32{1} })
		b.settle()
		if p.StillInSync() || slices.Contains(w.got, nil) {
			t.Errorf("one replica is enough; the write was told %v", w.got)
		}
	})
}

// A write that waits for a dead replica does not wait until many logs are made, too.
func TestTheWatermarkDoesNotWaitForNewLogs(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.do(&clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{Topics: []*clusterv1.CreateTopics_Topic{{
			Name: "z", NumPartitions: -1, ReplicationFactor: -1, Assignments: []*clusterv1.ReplicaAssignment{{BrokerIds: []int32{1, 2}}},
		}}}}})
		b.settle()
		z := b.partition("z")
		if err := z.retriableIfSuperseded(&storage.CorruptionError{}); !errors.Is(err, storage.ErrStorage) || errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("records are damaged that another replica has: %v", err)
		}
		end := b.append(z, "a")
		b.settle()
		if hw := z.HighWatermark(); hw != 0 {
			t.Fatalf("the watermark is %d, and broker 2 has nothing", hw)
		}
		b.disk.Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Delay: time.Second})
		for i := range 10 {
			b.topic(fmt.Sprint("new-", i))
		}
		synctest.Wait()
		b.fence(2)
		if err := z.retriableIfSuperseded(&storage.CorruptionError{}); !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("records are damaged that no other replica has: %v", err)
		}
		if hw := z.HighWatermark(); hw != end || !b.partition("new-9").Opening() {
			t.Errorf("the watermark is %d, want %d", hw, end)
		}
		b.settle()
	})
}

// A response that is full costs no look into the files of the partitions that are left.
func TestAFullResponseOpensNoFiles(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("z")
		b.settle()
		b.append(b.partition("z"), "a")
		b.settle()
		b.stop()
		b.start()
		b.disk.Inject(vfstest.Rule{Ops: vfstest.OpOpen, Path: ".log", Err: syscall.EIO})
		z := b.partition("z")
		if r, err := z.ReadLeader(ReadRequest{LeaderEpoch: -1, LastFetchedEpoch: -1}); err != nil || !r.More || r.HighWatermark != 1 {
			t.Errorf("%+v, %v", r, err)
		}
		if _, err := z.ReadLeader(ReadRequest{Offset: 2, LeaderEpoch: -1, LastFetchedEpoch: -1}); !errors.Is(err, storage.ErrOutOfRange) {
			t.Errorf("behind the end: %v", err)
		}
	})
}
