package group

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

func TestStreamsRolesChangeInPlace(t *testing.T) {
	r := newStreamsRig(t)
	a, b := r.thread("a", "p"), r.thread("b", "q")
	r.want(r.stream(3, a), "[4+0]")
	r.want(b.step(), "0+2")
	r.want(a.step(), "2+2")
	r.want(r.stream(3, b), "[0+2]") // a has not confirmed yet
	r.want(r.stream(3, a, b), "[2+2 2+2]")
	a.stop()
	b.lossy = true
	b.step().lossy = false
	r.want(b.step(), "4+0")
}

func TestStreamsInitialDelayGathersMembersAndTheirState(t *testing.T) {
	r := newStreamsRig(t)
	r.view.settings["streams.initial.rebalance.delay.ms"] = "3000"
	a, b, stored := r.thread("a", "p"), r.thread("b", "q"), streams.Tasks{{Subtopology: "0"}, {Subtopology: "0", Partition: 1}}
	b.req.Offsets.Restored = []streams.TaskOffset{{Task: stored[0]}, {Task: stored[1]}}
	r.want(r.stream(3, a, b), "[0+0 0+0]")
	r.want(a.last.Statuses[0].Code, fmt.Sprint(streams.AssignmentDelayed))
	r.want(r.stream(1, a, b), "[2+2 2+2]")
	r.want(streams.AssignmentOf(b.owned).Active, fmt.Sprint(stored))
}

func TestStreamsTopicCreationBacksOff(t *testing.T) {
	r := newStreamsRig(t)
	r.view.setTopic("log", 0)
	a := r.thread("a", "p")
	var attempts []int
	for second := range 130 {
		if r.stream(1, a); len(a.last.Create) > 0 {
			if attempts = append(attempts, second); second > 0 { // the first outcome is lost
				r.do(r.m.InternalTopicsCreated(r.when(), "g", errors.New("denied")))
			}
		}
	}
	r.want(attempts, "[0 30 31 33 37 45 61 91 121]")
	r.want(r.status(), "streams NotReady")
	r.view.setTopic("log", 4)
	r.want(r.stream(2, a), "[4+0]")
}

func TestStreamsTakeoverKeepsEndpointsAndRequestsTheDescription(t *testing.T) {
	r := newStreamsRig(t)
	a := r.thread("a", "p")
	a.req.Endpoint = &streams.Endpoint{Host: "localhost", Port: 1}
	requests := func(seconds int) (n int) {
		for range seconds {
			if r.stream(1, a); a.last.WantsDescription {
				n++
			}
		}
		return n
	}
	r.want(requests(60), "2")
	update := DescriptionUpdate{Group: "g", MemberID: "a", Description: &kmsg.TopologyDescription{}, Bytes: 1000}
	r.do(r.m.UpdateTopologyDescription(r.when(), update, func(err error) { r.wantErr(err, nil) }))
	r.want(requests(60), "0")

	a.req.DirectoryEpoch = a.last.Directory.Epoch
	r.reload(coordinator.ErrNotCoordinator)
	r.want(requests(1), "1")
	r.want(a.last.Directory, "<nil>")
	r.stream(3, r.thread("b", "q"), a)
	r.want(a.last.Directory.Entries, "[{{localhost 1} [{t [0 1]}] [{t [2 3]}]}]")
}

func TestStreamsHeartbeatAtRestNeedsNoLog(t *testing.T) {
	r := newStreamsRig(t)
	a, b := r.stream(3, r.thread("a", "p"))[0], r.thread("b", "q")
	now, records := r.when(), len(r.log)
	now.Stalled = true
	r.do(r.m.StreamsHeartbeat(now, a.request(), a.accept))
	r.do(r.m.StreamsHeartbeat(now, b.request(), b.accept))
	r.wantErr(a.last.Err, nil)
	r.wantErr(b.last.Err, coordinator.ErrUnavailable)
	r.want(len(r.log)-records, "0")
}

func TestStreamsOffsetsExpireOnlyWithoutMembers(t *testing.T) {
	r := newStreamsRig(t)
	r.o.Retention, r.o.RetentionCheck, r.o.Deleted = time.Minute, 10*time.Second, func([16]byte) bool { return false }
	r.reload(nil)
	a := r.thread("a", "p").step()
	r.wantErr(a.commit(0), nil)
	r.stream(200, a)
	a.stop()
	r.live(50)
	r.want(len(r.m.latestOffsets("g")), "1")
	r.live(30)
	r.want(compactLog(r.log, len(r.log), false), "[]")
}

