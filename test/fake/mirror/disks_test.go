package mirror_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// withDisks returns the options of a node with three disks, each with room for less than 6 MiB of mirrored records.
func withDisks() testcluster.Options {
	return testcluster.Options{
		Drives: 2, Capacity: 16 << 20,
		Properties: map[string]string{"mirror.disk.reserve.bytes": "9437184", "cluster.balance.auto": "false"},
	}
}

func TestADryRunComparesAPartitionWithOneDisk(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, withDisks())
		src.CreateTopic("large", 1, -1)
		src.produceBulk("large", 0, 64)
		wantText(t, dst.dryRun().GetRisks(), "a partition is larger")
	})
}

func TestACopyAtItsReserveMovesToAnotherDisk(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, withDisks())
		cordon := func(paths string) {
			results, err := dst.Admin.AlterBrokerConfigs(dst.Ctx, []kadm.AlterConfig{{Name: "cordoned.log.dirs", Value: &paths}}, dst.Nodes[0].ID)
			dst.Must(err)
			dst.Must(results[0].Err)
			time.Sleep(2 * time.Second)
		}
		cordon(testcluster.DrivePath(0) + "," + testcluster.DrivePath(2))
		for _, topic := range []string{"first", "second"} {
			src.CreateTopic(topic, 1, -1)
			src.produceBulk(topic, 0, 32)
		}
		dst.mirrorAll()
		time.Sleep(20 * time.Second)
		cordon(testcluster.DrivePath(0))
		for _, topic := range []string{"first", "second"} {
			awaitSameOffsets(src, dst, topic)
			dst.wantBulk(topic, 0, 32)
		}
	})
}

func TestAMoveBetweenDisksWaitsForAPromotion(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, withDisks())
		for _, topic := range []string{"drained", "requested"} {
			src.CreateTopic(topic, 1, -1)
			src.Produce(topic, 0, "a")
		}
		dst.mirrorAll()
		awaitCopied(src, dst, "drained", "requested")
		n := dst.Nodes[0]
		dirs := n.Node().Replicas().Directories()
		drained, from := dirs.Log("drained", 0).Directory(), dirs.Log("requested", 0).Directory()
		to := dirs.All()[slices.IndexFunc(dirs.All(), func(d *storage.Directory) bool { return d != drained && d != from })]
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		_, err := dst.Admin.AlterBrokerReplicaLogDirs(dst.Ctx, n.ID, kadm.AlterReplicaLogDirsReq{to.Path(): {"requested": {0: {}}}})
		dst.Must(err)
		results, err := dst.Admin.AlterBrokerConfigs(dst.Ctx, []kadm.AlterConfig{{Name: "drained.log.dirs", Value: new(drained.Path())}}, n.ID)
		dst.Must(err)
		dst.Must(results[0].Err)
		promoting := func(topic string) bool {
			return dst.Image().TopicByName(topic).Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_PROMOTING
		}
		dst.Await("the logs have moved", func() bool {
			if from.Log("requested", 0) == nil && promoting("requested") {
				t.Fatal("a move has finished during the promotion")
			}
			described, err := dst.Admin.DescribeBrokerLogDirs(dst.Ctx, n.ID, nil)
			dst.Must(err)
			described.EachPartition(func(p kadm.DescribedLogDirPartition) {
				if p.IsFuture && p.Topic == "drained" && promoting(p.Topic) {
					t.Fatal("an automatic move has started during the promotion")
				}
			})
			return from.Log("requested", 0) == nil && drained.Log("drained", 0) == nil
		})
		dst.awaitWritable("drained")
		dst.awaitWritable("requested")
	})
}

func TestAReplacementNamesThePartitionsThatAreMirroredAgain(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{
			Drives: 1, Properties: map[string]string{"cordoned.log.dirs": testcluster.DrivePath(0)},
		})
		dst.CreateTopic("local", 1, -1)
		dst.Produce("local", 0, "lost")
		src.CreateTopic("copied", 1, -1)
		src.Produce("copied", 0, "kept")
		dst.mirrorAll()
		awaitCopied(src, dst, "copied")
		path := testcluster.DrivePath(1)
		dst.Nodes[0].NewDrive().Mount(path)
		var result *adminv1.ReplaceDiskResponse
		dst.Await("the disk is replaced", func() bool {
			resp, err := client.Call(dst.Ctx, dst.Kafka, &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{
				ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: path, AcceptLoss: true},
			}})
			result = resp.GetReplaceDisk()
			return err == nil
		})
		if strings.Join(result.GetMirrored(), " ") != "copied:0" || len(result.GetEmptied()) < 2 {
			t.Errorf("the result is %v", result)
		}
	})
}

