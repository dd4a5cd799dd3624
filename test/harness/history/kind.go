package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Kind is what a topic is like. What may become of its records follows from that. The zero Kind has one replica, which flushes a record before it
// acknowledges it.
type Kind struct {
	Replicas int16 // 0 stands for 1, -1 for what the cluster gives by itself
	MinISR   int   // 0: min.insync.replicas is not set
	Caching  bool  // write.caching: records are acknowledged before they are flushed
	// Moves: the partitions get other replicas meanwhile, and may have fewer or more of them for a time.
	Moves bool
	// Trims: records are deleted meanwhile, from the start of the logs on. No consumer follows such a topic.
	Trims bool
	// Tiered: records move to the object store within seconds. The nodes need WithTierProperties.
	Tiered bool
}

// String is short, for the names of topics.
func (k Kind) String() string {
	s := fmt.Sprint("r", max(k.Replicas, 1))
	if k.MinISR > 0 {
		s += fmt.Sprint("-isr", k.MinISR)
	}
	if k.Caching {
		s += "-caching"
	}
	if k.Moves {
		s += "-moves"
	}
	if k.Trims {
		s += "-trims"
	}
	if k.Tiered {
		s += "-tiered"
	}
	return s
}

// factor is the replication factor to ask for.
func (k Kind) factor() int16 {
	if k.Replicas == 0 {
		return 1
	}
	return k.Replicas
}

func (k Kind) configs() map[string]*string {
	configs := map[string]*string{}
	if k.MinISR > 0 {
		n := strconv.Itoa(k.MinISR)
		configs["min.insync.replicas"] = &n
	}
	if k.Caching {
		yes := "true"
		configs["write.caching"] = &yes
	}
	if k.Tiered {
		configs["remote.storage.enable"], configs["segment.ms"], configs["local.retention.ms"] = new("true"), new("2000"), new("1000")
	}
	return configs
}

// ensureTopic creates a topic of a kind with additional settings, unless an earlier attempt has.
func (w *Workload) ensureTopic(ctx context.Context, adm *kadm.Client, topic string, partitions int32, kind Kind,
	additional map[string]*string,
) (kadm.TopicID, error) {
	configs := kind.configs()
	maps.Copy(configs, additional)
	w.outages.mu.Lock()
	w.kindOf[topic] = kind
	w.outages.mu.Unlock()
	created, err := adm.CreateTopic(ctx, partitions, kind.factor(), configs, topic)
	if !errors.Is(err, kerr.TopicAlreadyExists) {
		return created.ID, err
	}
	topics, err := adm.ListTopics(ctx, topic)
	return topics[topic].ID, errors.Join(err, topics.Error())
}

// shared reports whether another replica can take over, so that a record with acks=1 may be lost.
func (k Kind) shared() bool { return k.Replicas > 1 || k.Moves }

// copies is how many replicas have a record at the least when it is acknowledged with acks=all.
func (k Kind) copies() int {
	n := k.MinISR
	if n == 0 && k.Replicas >= 3 {
		n = 2
	}
	if k.Moves {
		n = 1
	}
	return max(1, min(n, int(k.Replicas)))
}

// outages are the moments at which nodes may have lost what they had not flushed.
type outages struct {
	mu  sync.Mutex
	all []outage
}

type outage struct {
	node int32
	at   time.Time
}

// Unflushed tells that from now on a node may lack what it has not flushed, because its power or its disk fails. It is to be called before that happens.
func (w *Workload) Unflushed(node int32) {
	w.outages.mu.Lock()
	defer w.outages.mu.Unlock()
	w.outages.all = append(w.outages.all, outage{node, time.Now()})
}

