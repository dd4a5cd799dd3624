package broker

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// GroupsOptions are what the group coordinator needs. All fields but CutOff must be given.
type GroupsOptions struct {
	NodeID     int32
	Replicas   *replica.Manager
	Clock      clock.Clock
	Logger     *slog.Logger
	Registerer prometheus.Registerer

	CutOff func() bool // as in Options; nil: never

	// MemberBytes is how much memory the members of all groups may hold.
	MemberBytes int64

	Settings GroupSettings
}

// GroupSettings are the values of properties that groups depend on; node copies them from the configuration.
type GroupSettings struct {
	MinSessionTimeout      time.Duration // group.min.session.timeout.ms
	MaxSessionTimeout      time.Duration // group.max.session.timeout.ms
	InitialRebalanceDelay  time.Duration // group.initial.rebalance.delay.ms
	MaxSize                int32         // group.max.size
	MaxOffsetMetadata      int32         // offset.metadata.max.bytes
	OffsetsRetention       time.Duration // offsets.retention.minutes
	OffsetsRetentionCheck  time.Duration // offsets.retention.check.interval.ms
	CommitTimeout          time.Duration // offsets.commit.timeout.ms
	TopicPartitions        int32         // offsets.topic.num.partitions
	TopicReplicationFactor int16         // offsets.topic.replication.factor; 0 when not set
	TopicSegmentBytes      int32         // offsets.topic.segment.bytes
}

const (
	// maxGroupRecord is the largest record of a group, and the most that one commit may write, if a segment holds as much.
	maxGroupRecord = 8 << 20
	// batchOverhead is more than a batch takes beside its records.
	batchOverhead = 1 << 10
)

// These bound the members for which clients can make a broker hold memory.
const (
	maxGroupMembers   = 10_000 // of one group, whatever group.max.size says
	maxPendingMembers = 10_000 // of all groups
)

// Groups is the group coordinator of this broker. It has a shard for each partition of __consumer_offsets that this broker
// leads, by the metadata image, and hands requests to the shard of their group. It implements metadata.Subscriber, and must
// be subscribed after the replica.Manager, which opens the logs from which shards are loaded.
type Groups struct {
	o       GroupsOptions
	runtime *coordinator.Runtime[*group.Machine]
	img     atomic.Pointer[metadata.Image]

	// topic is the id of __consumer_offsets for which there are shards. It belongs to the goroutine that calls OnImage.
	topic metadata.ID
}

// NewGroups makes a coordinator without shards.
func NewGroups(o GroupsOptions) *Groups {
	if o.CutOff == nil {
		o.CutOff = func() bool { return false }
	}
	maxRecord := maxGroupRecord
	if segment := int(o.Settings.TopicSegmentBytes); segment > 0 {
		maxRecord = min(maxRecord, segment-batchOverhead)
	}
	g := &Groups{o: o}
	g.img.Store(metadata.Empty())
	machine := group.Options{
		MinSessionTimeout: o.Settings.MinSessionTimeout, MaxSessionTimeout: o.Settings.MaxSessionTimeout,
		InitialRebalanceDelay: o.Settings.InitialRebalanceDelay, MaxSize: min(int(o.Settings.MaxSize), maxGroupMembers),
		MaxMetadata: int(o.Settings.MaxOffsetMetadata), Account: group.NewAccount(maxPendingMembers, o.MemberBytes, o.Registerer),
		// All commits in the log were checked against this image or an older one: OnImage gets an image first, and the image that
		// makes this broker a leader is newer than those of earlier leaders. So a topic that is not in the image was deleted.
		Deleted:   func(id [16]byte) bool { return g.img.Load().TopicByID(id) == nil },
		Retention: o.Settings.OffsetsRetention, RetentionCheck: o.Settings.OffsetsRetentionCheck,
		MaxRecordBytes: maxRecord, NewID: newMemberID, Logger: o.Logger, Metrics: group.NewMetrics(o.Registerer),
	}
	g.runtime = coordinator.New(coordinator.Options[*group.Machine]{
		Topic: group.Topic, Machine: func(int32) *group.Machine { return group.New(machine) },
		Clock: o.Clock, Logger: o.Logger, Registerer: o.Registerer,
		MaxBatchBytes: maxRecord, WriteTimeout: o.Settings.CommitTimeout,
	})
	return g
}

// newMemberID returns a random UUID, which the coordinator appends to the client's id.
func newMemberID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read does not fail
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// Run runs the shards until ctx ends, and returns when every request has been answered.
func (g *Groups) Run(ctx context.Context) error { return g.runtime.Run(ctx) }

