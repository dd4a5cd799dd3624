package objectstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/client/restores"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// stopped is the newest point of a cluster that no longer runs.
type stopped struct {
	t       *testing.T
	store   *store
	cluster string
	archive *archive.Archive
	index   *point.Index
	image   *metadata.Image
}

// stop writes a last point, and kills the cluster.
func (c *cluster) stop(backups *store) *stopped {
	c.backUp()
	img := c.Image()
	s := &stopped{t: c.T, store: backups, cluster: img.ClusterID(), archive: archive.New(backups, img.ClusterID()), image: img}
	var err error
	s.index, err = s.archive.Load(c.Ctx, img.Backup().Complete)
	c.Must(err)
	c.Kill()
	return s
}

func (s *stopped) log(topic string, partition int32) *point.Log {
	return s.index.Log(s.image.TopicByName(topic).ID, partition)
}

// extent returns the extent of a partition that has an offset.
func (s *stopped) extent(topic string, partition int32, offset int64) archive.Range {
	return s.archive.Ranges(s.log(topic, partition), offset)[0]
}

func (s *stopped) tiered(topic string) archive.Tiered {
	tiered, err := s.archive.Tiered(s.t.Context(), s.log(topic, 0))
	testcluster.Must(s.t, err)
	return tiered
}

// remove deletes objects until undo is called.
func (s *stopped) remove(keys ...string) (undo func()) {
	intact := map[string][]byte{}
	for _, key := range keys {
		content, err := objectstore.ReadAll(s.t.Context(), s.store, key, point.MaxSize)
		testcluster.Must(s.t, errors.Join(err, s.store.Delete(s.t.Context(), key)))
		intact[key] = content
	}
	return func() {
		for key, content := range intact {
			testcluster.Must(s.t, objectstore.PutBytes(s.t.Context(), s.store, key, content))
		}
	}
}

// corrupt changes a byte near the start of a range until undo is called.
func (s *stopped) corrupt(r archive.Range) (undo func()) {
	flip := func() {
		content, err := objectstore.ReadAll(s.t.Context(), s.store, r.Key, point.MaxSize)
		testcluster.Must(s.t, err)
		content[r.Pos+20] ^= 1
		testcluster.Must(s.t, objectstore.PutBytes(s.t.Context(), s.store, r.Key, content))
	}
	flip()
	return flip
}

func (s *stopped) restoreCluster() *cluster {
	return start(s.t, setup{store: newStore("own"), from: s.store})
}

func (s *stopped) restoreTopic(name string) *cluster {
	c := start(s.t, setup{store: s.store})
	c.startRestore(&restoreRequest{Topic: name, Cluster: s.cluster})
	return c
}

// skipLost waits until the restores have stopped at exactly the wanted ranges, checks that they stay there, and skips them.
func (c *cluster) skipLost(want ...string) {
	c.T.Helper()
	var stalled []restores.Stalled
	check := func() error {
		topics, err := restores.Describe(c.Ctx, c.Kafka)
		stalled = restores.StalledIn(topics...)
		var got []string
		for _, s := range stalled {
			for _, r := range s.GetLost() {
				got = append(got, strings.TrimSpace(fmt.Sprintf("%s: %d to %d %s", s.Topic.GetTopic(), r.GetStart(), r.GetEnd()-1, r.GetTopic())))
			}
		}
		if err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("they are %q: %v, %v", got, topics, err)
		}
		return nil
	}
	wait.For(c.T, fmt.Sprintf("the lost ranges %q", want), check)
	time.Sleep(time.Second) // several attempts
	c.Must(check())
	if text := c.problems(stalled[0].GetLeader()); !strings.Contains(text, "backup skip-lost") {
		c.T.Errorf("the problems do not name the remedy: %s", text)
	}
	c.Must(restores.SkipLost(c.Ctx, c.Kafka, stalled))
}

