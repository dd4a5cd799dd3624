package history

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// metaTopics is how many topics there are at a time that nobody writes to.
const metaTopics = 12

// create creates topics, deletes older ones, and uses their names again.
func (w *Workload) create(ctx context.Context, k *kgo.Client) {
	adm := kadm.NewClient(k)
	var names, free []string
	for ctx.Err() == nil {
		name := fmt.Sprintf("meta-%s-%d", w.Run, w.serial.Add(1))
		if n := len(free); n > 0 && rand.IntN(2) == 0 {
			name, free = free[n-1], free[:n-1]
		}
		kind := w.Kinds[rand.IntN(len(w.Kinds))]
		r, err := adm.CreateTopic(ctx, 1, kind.factor(), kind.configs(), name)
		if err == nil {
			w.told(func() { w.created[name] = r.ID })
			names = append(names, name)
		}
		if len(names) > metaTopics {
			name, names = names[0], names[1:]
			if w.remove(ctx, k, name) {
				free = append(free, name)
			}
		}
		w.pause(ctx, max(w.TopicPace, 5*w.Pace, 20*time.Millisecond))
	}
}

// remove deletes a topic by its id, so that a request which comes late cannot delete another one of that name. It reports whether that was
// acknowledged.
func (w *Workload) remove(ctx context.Context, k *kgo.Client, name string) bool {
	var id kadm.TopicID
	known := false
	w.told(func() {
		id, known = w.created[name]
		delete(w.created, name) // it may be deleted even if nobody says so
	})
	if !known {
		return false
	}
	req := kmsg.NewPtrDeleteTopicsRequest()
	topic := kmsg.NewDeleteTopicsRequestTopic()
	topic.TopicID = id
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), 5000
	resp, err := req.RequestWith(ctx, k)
	if err != nil || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
		return false
	}
	w.told(func() { w.deleted[id] = name })
	return true
}

// patience is how long a node of a healed cluster may take to learn of a topic.
const patience = 10 * time.Second

func (w *Workload) checkTopics(ctx context.Context, s *Summary, addrs []string) error {
	for _, addr := range addrs {
		k := w.Clients([]string{addr})
		wrong, err := w.topicsOf(ctx, kadm.NewClient(k))
		for deadline := time.Now().Add(patience); (err != nil || len(wrong) > 0) && time.Now().Before(deadline) && ctx.Err() == nil; {
			w.pause(ctx, 100*time.Millisecond)
			wrong, err = w.topicsOf(ctx, kadm.NewClient(k))
		}
		k.Close()
		if err != nil {
			return fmt.Errorf("topics of %s: %w", addr, err)
		}
		for _, line := range wrong {
			s.wrong("%s: %s", addr, line)
		}
	}
	return nil
}

// topicsOf compares the topics that one node lists with the acknowledged ones.
func (w *Workload) topicsOf(ctx context.Context, adm *kadm.Client) (wrong []string, err error) {
	topics, err := adm.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(w.created)) {
		if got := topics[name]; got.ID != w.created[name] {
			wrong = append(wrong, fmt.Sprintf("topic %s was acknowledged with id %v; there now: %v", name, w.created[name], got.ID))
		}
	}
	for name, got := range topics {
		if _, ok := w.deleted[got.ID]; ok {
			wrong = append(wrong, fmt.Sprintf("topic %s with id %v was deleted, and it is there", name, got.ID))
		}
	}
	return wrong, nil
}