// This test runs on real time, because the stalled append holds the mutex of its log.
func TestAFrozenDiskStopsOnlyItsOwnCopies(t *testing.T) {
	t.Parallel()
	src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Drives: 2, Properties: map[string]string{"disk.stall.timeout.ms": "60000"}})
	topics := []string{"first", "second", "third"}
	for _, topic := range topics {
		src.CreateTopic(topic, 1, -1)
		src.Produce(topic, 0, "before")
	}
	dst.mirrorAll()
	awaitCopied(src, dst, topics...)
	n, topicIn := dst.Nodes[0], map[string]string{}
	dirs := n.Node().Replicas().Directories()
	for _, topic := range topics {
		topicIn[dirs.Log(topic, 0).Directory().Path()] = topic
	}
	frozen, other := topicIn[testcluster.DrivePath(1)], topicIn[testcluster.DrivePath(2)]
	dir, drive := dirs.Log(frozen, 0).Directory(), n.Drive(testcluster.DrivePath(1))

	drive.Faults().Inject(vfstest.Rule{Ops: vfstest.OpWrite, Stall: true})
	src.produceBulk(frozen, 0, 16)
	dst.Await("the disk is blocked", dir.Blocked)
	src.Produce(other, 0, "during")
	awaitCopied(src, dst, other)
	if dir.Err() != nil {
		t.Fatal("the other copy has waited until the disk went offline")
	}
	dst.Await("the copy reports the disk", func() bool { return strings.Contains(dst.describe().String(), "the disk does not respond") })
	drive.Heal()
	awaitCopied(src, dst, topics...)
}

func TestAFrozenDiskDelaysNoOtherLog(t *testing.T) {
	topics := []string{"first", "second", "third"}
	trim := func(c *cluster, topic string) {
		var offsets kadm.Offsets
		offsets.AddOffset(topic, 0, 1, -1)
		_, err := c.Admin.DeleteRecords(c.Ctx, offsets)
		c.Must(err)
	}
	for name, use := range map[string]func(src, dst *cluster, topic string, freeze func()){
		"a new log start": func(src, dst *cluster, topic string, freeze func()) {
			freeze()
			trim(src, topic)
			log := dst.Nodes[0].Node().Replicas().Directories().Log(topic, 0)
			dst.Await("the deletion starts", func() bool { return log.Start() == 1 })
		},
		"a topic that is copied again": func(_, dst *cluster, topic string, freeze func()) {
			freeze()
			dst.Await("the disk is blocked", dst.Nodes[0].Node().Replicas().Directories().Log(topic, 0).Directory().Blocked)
			_, err := dst.Admin.DeleteTopic(dst.Ctx, topic)
			dst.Must(err)
			dst.AwaitImage("the new topic", func(img *metadata.Image) bool { return img.TopicByName(topic) != nil })
		},
		"an undo": func(_, dst *cluster, topic string, freeze func()) {
			dst.failOver(topics...)
			dst.Produce(topic, 0, "drill")
			freeze()
			_, err := dst.undo(true)
			dst.Must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Drives: 2, Properties: map[string]string{"disk.stall.timeout.ms": "30000"}})
				for _, topic := range topics {
					src.CreateTopic(topic, 1, -1)
					src.Produce(topic, 0, "a", "b")
				}
				m := everything()
				m.Groups = nil // a new log start would wait for their offsets, and a checkpoint would reach the frozen disk first
				dst.Must(dst.tryCreate(m))
				awaitCopied(src, dst, topics...)
				dirs, topicIn := dst.Nodes[0].Node().Replicas().Directories(), map[string]string{}
				for _, topic := range topics {
					topicIn[dirs.Log(topic, 0).Directory().Path()] = topic
				}
				frozen, other := topicIn[testcluster.DrivePath(1)], topicIn[testcluster.DrivePath(2)]
				dir, drive := dirs.Log(frozen, 0).Directory(), dst.Nodes[0].Drive(testcluster.DrivePath(1))

				use(src, dst, frozen, func() { drive.Faults().Inject(vfstest.Rule{Ops: vfstest.OpCreate | vfstest.OpRename, Stall: true}) })
				dst.CreateTopic("local", 1, 1)
				dst.Produce("local", 0, "x")
				trim(src, other)
				awaitSameOffsets(src, dst, other)
				if dir.Err() != nil {
					t.Fatal("the other logs have waited until the disk went offline")
				}
				drive.Heal()
				awaitCopied(src, dst, topics...)
			})
		})
	}
}