func TestARestoreRecoversAllOtherRecords(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		keys := source.createTiered("t", 1) // offsets 0 and 1 are tiered
		for _, key := range []string{"a", "b"} {
			source.backUp()
			source.Produce("t", 0, key)
			keys = append(keys, key)
		}
		s := source.stop(backups)
		tiered := s.tiered("t")
		root := archive.Range{Key: tiered.Keys[0]}
		for name, c := range map[string]struct {
			damage   func() (undo func())
			from, to int // the lost offsets
		}{
			"no extent":             {func() func() { return s.remove(s.extent("t", 0, 3).Key) }, 3, 4},
			"corrupt last extent":   {func() func() { return s.corrupt(s.extent("t", 0, 4)) }, 4, 5},
			"no tiered object":      {func() func() { return s.remove(tiered.Ranges[0].Key) }, 0, 1},
			"corrupt tiered object": {func() func() { return s.corrupt(tiered.Ranges[1]) }, 1, 2},
			"corrupt manifest":      {func() func() { return s.corrupt(root) }, 0, 0},
			"no tiered prefix":      {func() func() { return s.remove(root.Key, tiered.Ranges[0].Key, tiered.Ranges[1].Key) }, 0, 2},
		} {
			t.Log(name)
			undo := c.damage()
			for _, restore := range []func() *cluster{s.restoreCluster, func() *cluster { return s.restoreTopic("t") }} {
				restored := restore()
				if c.from < c.to {
					restored.skipLost(fmt.Sprintf("t: %d to %d", c.from, c.to-1))
				}
				restored.Produce("t", 0, "new")
				restored.AwaitImage("the copy of the history", func(img *metadata.Image) bool { return !img.NeedsRestoreSource() })
				restored.wantKeys("t", 0, slices.Concat(keys[:c.from], keys[c.to:], []string{"new"})...)
				if start, end := restored.offsets("t", 0); start != 0 || end != 6 {
					t.Errorf("%s: the offsets are %d to %d", name, start, end)
				}
				restored.Kill()
			}
			undo()
		}
	})
}

func TestALostMarkerCommitsNothing(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		source.CreateTopic("t", 1, 1)
		first, second := source.begin("first"), source.begin("second")
		source.ProduceWith(first, "t", 0, "aborted")
		source.ProduceWith(second, "t", 0, "spans the gap")
		source.backUp()
		source.Must(first.EndTransaction(source.Ctx, kgo.TryAbort))
		wait.For(t, "the marker at offset 2", func() error {
			ends, err := source.Admin.ListEndOffsets(source.Ctx, "t")
			if end, _ := ends.Lookup("t", 0); end.Offset != 3 {
				return fmt.Errorf("the end is %d, %v", end.Offset, err)
			}
			return nil
		})
		source.backUp()
		source.Produce("t", 0, "in the way of the second marker")
		source.Produce("t", 0, "plain")
		source.Must(first.BeginTransaction())
		source.ProduceWith(first, "t", 0, "committed")
		source.Must(errors.Join(first.EndTransaction(source.Ctx, kgo.TryCommit), second.EndTransaction(source.Ctx, kgo.TryCommit)))
		source.offsets("t", 0)
		source.commitOffset("g", "t", 2)
		s := source.stop(backups)

		s.corrupt(s.extent("t", 0, 2))
		c := start(t, setup{from: backups, Options: testcluster.Options{Nodes: 3}})
		c.skipLost("t: 2 to 2")
		c.skipLost("t: 3 to 3")
		c.awaitRestored()
		c.wantKeys("t", 0, "plain", "committed")
		member := c.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
		if records := member.PollFetches(c.Ctx).Records(); len(records) == 0 || string(records[0].Key) != "plain" {
			t.Errorf("a group with an offset in the gap continues with %v", records)
		}
	})
}