// excused reports whether records may be lost that were acknowledged, or read, between two moments: all replicas that are sure to have them may have
// failed before they had flushed them.
func (w *Workload) excused(k Kind, from, to time.Time) bool {
	if !k.Caching {
		return false
	}
	failed := map[int32]bool{}
	w.outages.mu.Lock()
	defer w.outages.mu.Unlock()
	for _, o := range w.outages.all {
		if o.at.After(from) && o.at.Before(to.Add(w.FlushWithin)) {
			failed[o.node] = true
		}
	}
	return len(failed) >= k.copies()
}

// Lossy reports whether a topic may have lost anything so far, so that its offsets are not those of before.
func (w *Workload) Lossy(topic string) bool {
	k, ok := w.kind(topic)
	return ok && w.excused(k, time.Time{}, time.Now())
}

// Moves reports whether the partitions of a data topic may get other replicas.
func (w *Workload) Moves(topic string) bool {
	k, _ := w.kind(topic)
	return k.Moves
}

// Caches reports whether a data topic has write.caching. How many replicas have its records at the least must not change.
func (w *Workload) Caches(topic string) bool {
	k, _ := w.kind(topic)
	return k.Caching
}

// followed are the data topics that consumers read from their start on.
func (w *Workload) followed() (topics []string) {
	for _, topic := range w.topics {
		if k, _ := w.kind(topic); !k.Trims {
			topics = append(topics, topic)
		}
	}
	return topics
}

// trims are the offsets up to which records were deleted, by partition.
type trims struct {
	mu          sync.Mutex
	asked, done map[partition]int64
}

// trim deletes records below what was acknowledged.
func (w *Workload) trim(ctx context.Context, adm *kadm.Client) {
	for ; ctx.Err() == nil; w.pause(ctx, max(10*w.Pace, 20*time.Millisecond)) {
		p := partition{w.topics[rand.IntN(len(w.topics))], rand.Int32N(w.Partitions)}
		if k, _ := w.kind(p.topic); !k.Trims {
			continue
		}
		var end int64
		w.told(func() {
			for at, a := range w.acked {
				if at.topic == p.topic && at.partition == p.index && a.all {
					end = max(end, at.offset+1)
				}
			}
		})
		if end == 0 {
			continue
		}
		at := rand.Int64N(end)
		w.trims.mu.Lock()
		w.trims.asked[p] = max(w.trims.asked[p], at)
		w.trims.mu.Unlock()
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: p.topic, Partition: p.index, At: at})
		resp, err := adm.DeleteRecords(ctx, offsets)
		if err == nil && resp.Error() == nil {
			w.trims.mu.Lock()
			w.trims.done[p] = max(w.trims.done[p], at)
			w.trims.mu.Unlock()
		}
	}
}

// checkStarts checks where the logs begin after records were deleted, and returns how many records there are.
func (w *Workload) checkStarts(s *Summary, starts, ends map[partition]int64) (records int) {
	w.trims.mu.Lock()
	defer w.trims.mu.Unlock()
	for p, end := range ends {
		start := starts[p]
		records += int(end - start)
		if (start > w.trims.asked[p] || start < w.trims.done[p]) && !w.Lossy(p.topic) {
			s.wrong("%s-%d begins at %d; records were deleted up to %d, and up to %d at the most", p.topic, p.index, start, w.trims.done[p], w.trims.asked[p])
		}
	}
	return records
}

// kind returns what a topic is like, and false if it is none for data.
func (w *Workload) kind(topic string) (Kind, bool) {
	w.outages.mu.Lock()
	defer w.outages.mu.Unlock()
	k, ok := w.kindOf[topic]
	return k, ok
}

// Void reports phases of a run, which begin at the given moments, without an acknowledged record: such a run shows nothing.
func (w *Workload) Void(report func(format string, args ...any), phases ...time.Time) {
	for i, from := range phases {
		to := time.Now()
		if i+1 < len(phases) {
			to = phases[i+1]
		}
		if len(w.Silent(from, to)) == len(w.DataTopics())*int(w.Partitions) {
			report("void: no record was acknowledged in phase %d of %d", i+1, len(phases))
		}
	}
}
