package group

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// stalledShard drives a machine as the runtime does, with a high watermark that the test moves.
type stalledShard struct {
	t       *testing.T
	m       *Machine
	now     coordinator.Now
	batches [][]coordinator.Record // the log
	// committed is the number of batches below the high watermark, and loaded the number that the machine loaded.
	committed, loaded int
	ids               int
}

func newStalledShard(t *testing.T) *stalledShard {
	s := &stalledShard{t: t, now: coordinator.Now{Time: time.Unix(1, 0), Millis: 1000}}
	s.failOver()
	return s
}

// load returns a machine with the first n batches of the log.
func (s *stalledShard) load(n, committed int) *Machine {
	m := New(Options{MaxSessionTimeout: time.Hour, NewID: func() string { s.ids++; return strconv.Itoa(s.ids) }, MaxRecordBytes: 1 << 20})
	for i, batch := range s.batches[:n] {
		position := coordinator.Committed
		if i >= committed {
			position = coordinator.Inherited
		}
		s.apply(m, batch, position)
	}
	m.Loaded(s.now)
	return m
}

func (s *stalledShard) apply(m *Machine, batch []coordinator.Record, position coordinator.Position) {
	for _, r := range batch {
		r.Position = position
		if err := m.Apply(r); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *stalledShard) failOver() {
	s.loaded = len(s.batches)
	s.m = s.load(s.loaded, s.committed)
}

// position returns the position of the log's nth batch, counting from 1.
func (s *stalledShard) position(n int) coordinator.Position {
	return coordinator.Inherited + coordinator.Position(max(n-s.loaded, 0))
}

// write appends the records of a result as one batch.
func (s *stalledShard) write(res coordinator.Result) {
	if len(res.Records) > 0 {
		s.batches = append(s.batches, res.Records)
		s.apply(s.m, res.Records, s.position(len(s.batches)))
	}
}

// commit moves the high watermark past the first n batches. The shard learns of it if that includes all it loaded.
func (s *stalledShard) commit(n int) {
	if s.committed = n; n >= s.loaded {
		s.m.Committed(s.position(n))
	}
}

// read calls the replies of a read as the runtime does while the log cannot commit.
func read(res coordinator.Result) {
	err := coordinator.ErrUncommitted
	if res.NoWait {
		err = nil
	}
	for _, reply := range res.Replies {
		reply(err)
	}
}

func fetchStalled(m *Machine, id string) (a FetchAnswer) {
	read(m.Fetch(coordinator.Now{}, FetchRequest{Group: id, All: true}, func(got FetchAnswer) { a = got }))
	return a
}

func describeStalled(m *Machine, id string) (d Description) {
	read(m.Describe(coordinator.Now{}, id, func(got Description) { d = got }))
	return d
}

func listStalled(m *Machine) (a ListAnswer) {
	read(m.List(coordinator.Now{}, func(got ListAnswer) { a = got }))
	return a
}

// views returns what each kind of read reports about a group without members. A read that fails is missing.
func views(m *Machine, id string) map[string]string {
	v := map[string]string{}
	if a := fetchStalled(m, id); a.Err == nil {
		v["OffsetFetch"] = fmt.Sprint(a.Offsets)
	}
	if d := describeStalled(m, id); !errors.Is(d.Err, coordinator.ErrUncommitted) {
		v["DescribeGroups"] = fmt.Sprint(d)
	}
	if a := listStalled(m); a.Err == nil {
		v["ListGroups"] = fmt.Sprint(a.Groups)
	}
	usage, _ := m.Usage(1000)
	switch i := slices.IndexFunc(usage, func(u Usage) bool { return u.Group == id }); {
	case i < 0:
		v["metrics"] = "absent"
	case !usage[i].Incomplete:
		v["metrics"] = fmt.Sprint(usage[i].Offsets)
	}
	return v
}

// A read must be right wherever the log ends up being truncated: at the high watermark that the shard knows, or, among
// inherited records, at any later batch, because those may have been acknowledged.
func TestReadsReturnCommittedState(t *testing.T) {
	groups := []string{"a", "b", "c"}
	for seed := range uint64(40) {
		rng, s := rand.New(rand.NewPCG(seed, 1)), newStalledShard(t)
		for step := range 60 {
			id, tp := groups[rng.IntN(len(groups))], TopicPartition{"t", rng.Int32N(3)}
			switch n := rng.IntN(26) - 6; {
			case n < -3:
				s.write(s.m.Commit(s.now, commitRequest(id, 1+rng.Int64N(2), tp.Partition, int64(step)), nil))
			case n < 0:
				s.write(s.m.EndTransaction(marker(1+rng.Int64N(2), n < -1), nil))
			case n < 9:
				offsets := []Offset{{Topic: "t", Partition: tp.Partition, Offset: int64(step)}, {Topic: "t", Offset: int64(100 + step)}}
				req := CommitRequest{Group: id, Generation: -1, RetentionMillis: -1, Offsets: offsets[:1+rng.IntN(2)]}
				s.write(s.m.Commit(s.now, req, nil))
			case n < 11:
				s.write(s.m.DeleteOffsets(s.now, id, []TopicPartition{tp}, nil))
			case n < 13:
				s.write(s.m.Delete(s.now, id, nil))
			case n < 14:
				s.failOver()
			default:
				s.commit(s.committed + rng.IntN(len(s.batches)-s.committed+1))
			}
			got := views(s.m, id)
			if s.committed >= s.loaded && len(got) != 4 {
				t.Fatalf("seed %d, step %d: without inherited records, only these reads succeed: %v", seed, step, got)
			}
			for end := s.committed; end <= max(s.committed, s.loaded); end++ {
				want := views(s.load(end, end), id)
				for read, view := range got {
					if view != want[read] {
						t.Fatalf("seed %d, step %d: %s of %s returns %s, and %s after truncation to %d batches",
							seed, step, read, id, view, want[read], end)
					}
				}
			}
		}
	}
}

func TestInheritedRecordsBlockOnlyTheirGroup(t *testing.T) {
	s := newStalledShard(t)
	for i, id := range []string{"idle", "busy", "busy"} {
		offsets := []Offset{{Topic: "t", Offset: int64(i)}}
		s.write(s.m.Commit(s.now, CommitRequest{Group: id, Generation: -1, Offsets: offsets}, nil))
	}
	s.commit(2)
	s.failOver()
	if got := views(s.m, "idle"); len(got) != 4 {
		t.Errorf("only these reads of the idle group succeed: %v", got)
	}
	if got := views(s.m, "busy"); len(got) != 2 || got["DescribeGroups"] == "" || got["ListGroups"] == "" {
		t.Errorf("these reads of the busy group succeed, want those without offsets: %v", got)
	}
	s.commit(3)
	if a := fetchStalled(s.m, "busy"); a.Err != nil || a.Offsets[0].Offset != 2 {
		t.Errorf("after the commit: %+v", a)
	}
}

func TestMembersDoNotSeeUncommittedMetadata(t *testing.T) {
	s := newStalledShard(t)
	want := func(state State, assignments ...string) {
		t.Helper()
		d := describeStalled(s.m, "g")
		var got []string
		for _, mb := range d.Members {
			got = append(got, string(mb.Assignment))
		}
		if d.Err != nil || d.State != state || !slices.Equal(got, assignments) {
			t.Errorf("described as %v with assignments %q, error %v; want %v with %q", d.State, got, d.Err, state, assignments)
		}
		if a := listStalled(s.m); a.Err != nil || len(a.Groups) != 1 || a.Groups[0].State != state {
			t.Errorf("listed as %+v, want %v", a, state)
		}
	}
	s.write(s.m.Join(s.now, JoinRequest{
		Group: "g", ProtocolType: "consumer", Protocols: []Protocol{{Name: "range", Metadata: nil}},
		SessionTimeout: time.Minute, RebalanceTimeout: time.Minute,
	}, func(JoinAnswer) {}))
	s.write(s.m.Expire(s.now, timerID{kind: joinTimer, group: "g"}))
	want(PreparingRebalance, "")
	s.commit(1)
	want(CompletingRebalance, "")

	member := s.m.groups["g"].leader
	s.write(s.m.Sync(s.now, SyncRequest{Group: "g", MemberID: member, Generation: 1, Assignments: map[string][]byte{member: []byte("t-0")}}, func(SyncAnswer) {}))
	want(CompletingRebalance, "")
	s.commit(2)
	want(Stable, "t-0")

	heartbeat := func() (err error) {
		read(s.m.Heartbeat(s.now, HeartbeatRequest{Group: "g", MemberID: member, Generation: 1}, func(got error) { err = got }))
		return err
	}
	s.write(s.m.Leave(s.now, "g", []Leaver{{MemberID: member}}, nil))
	want(Stable, "t-0")
	if err := heartbeat(); !errors.Is(err, coordinator.ErrUncommitted) {
		t.Errorf("heartbeat before the member's removal is committed: %v", err)
	}
	s.failOver()
	if d := describeStalled(s.m, "g"); !errors.Is(d.Err, coordinator.ErrUncommitted) {
		t.Errorf("with inherited metadata the group is described as %+v", d)
	}
	s.commit(3)
	want(Empty)
	if err := heartbeat(); !errors.Is(err, ErrUnknownMember) {
		t.Errorf("heartbeat after the member's removal is committed: %v", err)
	}
}