func TestAMoveBetweenDisksIsNoFailureOfACopy(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		options := withDisks()
		options.Flush = 20 * time.Millisecond
		src, dst := startPair(t, options, options)
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		for _, c := range []*cluster{dst, src} {
			n := c.Nodes[0]
			from := n.Node().Replicas().Directories().Log("t", 0).Directory()
			results, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Name: "drained.log.dirs", Value: new(from.Path())}}, n.ID)
			c.Must(err)
			c.Must(results[0].Err)
			for rounds := 0; rounds < 100; time.Sleep(10 * time.Millisecond) {
				if failures := mirrors.Errors(mirrors.Of(dst.describe()).Topics); len(failures) > 0 {
					t.Fatal(failures)
				}
				if from.Log("t", 0) == nil {
					rounds++
				}
			}
			src.Produce("t", 0, "b")
			awaitCopied(src, dst, "t")
		}
	})
}

func TestAnUndoWaitsForTheEndOfAMove(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		options := withDisks()
		options.Flush = 20 * time.Millisecond
		src, dst := startPair(t, testcluster.Options{}, options)
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.failOver("t")
		n := dst.Nodes[0]
		p, err := n.Node().Replicas().ByName([]byte("t"), 0)
		dst.Must(err)
		drain := []kadm.AlterConfig{{Name: "drained.log.dirs", Value: new(p.LocalLog().Directory().Path())}}
		results, err := dst.Admin.AlterBrokerConfigs(dst.Ctx, drain, n.ID)
		dst.Must(err)
		dst.Must(results[0].Err)
		dst.Await("the replica is paused", p.Opening)
		_, err = dst.undo(true)
		dst.Must(err)
		src.Produce("t", 0, "b")
		awaitCopied(src, dst, "t")
	})
}

func TestADryRunDoesNotCountTheReplicasThatAMoveAdds(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		src.Must(src.Node(3).Stop())
		src.CreateTopic("t", 1, 2)
		src.assign("t", 1, 2, 3)
		wantText(t, dst.dryRun().GetRisks(), "the replication factor is 2 at the source")
	})
}

func TestAnUndoFindsTheNodesThatCannotCopyACompactedLogAgain(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3, Capacity: 64 << 20})
		src.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		src.CreateTopic("plain", 1, -1)
		src.produceBulk("compacted", 0, 2)
		src.produceBulk("plain", 0, 2)
		dst.mirrorAll()
		awaitSameOffsets(src, dst, "compacted")
		awaitSameOffsets(src, dst, "plain")
		dst.failOver("compacted", "plain")
		for _, c := range []struct {
			reserve string
			nodes   int
		}{{"67108864", 3}, {"0", 0}} {
			results, err := dst.Admin.AlterBrokerConfigs(dst.Ctx, []kadm.AlterConfig{{Name: "mirror.disk.reserve.bytes", Value: &c.reserve}})
			dst.Must(err)
			dst.Must(results[0].Err)
			wait.For(t, "a plan with the reserve "+c.reserve, func() error {
				plan, err := dst.undo(false)
				dst.Must(err)
				got := map[string]int{}
				for _, topic := range plan.GetTopics() {
					got[topic.GetName()] = len(topic.GetNodesWithoutRoom())
				}
				if len(got) != 2 || got["compacted"] != c.nodes || got["plain"] != 0 {
					return fmt.Errorf("the numbers of nodes without room are %v", got)
				}
				return nil
			})
		}
	})
}

func TestAnUndoComparesTheCompactedLogOfTheSourceWithTheFreeSpace(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const capacity = 32 << 20
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Capacity: capacity})
		src.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		half := capacity / 2 / bulkSize
		src.produceBulk("compacted", 0, half)
		dst.mirrorAll()
		awaitSameOffsets(src, dst, "compacted")
		dst.failOver("compacted")
		time.Sleep(15 * time.Second)
		nodesWithoutRoom := func() []int32 {
			plan, err := dst.undo(false)
			dst.Must(err)
			return plan.GetTopics()[0].GetNodesWithoutRoom()
		}
		if nodes := nodesWithoutRoom(); len(nodes) != 0 {
			t.Errorf("the log fits into the space that its copy frees, but nodes %v have no room", nodes)
		}
		src.produceBulk("compacted", half, 2*half)
		if nodes := nodesWithoutRoom(); len(nodes) != 1 {
			t.Errorf("the log is as large as the disk, but the nodes without room are %v", nodes)
		}
	})
}

