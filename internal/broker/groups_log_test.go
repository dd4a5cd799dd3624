package broker

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// commitOf is an OffsetCommit of x-0 without a group generation.
func commitOf(groupID string, offset int64, metadata string) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	rt := kmsg.NewOffsetCommitRequestTopic()
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset, p.Metadata = offset, &metadata
	rt.Topic, rt.Partitions = "x", append(rt.Partitions, p)
	req.Group, req.Topics = groupID, append(req.Topics, rt)
	return req
}

func committedOffset(c *rawConn, groupID string) int64 {
	c.t.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	rt := kmsg.NewOffsetFetchRequestTopic()
	rt.Topic, rt.Partitions = "x", []int32{0}
	req.Group, req.Topics = groupID, append(req.Topics, rt)
	resp := do[*kmsg.OffsetFetchResponse](c, req, 7)
	if resp.ErrorCode != codeNone || resp.Topics[0].Partitions[0].ErrorCode != codeNone {
		c.t.Fatalf("group %s: %v", groupID, resp)
	}
	return resp.Topics[0].Partitions[0].Offset
}

// TestALongLogIsLoaded: several segments, and batches of many events.
func TestALongLogIsLoaded(t *testing.T) {
	if testing.Short() {
		t.Skip("a second under the race detector")
	}
	inBox(t, func(t *testing.T, b *box) {
		b.topic("x", 1)
		b.groupTopic()
		c := b.dial()
		note := strings.Repeat("m", 4000)
		var reads []func() kmsg.Response
		for i := range 2000 {
			reads = append(reads, c.send(commitOf(fmt.Sprint("g", i%20), int64(i), note), 7))
			if len(reads) == 16 || i == 1999 {
				for _, read := range reads {
					wantEqual(t, "commit", read().(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode, 0)
				}
				reads = nil
			}
		}
		segments := 0
		for p := range int32(5) {
			part, err := b.broker.opts.Replicas.ByName([]byte(group.Topic), p)
			b.must(err)
			log := part.LocalLog()
			segments += log.Segments()
		}
		if segments < 7 {
			t.Errorf("%d segments: the test is about more", segments)
		}
		b.stop()
		b.start()
		c = b.dial()
		for i := range 20 {
			wantEqual(t, "offset", committedOffset(c, fmt.Sprint("g", i)), 1980+i)
		}
	}, func(b *box) { b.offsets.SegmentBytes = 1 << 20 })
}

// besideDamage runs a test with the groups "g", of whose partition the second segment has a flipped bit, and "h" in another partition.
func besideDamage(t *testing.T, test func(t *testing.T, b *box)) {
	t.Helper()
	inBox(t, func(t *testing.T, b *box) {
		b.topic("x", 1)
		b.groupTopic()
		c := b.dial()
		for i := range 300 {
			wantEqual(t, "commit", do[*kmsg.OffsetCommitResponse](c, commitOf("g", int64(i), strings.Repeat("m", 4000)), 7).Topics[0].Partitions[0].ErrorCode, 0)
		}
		wantEqual(t, "commit", do[*kmsg.OffsetCommitResponse](c, commitOf("h", 1, ""), 7).Topics[0].Partitions[0].ErrorCode, 0)
		b.stop()
		dir := fmt.Sprintf("/data/%s-%d/", group.Topic, coordinator.PartitionFor("g", 5))
		files, err := b.fs.ReadDir(dir)
		b.must(err)
		var segments []string
		for _, f := range files {
			if strings.HasSuffix(f.Name, ".log") {
				segments = append(segments, f.Name)
			}
		}
		slices.Sort(segments)
		f, err := b.fs.OpenReadWrite(dir + segments[1])
		b.must(err)
		_, err = f.WriteAt([]byte{'n'}, 200)
		b.must(errors.Join(err, f.Close()))
		b.start()
		test(t, b)
	}, func(b *box) { b.offsets.SegmentBytes = 1 << 20 })
}

// TestADamagedLogOfGroups: the storage learns of it, so that another replica can take over.
func TestADamagedLogOfGroups(t *testing.T) {
	besideDamage(t, func(t *testing.T, b *box) {
		part, err := b.broker.opts.Replicas.ByName([]byte(group.Topic), coordinator.PartitionFor("g", 5))
		b.must(err)
		log := part.LocalLog()
		time.Sleep(time.Second)
		var damage *storage.CorruptionError
		if err := log.Unreadable(); !errors.As(err, &damage) || damage.Offset == 0 {
			t.Errorf("the storage knows of %v", err)
		}
	})
}

// TestCommitsSurvivePowerLoss: acknowledged commits are there after a power loss.
func TestCommitsSurvivePowerLoss(t *testing.T) {
	seeds := 30
	if testing.Short() {
		seeds = 5
	}
	for seed := range seeds {
		inBox(t, func(t *testing.T, b *box) {
			rnd := rand.New(rand.NewPCG(uint64(seed), 5))
			b.topic("x", 1)
			b.groupTopic()
			acked := map[string]int64{}
			next := int64(0)
			for range 4 {
				c := b.dial()
				for range rnd.IntN(30) {
					g := fmt.Sprint("g", rnd.IntN(8))
					next++
					if do[*kmsg.OffsetCommitResponse](c, commitOf(g, next, ""), 7).Topics[0].Partitions[0].ErrorCode == codeNone {
						acked[g] = next
					}
				}
				for range rnd.IntN(5) { // on their way when the power goes
					next++
					c.send(commitOf("g0", next, ""), 7)
				}
				b.powerLoss(rnd)
				c = b.dial()
				for g, offset := range acked {
					got := committedOffset(c, g)
					if got < offset || g != "g0" && got != offset {
						t.Errorf("seed %d: group %s is at %d, acknowledged was %d", seed, g, got, offset)
					}
					acked[g] = got
				}
			}
		}, func(b *box) {
			b.flush = 3 * time.Millisecond
			b.mount(b.fs)
		})
	}
}

// TestAFailedDiskEndsTheCoordinator: a commit whose flush fails is not acknowledged, and the group is not
// served from a memory that is ahead of the log.
func TestAFailedDiskEndsTheCoordinator(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.topic("x", 1)
		b.groupTopic()
		c := b.dial()
		wantEqual(t, "before", do[*kmsg.OffsetCommitResponse](c, commitOf("g", 1, ""), 7).Topics[0].Partitions[0].ErrorCode, 0)
		fault := b.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: fmt.Sprintf("%s-%d/*.log", group.Topic, coordinator.PartitionFor("g", 5)), Err: errors.New("EIO")})
		wantEqual(t, "commit", do[*kmsg.OffsetCommitResponse](c, commitOf("g", 2, ""), 7).Topics[0].Partitions[0].ErrorCode, codeNotCoordinator)
		fault.Heal()
		time.Sleep(10 * time.Second)
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Group = "g"
		wantEqual(t, "fetch", do[*kmsg.OffsetFetchResponse](c, req, 7).ErrorCode, codeNotCoordinator)
		other := "h"
		for coordinator.PartitionFor(other, 5) == coordinator.PartitionFor("g", 5) {
			other += "h"
		}
		wantEqual(t, "others", do[*kmsg.OffsetCommitResponse](c, commitOf(other, 3, ""), 7).Topics[0].Partitions[0].ErrorCode, 0)
		b.stop()
		b.start()
		c = b.dial()
		if got := committedOffset(c, "g"); got != 1 && got != 2 {
			t.Errorf("after a restart the group is at %d", got)
		}
	})
}

