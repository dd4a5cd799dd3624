package replica

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// ledPartition is a leadership of broker 1 over brokers 1 to 3, which are registered with the epochs 11 to 13, and a log of 100 records.
func ledPartition(t *testing.T, isr ...int32) (*leadership, *moment) {
	t.Helper()
	recs := []*metadata.Record{}
	for id := int32(1); id <= 3; id++ {
		recs = append(recs, metadata.BrokerRecord(&metadata.Broker{
			ID: id, Epoch: 10 + int64(id), Incarnation: metadata.ID{byte(id)}, Directories: []metadata.ID{{15: byte(200 + id)}}, Listeners: []metadata.Listener{{Host: "h", Port: 1}},
		}))
	}
	img, _ := metadata.Empty().Apply(1, recs)
	m := &moment{end: 100, synced: 100, now: time.Unix(1000, 0), lag: 10 * time.Second, img: img}
	p := &metadata.Partition{Leader: 1, LeaderEpoch: 5, PartitionEpoch: 7, Replicas: []int32{1, 2, 3}, Directories: make([]metadata.ID, 3), ISR: isr}
	return lead(1, p, 2, 90, m.now), m
}

func at(replica int32, end, synced int64) *FollowerFetch {
	return &FollowerFetch{Broker: replica, BrokerEpoch: 10 + int64(replica), End: end, Flushed: synced}
}

func TestFetchesThatDoNotCount(t *testing.T) {
	l, m := ledPartition(t, 1, 2, 3)
	late, early := at(2, 100, 100), at(2, 100, 100)
	late.BrokerEpoch, early.BrokerEpoch = 9, 99
	if err := l.note(late, m); !errors.Is(err, ErrStaleBroker) {
		t.Errorf("a fetch of the process before: %v", err)
	}
	if err := l.note(at(4, 100, 100), m); !errors.Is(err, ErrNotReplica) {
		t.Errorf("a fetch of another broker: %v", err)
	}
	if err := l.note(early, m); err != nil {
		t.Errorf("a fetch of a process that the image does not know yet: %v", err)
	}
	if err := l.note(at(3, 100, 100), m); err != nil {
		t.Error(err)
	}
	if hw, moves := l.watermark(m); moves {
		t.Errorf("the watermark goes to %d without broker 2", hw)
	}
}

// The watermark is the least of what the ISR has on its disks, or with write.caching in its logs.
func TestWatermarkIsWhatTheISRHas(t *testing.T) {
	l, m := ledPartition(t, 1, 2, 3)
	for _, p := range []*FollowerFetch{at(2, 98, 96), at(3, 99, 97)} {
		if err := l.note(p, m); err != nil {
			t.Fatal(err)
		}
	}
	m.synced = 95
	if hw, moves := l.watermark(m); !moves || hw != 95 {
		t.Errorf("flushed: %d, %v", hw, moves)
	}
	m.caching = true
	if hw, moves := l.watermark(m); !moves || hw != 98 {
		t.Errorf("with write.caching: %d, %v", hw, moves)
	}
}

func TestFollowersLeaveAfterALag(t *testing.T) {
	l, m := ledPartition(t, 1, 2, 3)
	m.now = m.now.Add(m.lag)
	if got := l.change(0, m, false); got != nil {
		t.Errorf("a new leader asks for %v before the followers had the time of a lag", got)
	}
	if err := l.note(at(2, 100, 100), m); err != nil {
		t.Fatal(err)
	}
	m.now = m.now.Add(time.Second)
	if got := l.change(0, m, true); got != nil {
		t.Errorf("nobody is to be taken out, and %v is asked for", got)
	}
	if got := l.change(0, m, false); !slices.Equal(got, []member{{id: 1}, {id: 2, brokerEpoch: 12}}) {
		t.Errorf("asked for %v", got)
	}
	if _, moves := l.watermark(m); moves {
		t.Error("the watermark moves before the controller has taken broker 3 out")
	}
	l.follow(&metadata.Partition{Leader: 1, LeaderEpoch: 5, PartitionEpoch: 8, Replicas: []int32{1, 2, 3}, Directories: make([]metadata.ID, 3), ISR: []int32{1, 2}}, 2)
	if hw, moves := l.watermark(m); !moves || hw != 100 {
		t.Errorf("the watermark without broker 3: %d, %v", hw, moves)
	}
}

