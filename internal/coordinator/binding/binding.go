// Package binding runs a coordinator on its internal topic.
//
// Package coordinator knows state machines and an abstract log, but no metadata and no replicas. A Coordinator
// supplies both. It follows the metadata image, keeps one shard for each partition of the topic that this broker
// leads, gives each shard its partition's log, and routes events to shards by key. Groups is the Coordinator of
// consumer groups.
//
// # Concurrency
//
// OnImage is called by one goroutine and never blocks. All other methods are safe for concurrent use. The only
// goroutines are the shards', which Run owns.
package binding

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Options are what every coordinator needs from its node. All fields but Quorum are required.
type Options struct {
	NodeID     int32
	Replicas   *replica.Manager
	Clock      clock.Clock
	Logger     *slog.Logger
	Registerer prometheus.Registerer

	// Quorum may be nil for a single node.
	Quorum Quorum

	Topic TopicSettings
}

// TopicSettings configure a coordinator's internal topic. The comments name the group coordinator's properties.
type TopicSettings struct {
	Partitions        int32         // offsets.topic.num.partitions
	ReplicationFactor int16         // offsets.topic.replication.factor; 0 lets the controller choose
	SegmentBytes      int32         // offsets.topic.segment.bytes
	WriteTimeout      time.Duration // offsets.commit.timeout.ms

	oversized bool // an event may exceed SegmentBytes
}

const (
	// maxEventBytes bounds the records of one event.
	maxEventBytes = 8 << 20
	// batchOverhead is an upper bound of the bytes in a batch besides its records.
	batchOverhead = 1 << 10
)

// MaxEventBytes returns the limit for the records of one event. They form one batch, which should fit into a segment.
func (s TopicSettings) MaxEventBytes() int {
	if s.SegmentBytes > 0 && !s.oversized {
		return min(maxEventBytes, int(s.SegmentBytes)-batchOverhead)
	}
	return maxEventBytes
}

// Coordinator runs machines of type M on the partitions of an internal topic that this broker leads.
//
// It implements metadata.Subscriber. Subscribe it after the replica.Manager, which opens the logs that shards load.
type Coordinator[M coordinator.Machine] struct {
	o      Options
	topic  string
	deltas compaction.Deltas
	shards *coordinator.Runtime[M]
	img    atomic.Pointer[metadata.Image]

	// topicID identifies the incarnation of the topic that the shards belong to. Only OnImage uses it.
	topicID metadata.ID
}

// New returns a coordinator for the named topic, without shards. machine creates the empty state of a partition.
func New[M coordinator.Machine](o Options, topic string, machine func(partition int32) M) *Coordinator[M] {
	if o.Quorum == nil {
		o.Quorum = soleVoter{}
	}
	c := &Coordinator[M]{o: o, topic: topic}
	c.img.Store(metadata.Empty())
	c.shards = coordinator.New(coordinator.Options[M]{
		Topic: topic, Machine: machine, Clock: o.Clock, Logger: o.Logger, Registerer: o.Registerer,
		MaxBatchBytes: o.Topic.MaxEventBytes(), WriteTimeout: o.Topic.WriteTimeout,
	})
	return c
}

// Run runs the shards until ctx is done. It returns when every event has been answered.
func (c *Coordinator[M]) Run(ctx context.Context) error { return c.shards.Run(ctx) }

// Shards returns the runtime, for events that address a partition instead of a key.
func (c *Coordinator[M]) Shards() *coordinator.Runtime[M] { return c.shards }

// Image returns the newest image that the shards follow.
func (c *Coordinator[M]) Image() *metadata.Image { return c.img.Load() }

// Problems implements problem.Source. A log can be intact and still fail to load, so its replica may report nothing.
func (c *Coordinator[M]) Problems() (problems []problem.Problem) {
	for _, p := range c.shards.Partitions() {
		if err := c.shards.LoadError(p); err != nil {
			problems = append(problems, problem.Problem{
				Kind: problem.Records, Topic: c.topic, Partition: p, Detail: fmt.Sprintf("(%v)", err),
				Message: fmt.Sprintf("without a working coordinator on node %d; check its disk and its log", c.o.NodeID),
			})
		}
	}
	return problems
}

// OnImage loads the shards of the partitions that this broker leads and unloads the others. It waits for neither.
func (c *Coordinator[M]) OnImage(img *metadata.Image, d *metadata.Delta) {
	c.img.Store(img)
	t := img.TopicByName(c.topic)
	var id metadata.ID
	if t != nil {
		id = t.ID
	}
	if id != c.topicID {
		for _, p := range c.shards.Partitions() {
			c.shards.Unload(p, math.MaxInt32)
		}
		c.topicID = id
	}
	touched := d.Topic(id)
	if t == nil || touched == nil {
		return
	}
	for p := range touched.Partitions(t) {
		if p.Leader == c.o.NodeID {
			c.shards.Load(p.Index, p.LeaderEpoch, c.logOf(id, p.Index))
		} else {
			c.shards.Unload(p.Index, p.LeaderEpoch)
		}
	}
}