func TestAFullDiskHasNoRoomForAnUndoWithoutAReserve(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const capacity = 32 << 20
		o := testcluster.Options{Capacity: capacity, Properties: map[string]string{"mirror.disk.reserve.bytes": "0"}}
		src, dst := startPair(t, testcluster.Options{}, o)
		src.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		src.produceBulk("compacted", 0, 1)
		dst.mirrorAll()
		awaitSameOffsets(src, dst, "compacted")
		dst.failOver("compacted")
		dst.CreateTopic("local", 1, -1)
		producer := dst.NewClient(kgo.RecordRetries(1), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
		dst.Await("a full disk", func() bool {
			return producer.ProduceSync(dst.Ctx, &kgo.Record{Topic: "local", Value: make([]byte, 512<<10)}).FirstErr() != nil
		})
		dst.Await("a plan without room", func() bool {
			plan, err := dst.undo(false)
			return err == nil && len(plan.GetTopics()[0].GetNodesWithoutRoom()) == 1
		})
	})
}

func TestAnUndoCountsTheSpaceThatADrillFrees(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const capacity = 32 << 20
		o := testcluster.Options{Capacity: capacity, Properties: map[string]string{"mirror.disk.reserve.bytes": fmt.Sprint(capacity / 2)}}
		src, dst := startPair(t, testcluster.Options{}, o)
		src.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		src.CreateTopic("plain", 1, -1)
		src.produceBulk("compacted", 0, 1)
		dst.mirrorAll()
		awaitSameOffsets(src, dst, "compacted")
		awaitSameOffsets(src, dst, "plain")
		dst.failOver("compacted", "plain")
		dst.produceBulk("plain", 0, capacity/2/bulkSize+8)
		time.Sleep(15 * time.Second)
		lacksRoom := func() bool {
			plan, err := dst.undo(false)
			dst.Must(err)
			return len(plan.GetTopics()[0].GetNodesWithoutRoom())+len(plan.GetTopics()[1].GetNodesWithoutRoom()) > 0
		}
		if lacksRoom() {
			t.Error("the node has no room, although the undo frees half of the disk")
		}
		src.produceBulk("plain", 0, capacity/bulkSize)
		if !lacksRoom() {
			t.Error("the node has room, although the backlog of the other topic fills the disk again")
		}
	})
}

func TestAnUndoCountsTheBacklogOfATopicThatTheSourceTiers(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const capacity = 32 << 20
		src, dst := startPair(t, withTiering(storetest.NewMem(), 1, 0), testcluster.Options{Capacity: capacity})
		src.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		src.CreateTopic("history", 1, -1, "remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=2097152")
		src.produceBulk("compacted", 0, 1)
		dst.mirrorAll()
		awaitSameOffsets(src, dst, "compacted")
		awaitSameOffsets(src, dst, "history")
		dst.failOver("compacted", "history")
		src.produceBulk("history", 0, 2*capacity/bulkSize)
		src.awaitEvicted("history", 3*capacity/2/bulkSize)
		dst.Await("a plan without room", func() bool {
			plan, err := dst.undo(false)
			return err == nil && len(plan.GetTopics()[0].GetNodesWithoutRoom())+len(plan.GetTopics()[1].GetNodesWithoutRoom()) == 1
		})
	})
}

func TestAnUndoCountsTheLocalRecordsOfATieredTopicAsFreeSpace(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const capacity = 32 << 20
		standby := withTiering(storetest.NewMem(), 1, 0)
		standby.Capacity = capacity
		src, dst := startPair(t, withTiering(storetest.NewMem(), 1, 0), standby)
		src.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		src.CreateTopic("history", 1, -1, "remote.storage.enable=true", "segment.bytes=1048576")
		src.CreateTopic("events", 1, -1)
		src.produceBulk("compacted", 0, 1)
		src.produceBulk("history", 0, capacity/2/bulkSize)
		dst.mirrorAll()
		for _, topic := range []string{"compacted", "history", "events"} {
			awaitSameOffsets(src, dst, topic)
		}
		dst.failOver("compacted", "history", "events")
		src.produceBulk("events", 0, capacity/2/bulkSize)
		lacksRoom := func(t *adminv1.ReverseMirrorResponse_Topic) bool { return len(t.GetNodesWithoutRoom()) > 0 }
		for _, topics := range [][]string{nil, {"compacted", "events"}} {
			dst.Await("a plan with room", func() bool {
				plan, err := dst.undo(false, topics...)
				return err == nil && !slices.ContainsFunc(plan.GetTopics(), lacksRoom)
			})
		}
	})
}

