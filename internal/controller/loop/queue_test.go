package loop

import (
	"errors"
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/controller"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func fence(id int32) *clusterv1.Command {
	return &clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{FenceBroker: &clusterv1.FenceBroker{BrokerId: id}}}
}

func named(cmd *clusterv1.Command, sequence uint64) *clusterv1.Command {
	cmd.RequestId = &clusterv1.RequestId{Node: 1, Incarnation: make([]byte, 16), Sequence: sequence}
	return cmd
}

func TestQueue(t *testing.T) {
	q := newQueue()
	if _, err := q.put(fence(1)); !errors.Is(err, ErrNotController) {
		t.Fatalf("a closed queue took a command: %v", err)
	}
	q.open()
	for n := range queueBounds[controller.ClassClient] {
		if _, err := q.put(createTopic(fmt.Sprint(n))); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := q.put(createTopic("one more")); !errors.Is(err, errOverloaded) {
		t.Errorf("beyond the bound: %v, want errOverloaded", err)
	}
	if _, err := q.put(fence(1)); err != nil {
		t.Errorf("clients' commands kept an urgent one out: %v", err)
	}
	first := q.pop(controller.ClassClient)
	if name := first.cmd.GetCreateTopics().Topics[0].Name; name != "0" {
		t.Errorf("the first out is %q", name)
	}
	q.pushFront(first)
	if again := q.pop(controller.ClassClient); again != first {
		t.Error("what was put back is not the first out")
	}
	second := q.pop(controller.ClassClient)
	q.postpone(first)
	q.pushFront(second)
	if q.popPostponed() != first || q.popPostponed() != nil || q.pop(controller.ClassClient) != second {
		t.Error("what was postponed is not taken once, before all others")
	}
	q.finish(second, nil, nil)
	q.finish(first, nil, nil)
	for j := q.pop(controller.ClassClient); j != nil; j = q.pop(controller.ClassClient) {
		q.finish(j, nil, nil)
	}
	a, err := q.put(named(createTopic("named"), 1))
	if err != nil {
		t.Fatal(err)
	}
	if b, err := q.put(named(createTopic("named"), 1)); err != nil || b != a {
		t.Errorf("a retry made a job of its own: %v", err)
	}
	if b, err := q.put(named(fence(3), 2)); err != nil || b == a {
		t.Errorf("another sequence did not: %v", err)
	}
	if q.pop(controller.ClassClient) != a {
		t.Error("another job came out")
	}
	q.finish(a, &clusterv1.Answer{Index: 7}, nil)
	if <-a.done; a.response.GetIndex() != 7 {
		t.Error("the answer is not there")
	}
	held := q.pop(controller.ClassUrgent)
	q.close(ErrNotController)
	if !q.empty() {
		t.Error("a refused queue still holds something")
	}
	q.pushFront(held)
	if <-held.done; !errors.Is(held.err, ErrNotController) {
		t.Errorf("what was put back into a closed queue ended with %v", held.err)
	}
}