func (c *Coordinator[M]) logOf(topic metadata.ID, partition int32) *partitionLog {
	return &partitionLog{
		replicas: c.o.Replicas, topic: topic, index: partition, clock: c.o.Clock, quorum: c.o.Quorum, deltas: c.deltas,
		restoredEnd: c.Image().RestoredEnd(topic, partition),
	}
}

// Submit hands an event to the shard of a key. Exactly one of run and fail is called.
func (c *Coordinator[M]) Submit(key string, run func(M, coordinator.Now) coordinator.Result, fail func(error)) {
	c.route(key, coordinator.Event[M]{Run: run, Fail: fail})
}

// SubmitWrite is Submit for an event that changes the state. It fails with coordinator.ErrUnavailable while the
// partition cannot commit.
func (c *Coordinator[M]) SubmitWrite(key string, run func(M, coordinator.Now) coordinator.Result, fail func(error)) {
	c.route(key, coordinator.Event[M]{Run: run, Fail: fail, Writes: true})
}

func (c *Coordinator[M]) route(key string, ev coordinator.Event[M]) {
	if partition, ok := c.partitionFor(key); ok {
		c.shards.Submit(partition, ev)
	} else {
		ev.Fail(coordinator.ErrNotCoordinator)
	}
}

// AwaitLoaded waits until the shard of a key has read its log, or until ctx is done. It returns immediately if this
// broker does not coordinate the key.
func (c *Coordinator[M]) AwaitLoaded(ctx context.Context, key string) {
	if partition, ok := c.partitionFor(key); ok {
		_ = c.shards.Await(ctx, partition) // the next event reports the shard's state
	}
}

// partitionFor returns the partition that stores a key. ok is false if the topic does not exist.
func (c *Coordinator[M]) partitionFor(key string) (partition int32, ok bool) {
	t := c.Image().TopicByName(c.topic)
	if t == nil {
		return 0, false
	}
	return coordinator.PartitionFor(key, int32(len(t.Partitions))), true
}

// NewTopic returns the request that creates the internal topic. It turns write.caching off whatever the broker's
// default is, because an acknowledged write must survive a power loss.
func (c *Coordinator[M]) NewTopic() *clusterv1.CreateTopics_Topic {
	factor := int32(c.o.Topic.ReplicationFactor)
	if factor == 0 || !c.Image().Replicates() {
		factor = -1 // the controller chooses
	}
	return &clusterv1.CreateTopics_Topic{
		Name: c.topic, NumPartitions: c.o.Topic.Partitions, ReplicationFactor: factor, Internal: true,
		Configs: []*clusterv1.ConfigEntry{
			{Name: "cleanup.policy", Value: "compact"},
			{Name: "compression.type", Value: "producer"},
			{Name: "segment.bytes", Value: strconv.Itoa(int(c.o.Topic.SegmentBytes))},
			{Name: "write.caching", Value: "false"},
		},
	}
}

// NewCleanTopic is NewTopic without unclean elections. A minISR of 0 leaves the broker's default.
func (c *Coordinator[M]) NewCleanTopic(minISR int) *clusterv1.CreateTopics_Topic {
	topic := c.NewTopic()
	topic.Configs = append(topic.Configs, &clusterv1.ConfigEntry{Name: "unclean.leader.election.enable", Value: "false"})
	if minISR > 0 {
		topic.Configs = append(topic.Configs, &clusterv1.ConfigEntry{Name: "min.insync.replicas", Value: strconv.Itoa(minISR)})
	}
	return topic
}

// activeIn returns a function that reports whether a node is an unfenced broker.
func activeIn(img *metadata.Image) func(node int32) bool {
	return func(node int32) bool {
		b := img.Broker(node)
		return b != nil && !b.Fenced
	}
}

// Await submits an event and waits for its outcome. If ctx ends first, the event may still take effect.
func Await[K, M, T any](
	ctx context.Context,
	submit func(K, func(M, coordinator.Now) coordinator.Result, func(error)),
	key K,
	run func(M, coordinator.Now, func(T, error)) coordinator.Result,
) (none T, _ error) {
	type outcome struct {
		value T
		err   error
	}
	result := make(chan outcome, 1)
	submit(key, func(m M, now coordinator.Now) coordinator.Result {
		return run(m, now, func(value T, err error) { result <- outcome{value, err} })
	}, func(err error) { result <- outcome{err: err} })
	select {
	case r := <-result:
		return r.value, r.err
	case <-ctx.Done():
		return none, coordinator.ErrTimedOut
	}
}