// OnImage loads the shards of partitions that this broker leads and unloads the others; it waits for neither. It also has the
// committed offsets of deleted topics removed.
func (g *Groups) OnImage(img *metadata.Image, d *metadata.Delta) {
	g.img.Store(img)
	t := img.TopicByName(group.Topic)
	id := metadata.ID{}
	if t != nil {
		id = t.ID
	}
	if id != g.topic {
		for _, p := range g.runtime.Partitions() {
			g.runtime.Unload(p, math.MaxInt32)
		}
		g.topic = id
	}
	if t != nil {
		if touched := d.Topic(t.ID); touched != nil {
			for p := range touched.Partitions(t) {
				g.follow(t, p)
			}
		}
	}
	var deleted []group.DeletedTopic
	for _, td := range d.Topics() {
		if td.Whole && img.TopicByID(td.ID) == nil && td.Name != group.Topic {
			deleted = append(deleted, group.DeletedTopic{Name: td.Name, ID: td.ID})
		}
	}
	if len(deleted) > 0 {
		g.forget(deleted)
	}
}

// follow loads or unloads the shard of a partition by its leader.
func (g *Groups) follow(t *metadata.Topic, p *metadata.Partition) {
	if p.Leader == g.o.NodeID {
		g.runtime.Load(p.Index, p.LeaderEpoch, &groupLog{g.o.Replicas, t.ID, p.Index, g.o.Clock, g.o.CutOff})
		return
	}
	g.runtime.Unload(p.Index, p.LeaderEpoch)
}

// forget has the committed offsets of topics removed, all with one event for a shard: there may be thousands.
func (g *Groups) forget(deleted []group.DeletedTopic) {
	for _, p := range g.runtime.Partitions() {
		g.runtime.Submit(p, coordinator.Event[*group.Machine]{
			Run: func(m *group.Machine, now coordinator.Now) coordinator.Result {
				return m.TopicsDeleted(now, deleted...)
			},
			// If offsets stay, they have the id of a deleted topic and are not returned for another topic of its name.
			Fail: func(error) {},
		})
	}
}

// submit hands an event to the shard of a group. Either run or fail is called.
func (g *Groups) submit(groupID string, run func(*group.Machine, coordinator.Now) coordinator.Result, fail func(error)) {
	g.send(groupID, coordinator.Event[*group.Machine]{Run: run, Fail: fail})
}

// change is submit for an event that changes the group: it fails while too few replicas are in sync to write that down.
func (g *Groups) change(groupID string, run func(*group.Machine, coordinator.Now) coordinator.Result, fail func(error)) {
	g.send(groupID, coordinator.Event[*group.Machine]{Run: run, Fail: fail, Writes: true})
}

func (g *Groups) send(groupID string, ev coordinator.Event[*group.Machine]) {
	t := g.image().TopicByName(group.Topic)
	if t == nil {
		ev.Fail(coordinator.ErrNotCoordinator)
		return
	}
	g.runtime.Submit(group.PartitionFor(groupID, int32(len(t.Partitions))), ev)
}

// awaitLoaded waits until the shard of a group has read its log, or ctx ends. It returns at once if this broker does not
// coordinate the group.
func (g *Groups) awaitLoaded(ctx context.Context, groupID string) {
	if t := g.image().TopicByName(group.Topic); t != nil {
		_ = g.runtime.Await(ctx, group.PartitionFor(groupID, int32(len(t.Partitions))))
	}
}

// image returns the newest image that the shards follow, an empty one if g is nil.
func (g *Groups) image() *metadata.Image {
	if g == nil {
		return metadata.Empty()
	}
	return g.img.Load()
}

// newTopic returns the settings with which __consumer_offsets is created when a client first looks for a coordinator. They
// turn write.caching off, whatever the broker's default, because an acknowledged commit must not be lost.
func (g *Groups) newTopic() *clusterv1.CreateTopics_Topic {
	return &clusterv1.CreateTopics_Topic{
		Name: group.Topic, NumPartitions: g.o.Settings.TopicPartitions,
		ReplicationFactor: replicationFactor(g.image(), g.o.Settings.TopicReplicationFactor), Internal: true,
		Configs: []*clusterv1.ConfigEntry{
			{Name: "cleanup.policy", Value: "compact"},
			{Name: "compression.type", Value: "producer"},
			{Name: "segment.bytes", Value: fmt.Sprint(g.o.Settings.TopicSegmentBytes)},
			{Name: "write.caching", Value: "false"},
		},
	}
}