func TestAnUndoCountsTheBacklogOfATieredTopicWhileUploadsFailOrWait(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const capacity = 32 << 20
		store := storetest.NewFaults(storetest.NewMem())
		src, dst := startPair(t, withTiering(storetest.NewMem(), 1, 0), withTiering(store, 1, capacity))
		src.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		src.CreateTopic("history", 1, -1, "remote.storage.enable=true", "segment.bytes=1048576")
		src.produceBulk("compacted", 0, 1)
		dst.mirrorAll()
		awaitSameOffsets(src, dst, "compacted")
		awaitSameOffsets(src, dst, "history")
		dst.failOver("compacted", "history")
		src.produceBulk("history", 0, 2*capacity/bulkSize)
		awaitRoom := func(what string, want bool) {
			lacksRoom := func(t *adminv1.ReverseMirrorResponse_Topic) bool { return len(t.GetNodesWithoutRoom()) > 0 }
			dst.Await(what, func() bool {
				plan, err := dst.undo(false)
				return err == nil && slices.ContainsFunc(plan.GetTopics(), lacksRoom) != want
			})
		}
		awaitRoom("a plan with room", true)
		heal := store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Fail})
		dst.produceBulk("history", 0, 20)
		awaitRoom("a plan without room", false)
		heal()
		awaitRoom("a plan with room again", true)
		dst.setTopic("history", "remote.copy.lag.ms", "3600000")
		awaitRoom("a plan that counts delayed uploads", false)
		dst.setTopic("history", "remote.copy.lag.ms", "0")
		awaitRoom("a plan without the delay", true)
		dst.setTopic("history", "remote.log.copy.disable", "true")
		awaitRoom("a plan that counts disabled uploads", false)
	})
}

func TestAnUndoCountsANewTieredTopicWhileUploadsFail(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const capacity = 32 << 20
		store := storetest.NewFaults(storetest.NewMem())
		src, dst := startPair(t, withTiering(storetest.NewMem(), 1, 0), withTiering(store, 1, capacity))
		src.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		src.produceBulk("compacted", 0, 1)
		dst.mirrorAll()
		awaitSameOffsets(src, dst, "compacted")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("compacted")
		src.CreateTopic("new", 1, -1, "remote.storage.enable=true")
		src.produceBulk("new", 0, 2*capacity/bulkSize)
		store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Fail})
		dst.CreateTopic("local", 1, -1, "remote.storage.enable=true", "segment.bytes=1048576")
		dst.produceBulk("local", 0, 20)
		dst.Await("a plan without room", func() bool {
			plan, err := dst.undo(false)
			return err == nil && len(plan.GetTopics()[0].GetNodesWithoutRoom()) == 1
		})
	})
}

func TestAnUndoCountsTheTopicsThatItsMirrorStartsToCopy(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const capacity = 32 << 20
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Capacity: capacity})
		src.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		src.produceBulk("compacted", 0, 1)
		dst.mirrorAll()
		awaitSameOffsets(src, dst, "compacted")
		dst.failOver()
		src.CreateTopic("new", 1, -1)
		src.produceBulk("new", 0, capacity/bulkSize)
		dst.Await("a plan without room", func() bool {
			plan, err := dst.undo(false)
			return err == nil && len(plan.GetTopics()[0].GetNodesWithoutRoom()) == 1
		})
	})
}

func TestAFollowerAtTheReserveOfItsDiskStaysReady(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const capacity = 32 << 20
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3, Capacity: capacity})
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "first")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		follower := dst.Node(dst.Image().TopicByName("t").Partitions[0].Leader%3 + 1)
		resized, err := dst.Admin.AlterBrokerConfigs(dst.Ctx, []kadm.AlterConfig{{Name: "mirror.disk.reserve.bytes", Value: new(fmt.Sprint(capacity))}}, follower.ID)
		dst.Must(err)
		dst.Must(resized[0].Err)
		time.Sleep(15 * time.Second)
		src.Produce("t", 0, "second")
		dst.AwaitImage("the smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 2 })
		wait.For(t, "the probe", func() error { return follower.Node().CaughtUp(dst.Ctx) })
	})
}
