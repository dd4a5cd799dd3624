package loop

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// electorate is a partition without a leader, whose replicas are on the brokers 1 to 3, and what these answer.
type electorate struct {
	*logEnds
	topic metadata.ID
	img   *metadata.Image

	mu    sync.Mutex
	asked map[int32]int
	ends  map[int32]*clusterv1.LogEndsResponse_LogEnd
}

func withElectorate(t *testing.T, f func(t *testing.T, e *electorate)) {
	synctest.Test(t, func(t *testing.T) {
		e := &electorate{topic: metadata.ID{15: 209}, asked: map[int32]int{}, ends: map[int32]*clusterv1.LogEndsResponse_LogEnd{}}
		p := &metadata.Partition{Leader: metadata.NoLeader, LeaderEpoch: 4, Replicas: []int32{1, 2, 3}, LastKnownELR: []int32{1}, Directories: make([]metadata.ID, 3)}
		recs := []*metadata.Record{metadata.TopicRecord(e.topic, "t"), metadata.PartitionRecord(e.topic, p)}
		for id := int32(1); id <= 3; id++ {
			recs = append(recs, metadata.BrokerRecord(&metadata.Broker{
				ID: id, Epoch: 10, Incarnation: metadata.ID{byte(id)}, Directories: []metadata.ID{{15: byte(200 + id)}}, Listeners: []metadata.Listener{{Host: "h", Port: 1}}, Fenced: id == 3,
			}))
		}
		e.img, _ = metadata.Empty().Apply(1, recs)
		image := func() *metadata.Image {
			e.mu.Lock()
			defer e.mu.Unlock()
			return e.img
		}
		ask := func(_ context.Context, broker int32, _ uint64, of []partitionKey) ([]*clusterv1.LogEndsResponse_LogEnd, error) {
			e.mu.Lock()
			defer e.mu.Unlock()
			e.asked[broker]++
			if e.ends[broker] == nil {
				return nil, errors.New("no answer")
			}
			return []*clusterv1.LogEndsResponse_LogEnd{e.ends[broker]}, nil
		}
		e.logEnds = newLogEnds(newQueue(), 30*time.Second, image, ask)
		e.queue.open()
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan struct{})
		go func() { defer close(ended); e.run(ctx) }()
		f(t, e)
		cancel()
		<-ended
	})
}

func (e *electorate) answer(broker int32, end *clusterv1.LogEndsResponse_LogEnd) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ends[broker] = end
}

func (e *electorate) inquire(patient bool, replicas ...int32) string {
	ends, complete := e.find(controller.Inquiry{Topic: e.topic, LeaderEpoch: 4, Replicas: replicas, Patient: patient})
	return fmt.Sprint(ends, complete)
}

// A replica that does not answer, or cannot use its log, does not hold up an election that may take any.
func TestLogEndsOfThoseWhoAnswer(t *testing.T) {
	withElectorate(t, func(t *testing.T, e *electorate) {
		e.answer(1, &clusterv1.LogEndsResponse_LogEnd{Epoch: 3, Offset: 100})
		e.answer(3, &clusterv1.LogEndsResponse_LogEnd{Failed: true})
		if got := e.inquire(false, 1, 2); got != "map[] false" {
			t.Errorf("at first: %s", got)
		}
		synctest.Wait()
		if got := e.inquire(false, 1, 2); got != "map[1:{3 100 0 false false}] true" {
			t.Errorf("when both were asked: %s", got)
		}
		if e.queue.pop(controller.ClassUrgent).cmd.GetRepairPartitions() == nil || !e.queue.empty() {
			t.Error("the controller was not asked once to decide again")
		}
		e.img, _ = e.img.Apply(2, []*metadata.Record{metadata.BrokerRecord(&metadata.Broker{ // broker 1 runs in another process
			ID: 1, Epoch: 11, Incarnation: metadata.ID{9}, Directories: []metadata.ID{{15: 201}}, Listeners: []metadata.Listener{{Host: "h", Port: 1}},
		})})
		if got := e.inquire(false, 1); got != "map[] false" {
			t.Errorf("what another process has said counts: %s", got)
		}
	})
}

// An election among replicas that may all have lost something waits for those that are down, half a minute long.
func TestLogEndsWaitForTheAbsent(t *testing.T) {
	withElectorate(t, func(t *testing.T, e *electorate) {
		e.answer(1, &clusterv1.LogEndsResponse_LogEnd{Epoch: 3, Offset: 100})
		e.answer(2, &clusterv1.LogEndsResponse_LogEnd{Epoch: 3, Offset: 90})
		e.inquire(true, 1, 2, 3)
		time.Sleep(29 * time.Second)
		if got := e.inquire(true, 1, 2, 3); got != "map[] false" || !e.queue.empty() {
			t.Errorf("after 29 s: %s", got)
		}
		time.Sleep(2 * time.Second)
		if got := e.inquire(true, 1, 2, 3); got != "map[1:{3 100 0 false false} 2:{3 90 0 false false}] true" || e.queue.empty() {
			t.Errorf("after 31 s: %s", got)
		}
		if e.asked[3] != 0 {
			t.Error("a fenced broker was asked")
		}
	})
}

