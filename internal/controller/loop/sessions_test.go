package loop

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// The session watch alone, with pauses of the process and with many sessions that end at once.
func TestSessionWatch(t *testing.T) {
	type env struct {
		s   *sessions
		q   *queue
		now time.Time
	}
	known := &knownProcesses{}
	begin := func(t *testing.T, brokers ...int32) *env {
		o := testOptions()
		o.Nodes = known
		e := &env{q: newQueue(), now: time.Now()}
		e.q.open()
		e.s = newSessions(&o, newMetrics(o.Registerer), e.q)
		log := newMemoryLog(imageWithBrokers(brokers...))
		e.s.begin(&leadership{log: log, term: 3}, log.Image())
		e.now = e.s.due.Add(-longestTick)
		return e
	}
	tick := func(e *env, d time.Duration) {
		e.now = e.now.Add(d)
		e.s.tick(e.now)
	}
	run := func(e *env, d time.Duration, heard ...int32) {
		for end := e.now.Add(d); e.now.Before(end); {
			tick(e, sessionTick)
			for _, id := range heard {
				e.s.byBroker[id].expires = e.now.Add(450 * time.Millisecond)
			}
		}
	}
	t.Run("one of five is fenced once", func(t *testing.T) {
		e := begin(t, 1, 2, 3, 4, 5)
		run(e, 425*time.Millisecond, 1, 2, 3, 4)
		if e.q.depth(controller.ClassUrgent) != 0 {
			t.Error("fenced before 450 ms")
		}
		run(e, 500*time.Millisecond, 1, 2, 3, 4)
		if n := e.q.depth(controller.ClassUrgent); n != 1 {
			t.Errorf("%d commands to fence one broker", n)
		}
		if j := e.q.pop(controller.ClassUrgent); j.cmd.GetFenceBroker().GetBrokerId() != 5 || j.cmd.GetFenceBroker().GetBrokerEpoch() != 5 {
			t.Errorf("fenced %v", j.cmd)
		}
	})
	t.Run("most at once have one more heartbeat", func(t *testing.T) {
		e := begin(t, 1, 2, 3)
		run(e, 475*time.Millisecond, 1)
		if e.q.depth(controller.ClassUrgent) != 0 {
			t.Error("two of three were fenced at once")
		}
		run(e, 125*time.Millisecond, 1, 2)
		if n := e.q.depth(controller.ClassUrgent); n != 1 {
			t.Errorf("%d fenced after one more heartbeat, want the one that stays silent", n)
		}
	})
	t.Run("a pause of this process prolongs all", func(t *testing.T) {
		e := begin(t, 1, 2, 3, 4, 5)
		run(e, 200*time.Millisecond)
		tick(e, 10*time.Second)
		run(e, 200*time.Millisecond)
		if e.q.depth(controller.ClassUrgent) != 0 {
			t.Error("brokers were fenced for a pause of the controller")
		}
		run(e, 400*time.Millisecond, 1, 2, 3)
		if n := e.q.depth(controller.ClassUrgent); n != 2 {
			t.Errorf("%d fenced, want the two that are silent after the pause", n)
		}
	})
	t.Run("a new controller waits for those that it has heard itself", func(t *testing.T) {
		defer func() { *known = knownProcesses{} }()
		known.silent = map[int32]time.Duration{4: 300 * time.Millisecond, 5: time.Hour}
		e := begin(t, 1, 2, 3, 4, 5)
		run(e, 200*time.Millisecond)
		if e.q.depth(controller.ClassUrgent) != 0 {
			t.Error("a broker had no time for its first heartbeat")
		}
		run(e, 200*time.Millisecond)
		if n := e.q.depth(controller.ClassUrgent); n != 2 {
			t.Errorf("%d fenced within a session, want the two that were silent before", n)
		}
	})
	t.Run("a new controller fences at once whose process is gone", func(t *testing.T) {
		defer func() { *known = knownProcesses{} }()
		known.gone = []int32{2, 3}
		e := begin(t, 1, 2, 3)
		tick(e, 0)
		if n := e.q.depth(controller.ClassUrgent); n != 2 {
			t.Errorf("%d fenced, want the two that are gone", n)
		}
	})
	t.Run("the end of a process ends its session", func(t *testing.T) {
		e := begin(t, 1, 2, 3)
		e.s.gone(2, metadata.ID{9})
		e.s.gone(7, metadata.ID{7})
		if e.q.depth(controller.ClassUrgent) != 0 {
			t.Error("fenced for the end of another process")
		}
		e.s.gone(2, metadata.ID{2})
		if j := e.q.pop(controller.ClassUrgent); j == nil || j.cmd.GetFenceBroker().GetBrokerId() != 2 {
			t.Errorf("not fenced at once: %v", j)
		}
	})
	t.Run("late heartbeats prolong a session", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			e := begin(t, 1, 2, 3)
			beat := func(after time.Duration) {
				time.Sleep(after)
				if _, err := e.s.beat(&clusterv1.Beat{BrokerId: 2, BrokerEpoch: 2, Incarnation: append([]byte{2}, make([]byte, 15)...)}); err != nil {
					t.Fatal(err)
				}
			}
			left := func() time.Duration { return time.Until(e.s.byBroker[2].expires) }
			for range 3 {
				beat(100 * time.Millisecond)
			}
			if left() != 450*time.Millisecond {
				t.Errorf("the session of a punctual broker lasts %v", left())
			}
			beat(300 * time.Millisecond)
			if left() != time.Second {
				t.Errorf("after a heartbeat that was 200 ms late, the session lasts %v", left())
			}
		})
	})
	t.Run("an older process has no session", func(t *testing.T) {
		e := begin(t, 1, 2, 3)
		reply, err := e.s.beat(&clusterv1.Beat{BrokerId: 2, BrokerEpoch: 1, Incarnation: make([]byte, 16)})
		if err != nil || int16(reply.GetCode()) != metadata.CodeStaleBrokerEpoch {
			t.Errorf("%v %v", reply, err)
		}
		reply, err = e.s.beat(&clusterv1.Beat{BrokerId: 9})
		if err != nil || int16(reply.GetCode()) != metadata.CodeBrokerIDNotRegistered {
			t.Errorf("%v %v", reply, err)
		}
		e.s.end()
		if _, err := e.s.beat(&clusterv1.Beat{BrokerId: 2}); !errors.Is(err, ErrNotController) {
			t.Errorf("%v, want ErrNotController", err)
		}
	})
}