// powerLoss ends the process, and starts it again with the files as they were on disk at that moment.
func (b *box) powerLoss(rnd *rand.Rand) {
	b.t.Helper()
	kept := b.fs.CrashClone(rnd)
	b.stop()
	b.mount(kept)
	b.start()
}

func TestTheCoordinatorFollowsLeadership(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.groupTopic()
		b.ctl.fence(1)
		synctest.Wait()
		c := b.dial()
		hb := kmsg.NewPtrHeartbeatRequest()
		hb.Group = "g"
		wantEqual(t, "no longer the coordinator", do[*kmsg.HeartbeatResponse](c, hb, 4).ErrorCode, codeNotCoordinator)
		b.ctl.unfence(1)
		time.Sleep(time.Second)
		wantEqual(t, "again the coordinator", do[*kmsg.HeartbeatResponse](c, hb, 4).ErrorCode, codeUnknownMemberID)
	})
}

// The tombstones of a group with many offsets are one batch, whatever the size of the topic's segments is, and other groups do not notice them.
func TestAGroupWithManyOffsetsIsDeleted(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.groupTopic()
		b.ctl.addBroker(2)
		c := b.dial()
		wantEqual(t, "smaller segments", alterIn(c, 1, ops(topicResource, group.Topic, "segment.bytes=1048576")), []int16{0})
		const partitions = 6000
		topic := &clusterv1.CreateTopics_Topic{Name: strings.Repeat("x", 200), NumPartitions: -1, ReplicationFactor: -1}
		for p := range int32(partitions) {
			topic.Assignments = append(topic.Assignments, &clusterv1.ReplicaAssignment{Partition: p, BrokerIds: []int32{2}})
		}
		b.ctl.mustDo(&clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{Topics: []*clusterv1.CreateTopics_Topic{topic}}}})
		synctest.Wait()
		for first := int32(0); first < partitions; first += 2000 {
			req := kmsg.NewPtrOffsetCommitRequest()
			rt := kmsg.NewOffsetCommitRequestTopic()
			rt.Topic = topic.Name
			for p := range int32(2000) {
				rp := kmsg.NewOffsetCommitRequestTopicPartition()
				rp.Partition = first + p
				rt.Partitions = append(rt.Partitions, rp)
			}
			req.Group, req.Topics = "g", append(req.Topics, rt)
			for _, p := range do[*kmsg.OffsetCommitResponse](c, req, 7).Topics[0].Partitions {
				if p.ErrorCode != codeNone {
					t.Fatalf("the commit of partition %d: code %d", p.Partition, p.ErrorCode)
				}
			}
		}
		other := "h"
		for coordinator.PartitionFor(other, 5) != coordinator.PartitionFor("g", 5) {
			other += "h"
		}
		joined := b.dial().send(consumerJoin(other, ""), 3)
		synctest.Wait()
		wantEqual(t, "deleted", deleteGroups(c, 2, "g"), []int16{0})
		wantEqual(t, "a member that waited meanwhile", joined().(*kmsg.JoinGroupResponse).ErrorCode, 0)
	})
}
