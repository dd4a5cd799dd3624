package group

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// shareRig is a rig with a model of the coordinators of share state.
type shareRig struct {
	*rig
	states map[stateKey]storedState
	// intercept, if set, decides whether and when an operation runs.
	intercept func(op ledger.Op, run func() error) error
}

type stateKey struct {
	topic     consumer.TopicID
	partition int32
}

type storedState struct {
	epoch int32
	start int64
}

var errNoResponse = errors.New("no response yet")

func unreachable(ledger.Op, func() error) error { return coordinator.ErrNotCoordinator }

func newShareRig(t *testing.T) *shareRig {
	r := &shareRig{rig: newRig(t), states: map[stateKey]storedState{}}
	maps.Copy(r.view.settings, map[string]string{
		"share.session.timeout.ms": "45000", "share.heartbeat.interval.ms": "4000", "share.max.size": "200",
		"share.initialize.retry.interval.ms": "4000",
	})
	r.o.ChangeShareState = func(_ context.Context, _ string, epoch int32, ops []ledger.Op) (errs []error) {
		for _, op := range ops {
			if run := func() error { return r.run(epoch, op) }; r.intercept != nil {
				errs = append(errs, r.intercept(op, run))
			} else {
				errs = append(errs, run())
			}
		}
		return errs
	}
	r.reload(nil)
	return r
}

func (r *shareRig) run(epoch int32, op ledger.Op) error {
	key := stateKey{op.Topic, op.Partition}
	switch stored := r.states[key].epoch; {
	case stored > epoch:
		return &ledger.FencedError{Epoch: stored}
	case op.Delete:
		delete(r.states, key)
	case stored < epoch:
		r.states[key] = storedState{epoch, op.StartOffset}
	}
	return nil
}

func (r *shareRig) key(topic string, partition int32) stateKey {
	return stateKey{r.view.topics[topic].ID, partition}
}

// starts returns the start offsets of a topic's partitions.
func (r *shareRig) starts(topic string) (list []string) {
	for p := range r.view.topics[topic].Partitions {
		if s, ok := r.states[r.key(topic, p)]; ok {
			list = append(list, fmt.Sprint(s.start))
		} else {
			list = append(list, "none")
		}
	}
	return list
}

// admin sends a request, and returns the place of its result.
func (r *shareRig) admin(request func(answer func(error)) coordinator.Result) *error {
	result := errNoResponse
	r.do(request(func(err error) {
		r.wantErr(result, errNoResponse)
		result = err
	}))
	return &result
}

func (r *shareRig) reset(topic string, partition int32, offset int64) *error {
	return r.admin(func(answer func(error)) coordinator.Result {
		return r.m.ResetShare(r.when(), "g", StartOffsets{r.view.topics[topic].ID: {partition: offset}}, answer)
	})
}

func (r *shareRig) deleteOffsets(topic string) *error {
	return r.admin(func(answer func(error)) coordinator.Result {
		return r.m.DeleteShareOffsets(r.when(), "g", []consumer.TopicID{r.view.topics[topic].ID}, func(_ []consumer.TopicID, err error) { answer(err) })
	})
}

func (r *shareRig) deleteGroup() *error {
	return r.admin(func(answer func(error)) coordinator.Result { return r.m.Delete(r.when(), "g", answer) })
}

// worker is a share consumer.
type worker struct{ *client }

func (r *shareRig) worker(id string, topics ...string) worker {
	return worker{r.consumer(id, topics...)}
}

func (w worker) request() ShareRequest {
	req := ShareRequest{Sender: Sender{Group: "g", MemberID: w.id, Epoch: w.epoch}}
	if !w.reported {
		req.Topics = w.topics
	}
	return req
}

func (w worker) step() worker {
	if !w.waiting {
		w.waiting = true
		w.r.do(w.r.m.ShareHeartbeat(w.r.when(), w.request(), func(a ConsumerAnswer) {
			w.accept(a)
			w.reported = w.reported || a.Err == nil && !w.lossy // it has no partitions to report
		}))
	}
	return w
}

func (w worker) stop() {
	w.epoch = membership.LeaveEpoch
	w.r.do(w.r.m.ShareHeartbeat(w.r.when(), w.request(), func(ConsumerAnswer) {}))
}

// work lets time pass, with one heartbeat of each worker per second.
func (r *shareRig) work(seconds int, workers ...worker) []worker {
	for range seconds {
		r.live(1)
		for _, w := range workers {
			w.step()
		}
	}
	return workers
}