// The leader's disk is slow. That may be why a follower lacks records, and not why one is silent.
func TestASlowLeaderKeepsWhoFetches(t *testing.T) {
	l, m := ledPartition(t, 1, 2, 3)
	m.end, m.synced, m.slow = 200, 200, true
	for range 15 {
		if got := l.change(0, m, false); got != nil && m.now.Sub(time.Unix(1000, 0)) <= m.lag {
			t.Fatalf("%v is asked for before the time of a lag", got)
		}
		m.now = m.now.Add(time.Second)
		if err := l.note(at(2, 150, 150), m); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(l.proposed, []int32{1, 2}) {
		t.Errorf("asked for %v", l.proposed)
	}
}

// A follower stands still for a second, is fenced, and comes back as the same process. Nobody waits for it before it has caught up.
func TestTheWatermarkDoesNotWaitForOneThatReturns(t *testing.T) {
	l, m := ledPartition(t, 1, 2, 3)
	note := func(f *FollowerFetch) {
		t.Helper()
		if err := l.note(f, m); err != nil {
			t.Fatal(err)
		}
	}
	note(at(2, 100, 100))
	note(at(3, 100, 100))
	l.follow(&metadata.Partition{Leader: 1, LeaderEpoch: 5, PartitionEpoch: 8, Replicas: []int32{1, 2, 3}, Directories: make([]metadata.ID, 3), ISR: []int32{1, 2}}, 2)
	m.now, m.end, m.synced = m.now.Add(time.Second), 200, 200
	note(at(2, 200, 200))
	note(at(3, 100, 100))
	if hw, moves := l.watermark(m); !moves || hw != 200 {
		t.Errorf("the watermark is %d, %v, want 200", hw, moves)
	}
	note(at(3, 200, 200))
	if got := l.change(200, m, true); len(got) != 3 {
		t.Errorf("it has everything, and %v is asked for", got)
	}
}

// An answer of the controller can be quicker than the image with a greater minimum ISR, by which the controller lets the removed replicas lead. So the
// watermark waits for them until the image with the smaller ISR is there.
func TestTheISRIsThatOfTheImage(t *testing.T) {
	l, m := ledPartition(t, 1, 2, 3)
	if err := l.note(at(3, 90, 90), m); err != nil {
		t.Fatal(err)
	}
	m.now = m.now.Add(m.lag + time.Second)
	if err := l.note(at(2, 100, 100), m); err != nil {
		t.Fatal(err)
	}
	if got := l.change(90, m, false); !slices.Equal(got, []member{{id: 1}, {id: 2, brokerEpoch: 12}}) {
		t.Fatalf("asked for %v", got)
	}
	l.handleResponse(7, 8, metadata.CodeNone)
	if hw, _ := l.watermark(m); hw > 90 {
		t.Errorf("the watermark is %d, and broker 3 may lead with 90 records", hw)
	}
	l.follow(&metadata.Partition{Leader: 1, LeaderEpoch: 5, PartitionEpoch: 8, Replicas: []int32{1, 2, 3}, Directories: make([]metadata.ID, 3), ISR: []int32{1, 2}, ELR: []int32{3}}, 3)
	if hw, moves := l.watermark(m); moves {
		t.Errorf("the watermark goes to %d below the minimum ISR", hw)
	}
}

// Below the minimum ISR the watermark is old, so that a follower must have caught up with the log to enter.
func TestAFollowerEntersWhenItHasCaughtUp(t *testing.T) {
	l, m := ledPartition(t, 1)
	if err := l.note(at(2, 91, 91), m); err != nil {
		t.Fatal(err)
	}
	if got := l.change(50, m, false); got != nil {
		t.Errorf("a follower that is behind the log is to enter: %v", got)
	}
	if _, moves := l.watermark(m); moves {
		t.Error("the watermark moves below the minimum ISR")
	}
	m.end, m.synced = 110, 110
	if err := l.note(at(2, 100, 100), m); err != nil { // where the log ended at its fetch before
		t.Fatal(err)
	}
	if got := l.change(50, m, false); !slices.Equal(got, []member{{id: 1}, {id: 2, brokerEpoch: 12}}) {
		t.Errorf("asked for %v", got)
	}
	if l.enough() || !l.stillEnough() {
		t.Error("a follower that was asked for counts after an append, not before it")
	}
	l.handleResponse(7, 0, metadata.CodeIneligibleReplica)
	if got := l.change(50, m, false); got != nil {
		t.Errorf("asked again on the same image: %v", got)
	}
}

// A replica whose log begins before the leader's would show deleted records again if it were elected. So it enters the ISR when it has followed, and
// records count as deleted when every replica that can be elected has.
func TestDeletedRecordsStayDeleted(t *testing.T) {
	l, m := ledPartition(t, 1, 2)
	m.start = 40
	for _, start := range []int64{39, m.start} {
		enters := start == m.start
		for _, id := range []int32{2, 3} {
			f := at(id, 100, 100)
			f.Start = start
			if err := l.note(f, m); err != nil {
				t.Fatal(err)
			}
		}
		if got := l.lowWatermark(m.start, m.img); got != start {
			t.Errorf("records are deleted up to %d, and a replica begins at %d", got, start)
		}
		if got := l.belongs(l.find(3), 90, m, false); got != enters {
			t.Errorf("a follower that begins at %d where the leader begins at 40 belongs into the ISR: %v", start, got)
		}
	}
	gone := *m.img.Broker(2)
	gone.Fenced = true
	img, _ := m.img.Apply(2, []*metadata.Record{metadata.BrokerRecord(&gone)})
	l.find(2).start = 10
	for _, p := range []struct {
		isr, elr []int32
		low      int64
	}{{[]int32{1, 2, 3}, nil, 10}, {[]int32{1, 3}, []int32{2}, 10}, {[]int32{1, 3}, nil, 40}} {
		l.isr, l.elr = p.isr, p.elr
		if got := l.lowWatermark(m.start, img); got != p.low {
			t.Errorf("broker 2 is away and begins at 10, ISR %v, ELR %v: records are deleted up to %d, want %d", p.isr, p.elr, got, p.low)
		}
	}
}

// While the partition is durable, write.caching waits until the controller knows of it, and afterwards the partition becomes durable again only when
// all that counted without a flush is flushed everywhere.
func TestWriteCachingWaitsForTheController(t *testing.T) {
	l, m := ledPartition(t, 1, 2, 3)
	l.durable = true
	for _, p := range []*FollowerFetch{at(2, 100, 95), at(3, 100, 95)} {
		if err := l.note(p, m); err != nil {
			t.Fatal(err)
		}
	}
	if got := l.change(0, m, true); got != nil {
		t.Errorf("nothing has changed, and %v is asked for", got)
	}
	m.caching = true
	if hw, _ := l.watermark(m); hw != 95 {
		t.Errorf("the watermark is %d before the controller knows of write.caching", hw)
	}
	if got := l.change(0, m, true); len(got) != 3 || l.proposedDurable {
		t.Fatalf("asked for %v, durable: %v", got, l.proposedDurable)
	}
	if hw, _ := l.watermark(m); hw != 95 {
		t.Errorf("the watermark is %d before the controller has answered", hw)
	}
	l.follow(&metadata.Partition{Leader: 1, LeaderEpoch: 5, PartitionEpoch: 8, Replicas: []int32{1, 2, 3}, Directories: make([]metadata.ID, 3), ISR: []int32{1, 2, 3}}, 2)
	if hw, _ := l.watermark(m); hw != 100 {
		t.Errorf("with write.caching the watermark is %d", hw)
	}
	m.caching = false
	if got := l.change(100, m, true); got != nil {
		t.Errorf("the followers have not flushed what was acknowledged, and %v is asked for", got)
	}
	for _, p := range []*FollowerFetch{at(2, 100, 100), at(3, 100, 100)} {
		if err := l.note(p, m); err != nil {
			t.Fatal(err)
		}
	}
	if got := l.change(100, m, true); len(got) != 3 || !l.proposedDurable {
		t.Errorf("all is flushed: asked for %v, durable: %v", got, l.proposedDurable)
	}
}

// A follower that had nothing to fetch for long has the time of a lag for what comes then.
func TestAnIdleFollowerStays(t *testing.T) {
	l, m := ledPartition(t, 1, 2, 3)
	l.durable = true
	for range 100 {
		for id := int32(2); id <= 3 && m.now.Unix() == 1000; id++ {
			if err := l.note(at(id, 100, 100), m); err != nil {
				t.Fatal(err)
			}
		}
		if got := l.change(100, m, false); got != nil {
			t.Fatalf("the log does not grow, and %v is asked for", got)
		}
		m.now = m.now.Add(m.lag / 2)
	}
	m.end, m.synced = 101, 101
	if got := l.change(100, m, false); got != nil {
		t.Errorf("a record is new, and %v is asked for", got)
	}
	m.now = m.now.Add(2 * m.lag)
	if got := l.change(100, m, false); len(got) != 1 {
		t.Errorf("the followers do not fetch the record, and %v is asked for", got)
	}
}

// A disk that takes 20 ms for a flush is well. Its followers fetch meanwhile, and the log grows without a pause: at no fetch has one flushed all that there is.
func TestAFollowerThatIsAlwaysAFlushBehindStays(t *testing.T) {
	l, m := ledPartition(t, 1, 2, 3)
	l.durable = true
	const grows, flush = 5, 4 // records in each 5 ms; a flush takes 4 times as long
	for range 30 * 200 {
		m.now, m.end, m.synced = m.now.Add(5*time.Millisecond), m.end+grows, m.end
		for id := int32(2); id <= 3; id++ {
			if err := l.note(at(id, m.end, m.end-grows*flush), m); err != nil {
				t.Fatal(err)
			}
		}
		if got := l.change(100, m, false); got != nil {
			t.Fatalf("after %v %v is asked for", m.now.Sub(time.Unix(1000, 0)), got)
		}
	}
}

// Below the minimum ISR a follower enters that is always a second or two behind: without it writes with acks=all are refused.
func TestASlowFollowerIsBetterThanNone(t *testing.T) {
	l, m := ledPartition(t, 1)
	if err := l.note(at(2, 99, 99), m); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		before := m.end
		m.now, m.end, m.synced = m.now.Add(1500*time.Millisecond), m.end+100, m.end+100
		if err := l.note(at(2, before, before), m); err != nil {
			t.Fatal(err)
		}
		if got := l.change(100, m, false); len(got) == 2 {
			return
		}
	}
	t.Error("broker 2 is never asked for")
}