func TestCoordinatorsOpenWithoutLostRecords(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		source.CreateTopic("t", 1, 1)
		source.Produce("t", 0, "a", "b")
		source.commitOffset("g", "t", 1)
		producer := source.begin("id")
		_, _, err := producer.ProducerID(source.Ctx)
		source.Must(err)
		source.backUp()
		source.commitOffset("g", "t", 2)
		source.ProduceWith(producer, "t", 0, "the coordinator does not know of this transaction")
		s := source.stop(backups)

		last := func(topic, key string) (r archive.Range, offsets string) {
			partition := coordinator.PartitionFor(key, 2)
			r = s.extent(topic, partition, s.log(topic, partition).End-1)
			return r, fmt.Sprintf("%d to %d", r.Start, r.End-1)
		}
		commit, lostCommit := last(metadata.OffsetsTopic, "g")
		state, lostState := last(metadata.TransactionStateTopic, "id")
		s.corrupt(commit)
		s.corrupt(state)

		c := s.restoreCluster()
		c.skipLost("__consumer_offsets: "+lostCommit, "__transaction_state: "+lostState, "t: "+lostState+" __transaction_state")
		c.wantCommitted("g", "t", 1)
		again := c.begin("id")
		c.ProduceWith(again, "t", 0, "new")
		c.Must(again.EndTransaction(c.Ctx, kgo.TryCommit))
		c.wantKeys("t", 0, "a", "b", "new")
		if id, _, err := again.ProducerID(c.Ctx); err != nil || id < s.image.NextProducerID() {
			t.Errorf("the producer continues with ID %d, whose latest epoch is lost: %v", id, err)
		}

		c = start(t, setup{store: backups})
		req := &restoreRequest{Topic: "t", Cluster: s.cluster, Offsets: true}
		if _, err := c.tryRestore(c.Kafka, req); err == nil || !strings.Contains(err.Error(), lostCommit+" of __consumer_offsets") {
			t.Errorf("without consent, the error is %v", err)
		}
		req.AllowLostOffsets = true
		wantOffsets(t, c.startRestore(req), "g=1")
		c.skipLost("t: " + lostState + " __transaction_state")
		c.wantKeys("t", 0, "a", "b")
	})
}

// The source loses its manifest after the partition has opened, and before its history is copied.
func TestAnOpenPartitionRebuildsTheManifestOfItsSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		keys := source.createTiered("t", 1) // offsets 0 and 1 are tiered
		s := source.stop(backups)
		tiered := s.tiered("t")
		for lost, removed := range [][]string{{tiered.Keys[0]}, {tiered.Keys[0], tiered.Ranges[0].Key}} {
			own := newStore("own")
			heal := own.Inject(storetest.Rule{Ops: storetest.Put, Key: metadata.FormatID(s.image.TopicByName("t").ID), Mode: storetest.Fail})
			restored := start(t, setup{store: own, from: backups})
			restored.awaitRestored()
			undo := s.remove(removed...)
			heal()
			if lost > 0 {
				restored.skipLost("t: 0 to 0")
			}
			restored.AwaitImage("the copy of the history", func(img *metadata.Image) bool { return !img.NeedsRestoreSource() })
			restored.wantKeys("t", 0, keys[lost:]...)
			if start, _ := restored.offsets("t", 0); start != 0 {
				t.Errorf("the log starts at offset %d", start)
			}
			restored.Kill()
			undo()
		}
	})
}

func TestARestoreReadsTheCopyOfALostIndex(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		source.CreateTopic("t", 1, 1)
		source.Produce("t", 0, "a")
		s := source.stop(backups)
		p := s.image.Backup().Complete
		key := point.IndexOf(p).Key(s.cluster, point.KindIndex)
		s.remove(key)
		report, err := s.archive.Verify(t.Context(), p, func(_, _ int64) {})
		if err != nil || len(report.Faults) != 1 || report.Faults[0].Key != key || !report.Faults[0].HasCopy || report.Objects != 1 {
			t.Errorf("the verification reports %+v, %v", report, err)
		}
		s.restoreCluster().wantKeys("t", 0, "a")
	})
}