// knownProcesses are processes that were heard just now, but for those named.
type knownProcesses struct {
	Nodes
	silent map[int32]time.Duration
	gone   []int32
}

func (k *knownProcesses) Heard(node int32) time.Time { return time.Now().Add(-k.silent[node]) }

func (k *knownProcesses) Gone(node int32, _ [16]byte) bool { return slices.Contains(k.gone, node) }

// imageWithBrokers has brokers whose epochs are their ids, none fenced.
func imageWithBrokers(ids ...int32) *metadata.Image {
	var recs []*metadata.Record
	for _, id := range ids {
		recs = append(recs, metadata.BrokerRecord(&metadata.Broker{
			ID: id, Incarnation: [16]byte{byte(id)}, Epoch: int64(id), Directories: []metadata.ID{{0: 1, 15: byte(id)}},
			Listeners: []metadata.Listener{{Name: "P", Host: "h", Port: 1}},
		}))
	}
	img, _ := metadata.Empty().Apply(100, recs)
	return img
}

// unheard are processes of which this node has heard nothing yet.
type unheard struct{ Nodes }

func (unheard) Heard(int32) time.Time { return time.Time{} }

func TestSilenceInTheLog(t *testing.T) {
	s, now := &sessions{opts: &Options{Nodes: unheard{}}}, time.Now()
	if got := s.silence(&session{heard: now.Add(-3 * time.Second)}, now); got != 3*time.Second {
		t.Errorf("heard three seconds ago: %v", got)
	}
	if got := s.silence(&session{}, now); got != "since this node started" {
		t.Errorf("never heard: %v", got)
	}
}