func TestStreamsGroupThatFollowsAMirrorForgetsItsTopology(t *testing.T) {
	r := newStreamsRig(t)
	drill := r.thread("a", "p").step()
	r.wantErr(drill.commit(0), nil)
	committed := r.m.latestOffsets("g")[TopicPartition{"t", 0}]
	copyOffset := func() {
		same := Offset{Topic: "t", TopicID: committed.TopicID, Offset: committed.Offset, LeaderEpoch: committed.LeaderEpoch}
		r.do(r.m.CopyOffsets(r.when(), "g", []CopiedOffset{{Offset: same}}, func(a CopyAnswer) { r.wantErr(a.Err, nil) }))
	}
	upgraded := func() error {
		c := r.thread("b", "p")
		var err error
		c.topology, err = streams.NewTopology(0, []streams.Subtopology{{ID: "0", Sources: []string{"t", "log"}}})
		r.wantErr(err, nil)
		return c.step().last.Err
	}
	copyOffset() // the group has a member
	drill.stop()
	r.wantErr(upgraded(), ErrInvalidRequest)

	copyOffset()
	r.reload(nil)
	r.wantErr(upgraded(), nil)
	if got := r.m.latestOffsets("g")[TopicPartition{"t", 0}]; got.Offset != committed.Offset {
		t.Errorf("the offset is %d, want %d", got.Offset, committed.Offset)
	}
}

func TestStreamsGroupRecoversFromMissingRecords(t *testing.T) {
	for _, missing := range []int16{
		streams.KeyGroup, streams.KeyProfile, streams.KeyTargetEpoch, streams.KeyCurrent, streams.KeyTopology,
	} {
		r := newStreamsRig(t)
		threads := r.stream(5, r.thread("a", "p"), r.thread("b", "q"))
		r.log = slices.DeleteFunc(r.log, func(record coordinator.Record) bool {
			key, _ := ParseKey(record.Key)
			return key.Version == missing
		})
		r.reload(coordinator.ErrNotCoordinator)
		r.do(r.m.DescribeStreams("g", func(_ StreamsDescription, err error) { r.wantErr(err, nil) }))
		r.want(r.stream(10, threads...), "[2+2 2+2]")
	}
}

func TestStreamsGroupLimits(t *testing.T) {
	r := newStreamsRig(t)
	r.view.settings["streams.max.size"] = "1"
	a := r.thread("a", "p").step()
	r.wantErr(r.thread("b", "p").step().last.Err, ErrGroupLimit)
	a.stop()

	r.view.setTopic("t", 300_000)
	r.view.setTopic("log", 300_000)
	before := r.m.Dump()
	r.wantErr(r.thread("c", "p").step().last.Err, ErrGroupLimit) // the assignment exceeds one batch
	r.want(r.m.Dump(), before)
}

func TestInventedStreamsMembersStayWithinTheAccount(t *testing.T) {
	const limit = 2 << 20
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	for name, inflate := range map[string]func(*thread){
		"groups":   func(*thread) {},
		"tags":     func(c *thread) { c.req.Tags = make([]streams.KeyValue, 1000) },
		"offsets":  func(c *thread) { c.req.Offsets.End = make([]streams.TaskOffset, 1000) },
		"endpoint": func(c *thread) { c.req.Endpoint = &streams.Endpoint{Host: strings.Repeat("h", 30_000)} },
		"topology": func(c *thread) {
			s := streams.Subtopology{ID: "0", Sources: []string{"t"}}
			for i := range 300 {
				s.Changelogs = append(s.Changelogs, streams.InternalTopic{Name: fmt.Sprint(i)})
			}
			c.topology, _ = streams.NewTopology(0, []streams.Subtopology{s})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStreamsRig(t)
			r.o.Account.maxBytes = limit
			member, before := r.thread("a", "p").step(), heap()
			var err error
			for i := 0; err == nil && i < 1000; i++ {
				c := r.thread("m", "p")
				c.req.Group = fmt.Sprint(i)
				inflate(c)
				err, r.log = c.step().last.Err, nil
			}
			r.wantErr(err, ErrNoRoom)
			if grown := heap() - before; grown > limit*5/4 {
				t.Errorf("the heap grew by %d bytes under a limit of %d", grown, limit)
			}
			r.wantErr(member.step().last.Err, nil)
		})
	}
}