func TestANewLeaderKnowsTheConsent(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3, "backup.enable=false")
		w.CreateTopic("t", 1, 3)
		for _, key := range []string{"lost", "intact"} {
			w.Produce("t", 0, key)
			w.backUp()
		}
		ranges := w.archive.Ranges(w.log(w.points()[1], "t", 0), 0)
		w.store.remove(t, ranges[0].Key)
		w.startRestore(&restoreRequest{Topic: "t", NewName: "new"})
		var stalled []restores.Stalled
		w.Await("the loss", func() bool {
			topics, _ := restores.Describe(w.Ctx, w.Kafka)
			stalled = restores.StalledIn(topics...)
			return len(stalled) == 1
		})
		heal := w.store.Inject(storetest.Rule{Ops: storetest.Get, Key: ranges[1].Key, Mode: storetest.Fail})
		w.Must(restores.SkipLost(w.Ctx, w.Kafka, stalled))
		w.Node(stalled[0].GetLeader()).Kill()
		topics, err := restores.Describe(w.Ctx, w.Kafka)
		w.Must(err)
		// The failover may be faster than the request.
		if topics[0].GetPending()[0].GetLeader() == stalled[0].GetLeader() && restores.Unreported(topics...) == nil {
			t.Errorf("without the leader, the restores are %v", topics)
		}
		heal()
		w.wantKeys("new", 0, "intact")
	})
}

// The leader that completes a partition of __transaction_state has not skipped its gap itself.
func TestAnEarlierLeadersGapOutdatesProducers(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups, Options: testcluster.Options{
			Properties: map[string]string{"transaction.state.log.num.partitions": "1"},
		}})
		for _, id := range []string{"id", "id", "other", "other"} {
			_, _, err := source.begin(id).ProducerID(source.Ctx)
			source.Must(err)
			source.backUp()
		}
		s := source.stop(backups)
		ranges := s.archive.Ranges(s.log(metadata.TransactionStateTopic, 0), 0)
		s.corrupt(ranges[1])
		undo := s.corrupt(ranges[3])

		c := s.restoreCluster()
		var stalled []restores.Stalled
		awaitLosses := func(n int) {
			c.Await("the lost ranges", func() bool {
				topics, _ := restores.Describe(c.Ctx, c.Kafka)
				stalled = restores.StalledIn(topics...)
				return len(stalled) == 1 && len(stalled[0].GetLost()) == n && (n == 2 || stalled[0].GetPosition() == ranges[3].Start)
			})
		}
		awaitLosses(2)
		stalled[0].Lost = stalled[0].GetLost()[:1]
		c.Must(restores.SkipLost(c.Ctx, c.Kafka, stalled))
		awaitLosses(1)
		c.Node(1).Stop()
		undo()
		c.StartAll()
		c.awaitRestored()
		if id, _, err := c.begin("id").ProducerID(c.Ctx); err != nil || id < s.image.NextProducerID() {
			t.Errorf("the producer continues with ID %d, whose latest epoch is lost: %v", id, err)
		}
	})
}

func TestALeaderWithoutItsFollowerSkipsNoRecords(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups, nodes := newStore("backups"), testcluster.Options{Nodes: 3}
		source := start(t, setup{store: backups, Options: nodes})
		source.CreateTopic("t", 1, 2, "min.insync.replicas=2")
		keys := []string{"a", "b", "c"}
		for _, key := range keys {
			source.Produce("t", 0, key)
			source.backUp()
		}
		s := source.stop(backups)
		replace := s.remove(s.extent("t", 0, 1).Key)

		c := start(t, setup{store: backups, Options: nodes})
		c.startRestore(&restoreRequest{Topic: "t", Cluster: s.cluster})
		c.awaitPending("t", func(p *adminv1.PartitionRestore) bool { return len(p.GetLost()) > 0 })
		state := func() *metadata.Partition { return c.Image().TopicByName("t").Partitions[0] }
		leader, follower := c.Node(state().Replicas[0]), c.Node(state().Replicas[1])
		c.Must(follower.Stop())
		c.skipLost("t: 1 to 1")
		time.Sleep(time.Second)
		leader.Kill()
		replace()
		follower.Start()
		time.Sleep(30 * time.Second) // for its election and its download
		leader.Start()
		c.awaitRestored()
		size := func(n *testcluster.Node) int64 { return n.Node().Replicas().Directories().Log("t", 0).Size() }
		if size(leader) != size(follower) {
			t.Errorf("the replicas have %d and %d bytes", size(leader), size(follower))
		}
		c.wantKeys("t", 0, keys...)
	})
}
