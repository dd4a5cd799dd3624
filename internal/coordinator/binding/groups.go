package binding

import (
	"crypto/rand"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// GroupSettings are the properties of consumer groups.
type GroupSettings struct {
	MinSessionTimeout     time.Duration // group.min.session.timeout.ms
	MaxSessionTimeout     time.Duration // group.max.session.timeout.ms
	InitialRebalanceDelay time.Duration // group.initial.rebalance.delay.ms
	MaxSize               int32         // group.max.size
	MaxOffsetMetadata     int32         // offset.metadata.max.bytes
	OffsetsRetention      time.Duration // offsets.retention.minutes
	OffsetsRetentionCheck time.Duration // offsets.retention.check.interval.ms

	// MemberBytes bounds the memory of the members of all groups.
	MemberBytes int64

	// Config returns the configuration in force, which has the properties of the other group types.
	Config func() *config.Config
	// Authorizer limits the topics that a member's pattern matches. nil: ACLs are disabled.
	Authorizer *acl.Settings
	// ShareState stores the delivery state of share groups.
	ShareState *ShareState
}

// maxPendingMembers bounds the member ids of all groups that were handed out and not used yet.
const maxPendingMembers = 10_000

// Groups is the group coordinator of this broker: a Coordinator on __consumer_offsets that also removes the committed
// offsets of deleted topics.
type Groups struct {
	*Coordinator[*group.Machine]
	settings GroupSettings
	account  *group.Account
	// assignable is the last image that changed what assignments depend on. Groups recheck their topics and patterns
	// for each such image, and not for every change of a leader or an ISR.
	assignable atomic.Pointer[metadata.Image]

	mirrored atomic.Bool // an image had a mirror or a mirrored topic
	copies   copyFence
	// shareStarts keeps the reset of a client from coming between a copy's read of the share state and its write.
	shareStarts groupLocks
}

// NewGroups returns a group coordinator without shards.
func NewGroups(o Options, s GroupSettings) *Groups {
	g := &Groups{settings: s, account: group.NewAccount(maxPendingMembers, s.MemberBytes, o.Registerer)}
	g.assignable.Store(metadata.Empty())
	machine := group.Options{
		MinSessionTimeout:     s.MinSessionTimeout,
		MaxSessionTimeout:     s.MaxSessionTimeout,
		InitialRebalanceDelay: s.InitialRebalanceDelay,
		MaxSize:               min(int(s.MaxSize), group.MaxMembers),
		MaxMetadata:           int(s.MaxOffsetMetadata),
		Retention:             s.OffsetsRetention,
		RetentionCheck:        s.OffsetsRetentionCheck,
		MaxRecordBytes:        o.Topic.MaxEventBytes(),
		Account:               g.account,
		Deleted:               g.isDeleted,
		ImportedID:            g.importedID,
		PausedUntil:           g.pausedUntil,
		Mirrored:              g.mirrored.Load,
		Mirroring:             g.mirroring,
		Truncation:            g.truncation,
		FailoverPoint:         g.failoverPoint,
		NewID:                 NewMemberID,
		View:                  g.view,
		ChangeShareState:      g.changeShareState,
		EpochBound:            g.epochBound,
		Logger:                o.Logger,
		Metrics:               group.NewMetrics(o.Registerer),
	}
	g.Coordinator = New(o, group.Topic, func(int32) *group.Machine { return group.New(machine) })
	s.ShareState.groups = g
	return g
}

// isDeleted reports whether the topic of a committed offset was deleted. Every commit in the log was checked against
// the current image or an older one, because the image that makes this broker a leader is newer than the images of
// earlier leaders. So a topic that is missing from the image was deleted.
func (g *Groups) isDeleted(topicID [16]byte) bool { return g.Image().TopicByID(topicID) == nil }

func (g *Groups) importedID(topic string) [16]byte { return g.Image().ImportedID(topic) }

// pausedUntil keeps the offsets of a restored or mirrored topic, which would otherwise expire before their consumers
// arrive. The retention of mirrored offsets starts with the cutover at the earliest.
func (g *Groups) pausedUntil(topic string) (until int64) {
	img := g.Image()
	t := img.TopicByName(topic)
	switch {
	case t == nil:
		return 0
	case t.Mirroring():
		return math.MaxInt64
	case t.Mirror != nil:
		until = t.Mirror.GetSinceMs() + g.settings.OffsetsRetention.Milliseconds()
	}
	if t.Restore != nil {
		until = max(until, img.PausedUntil(t, g.settings.Config().Backup.RestorePause))
	}
	return until
}

func (g *Groups) view() group.View {
	v := &view{img: g.assignable.Load(), config: g.settings.Config()}
	if g.settings.Authorizer != nil {
		v.authorizer = g.settings.Authorizer.Authorizer(v.img.ACLs())
	}
	return v
}

// Enabled reports whether group.coordinator.rebalance.protocols lists a type of group.
func (g *Groups) Enabled(t group.Type) bool {
	protocols, _ := g.settings.Config().Lookup("group.coordinator.rebalance.protocols")
	for name := range strings.SplitSeq(protocols.Text, ",") {
		if strings.EqualFold(strings.TrimSpace(name), t.String()) {
			return true
		}
	}
	return false
}

// NewMemberID returns a random UUID.
func NewMemberID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read does not fail
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// Partition returns the local replica of the partition that stores a group.
func (g *Groups) Partition(groupID string) (*replica.Partition, error) {
	index, ok := g.partitionFor(groupID)
	if !ok {
		return nil, coordinator.ErrNotCoordinator
	}
	if err := g.shards.State(index); err != nil {
		return nil, err
	}
	p, err := g.o.Replicas.ByName([]byte(group.Topic), index)
	return p, logError(err)
}

// WriteMarker ends a transaction on a partition of __consumer_offsets, and with it the transaction's pending offsets.
// done is called once, with nil when the marker is committed, and must not block. After an error that wraps
// coordinator.ErrRejected a newer producer or coordinator has taken over. After any other the marker can be retried.
func (g *Groups) WriteMarker(partition int32, m replica.Marker, done func(error)) {
	marker := &coordinator.Transaction{
		ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, Rules: m.Rules(),
		Marker: &record.Marker{Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch},
	}
	g.shards.Submit(partition, coordinator.Event[*group.Machine]{
		Run:  func(m *group.Machine, _ coordinator.Now) coordinator.Result { return m.EndTransaction(marker, done) },
		Fail: done, Writes: true,
	})
}

// OnImage implements metadata.Subscriber.
func (g *Groups) OnImage(img *metadata.Image, d *metadata.Delta) {
	before := g.assignable.Load()
	if affectsAssignments(before, img, d) {
		g.assignable.Store(img)
	}
	if !g.mirrored.Load() && hasMirrors(img, d) {
		g.mirrored.Store(true)
	}
	g.Coordinator.OnImage(img, d)
	var deleted []group.DeletedTopic
	for _, td := range d.Topics() {
		if td.Whole && img.TopicByID(td.ID) == nil && td.Name != group.Topic {
			deleted = append(deleted, group.DeletedTopic{Name: td.Name, ID: td.ID})
		}
	}
	if len(deleted) > 0 {
		g.deleteOffsets(deleted)
	}
	if addsPartitions(before, img, d) {
		for _, p := range g.shards.Partitions() {
			// A shard that is not loaded finds the partitions when it loads.
			g.shards.Submit(p, coordinator.Event[*group.Machine]{Run: (*group.Machine).PartitionsAdded, Fail: func(error) {}})
		}
	}
}

// deleteOffsets removes the committed offsets of topics, with one event per shard: there may be thousands of topics.
func (g *Groups) deleteOffsets(deleted []group.DeletedTopic) {
	for _, p := range g.shards.Partitions() {
		g.shards.Submit(p, coordinator.Event[*group.Machine]{
			Run: func(m *group.Machine, now coordinator.Now) coordinator.Result {
				return m.TopicsDeleted(now, deleted...)
			},
			// Offsets that remain carry the deleted topic's id, so they are not returned for a new topic of that name.
			Fail: func(error) {},
		})
	}
}