// An unclean election that a user asks for is decided when the replicas have said what they have.
func TestUncleanElectionOfAUserWaits(t *testing.T) {
	withElectorate(t, func(t *testing.T, e *electorate) {
		j, err := e.queue.put(&clusterv1.Command{Kind: &clusterv1.Command_ElectLeaders{ElectLeaders: &clusterv1.ElectLeaders{Unclean: true}}})
		if err != nil {
			t.Fatal(err)
		}
		e.answer(1, &clusterv1.LogEndsResponse_LogEnd{Epoch: 3, Offset: 100})
		e.queue.pop(controller.ClassClient)
		e.inquire(false, 1)
		if !e.hold(j) {
			t.Fatal("it is decided without the log ends")
		}
		synctest.Wait()
		if e.queue.pop(controller.ClassClient) != j {
			t.Fatal("it has not come back")
		}
		if e.inquire(false, 1); e.hold(j) {
			t.Error("it waits again")
		}
	})
}

// Of the replicas that should have all records, one that surely has kept its log is enough, or two.
func TestLogEndsOfMembers(t *testing.T) {
	for _, tt := range []struct {
		name   string
		second *clusterv1.LogEndsResponse_LogEnd
		want   string
	}{
		{"kept", &clusterv1.LogEndsResponse_LogEnd{Epoch: 3, Offset: 90, Kept: true}, "map[2:{3 90 0 true false}] true"},
		{"not known", &clusterv1.LogEndsResponse_LogEnd{Epoch: 3, Offset: 90}, "map[] false"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withElectorate(t, func(t *testing.T, e *electorate) {
				inquire := func(down int, replicas ...int32) string {
					ends, complete := e.find(controller.Inquiry{Topic: e.topic, LeaderEpoch: 4, Replicas: replicas, Patient: true, Members: true, Down: down})
					return fmt.Sprint(ends, complete)
				}
				e.answer(2, tt.second)
				inquire(2, 2)
				synctest.Wait()
				if got := inquire(2, 2); got != tt.want {
					t.Errorf("one: %s", got)
				}
				e.answer(1, &clusterv1.LogEndsResponse_LogEnd{Failed: true})
				inquire(1, 1, 2)
				synctest.Wait()
				if got := inquire(1, 1, 2); !strings.HasSuffix(got, "true") {
					t.Errorf("two, of which one has failed: %s", got)
				}
			})
		})
	}
}

// A broker that is unfenced by an entry which is not applied yet is asked as soon as it is.
func TestLogEndsOfAMemberThatReturns(t *testing.T) {
	withElectorate(t, func(t *testing.T, e *electorate) {
		e.answer(3, &clusterv1.LogEndsResponse_LogEnd{Epoch: 3, Offset: 100, Kept: true})
		q := controller.Inquiry{Topic: e.topic, LeaderEpoch: 4, Replicas: []int32{3}, Patient: true, Members: true, Down: 2}
		e.find(q)
		synctest.Wait()
		unfenced := false
		img, _ := e.img.Apply(2, []*metadata.Record{{Kind: &metadatav1.Record_BrokerChange{BrokerChange: &metadatav1.BrokerChange{Id: 3, Fenced: &unfenced}}}})
		e.mu.Lock()
		e.img = img
		e.mu.Unlock()
		time.Sleep(logEndsApply)
		synctest.Wait()
		if ends, complete := e.find(q); !complete {
			t.Errorf("after %v: %v", logEndsApply, ends)
		}
	})
}

// The decision that unfences a replica can open the inquiry before its entry is applied.
func TestUncleanElectionWaitsForAReplicaThatIsBeingUnfenced(t *testing.T) {
	withElectorate(t, func(t *testing.T, e *electorate) {
		e.answer(1, &clusterv1.LogEndsResponse_LogEnd{Epoch: 3, Offset: 10})
		e.answer(3, &clusterv1.LogEndsResponse_LogEnd{Epoch: 3, Offset: 100})
		e.inquire(false, 1, 3)
		time.Sleep(100 * time.Millisecond)
		if got := e.inquire(false, 1, 3); got != "map[] false" {
			t.Errorf("before the entry is applied, the result is %s", got)
		}
		unfenced := *e.img.Broker(3)
		unfenced.Fenced = false
		e.mu.Lock()
		e.img, _ = e.img.Apply(2, []*metadata.Record{metadata.BrokerRecord(&unfenced)})
		e.mu.Unlock()
		time.Sleep(100 * time.Millisecond)
		if got := e.inquire(false, 1, 3); got != "map[1:{3 10 0 false false} 3:{3 100 0 false false}] true" {
			t.Errorf("after the entry is applied, the result is %s", got)
		}
	})
}

func TestUncleanElectionSkipsAReplicaThatStaysFenced(t *testing.T) {
	withElectorate(t, func(t *testing.T, e *electorate) {
		e.answer(1, &clusterv1.LogEndsResponse_LogEnd{Epoch: 3, Offset: 10})
		e.inquire(false, 1, 3)
		time.Sleep(logEndsTimeout + logEndsRetry)
		if got := e.inquire(false, 1, 3); got != "map[1:{3 10 0 false false}] true" {
			t.Errorf("the result is %s", got)
		}
	})
}
