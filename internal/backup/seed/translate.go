package seed

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// The source kept issuing leader epochs and producer ids after the point. Clients ignore a leader whose epoch is below
// one that they have seen, and a log takes the batches of a new producer for duplicates if an old one had its id.
const (
	leapLeaderEpochs = metadata.RegistryEpochRange // which also gives the schema registry new IDs
	leapProducerIDs  = 1 << 40
)

// ageShare divides the remaining leader epochs to bound the leap for a point's age, so that a wrong clock cannot exhaust them.
const ageShare = 16

// maxLowered bounds the topics that the origin record lists. The log has all of them.
const maxLowered = 100

// nodeSettings are the settings of the cluster and of topics whose values name the source's nodes.
var nodeSettings = []string{"raft.new.nodes", "leader.replication.throttled.replicas", "follower.replication.throttled.replicas"}

type translator struct {
	*Point
	brokers []*clusterv1.RestoreOffer_Broker
	plan    *controller.FactorPlan
	origin  *metadatav1.RestoreOrigin
	records []*metadata.Record
}

// Seed returns the metadata of a restored cluster with these brokers, of which there is at least one.
func (p *Point) Seed(brokers []*clusterv1.RestoreOffer_Broker) (*metadata.Image, error) {
	t := &translator{Point: p, brokers: brokers, origin: &metadatav1.RestoreOrigin{
		Store: p.store, ClusterId: p.name.Cluster, PointId: p.name.ID, PointTimeMs: p.name.Time, Partial: p.name.Partial,
	}}
	var nodes []controller.Node
	for _, b := range brokers {
		nodes = append(nodes, controller.Node{ID: b.GetId(), Rack: b.GetRack()})
		t.emit(metadata.BrokerRecord(&metadata.Broker{ID: b.GetId(), Rack: b.GetRack(), Fenced: true, Features: metadata.SupportedFeatures()}))
	}
	t.plan = controller.NewFactorPlan(nodes)
	t.cluster()
	for topic := range p.image.Topics() {
		if err := t.topic(topic); err != nil {
			return nil, fmt.Errorf("topic %s: %w", topic.Name, err)
		}
	}
	if p.image.TopicByName(metadata.SchemaRegistryTopic) == nil || slices.Contains(t.origin.Dropped, metadata.SchemaRegistryTopic) {
		t.emit(p.image.RetireRegistry()) // the source may have assigned schema IDs that the point lacks
	}
	t.emit(metadata.RestoreOriginRecord(t.origin))
	if err := metadata.CheckRecords(t.records); err != nil {
		return nil, err
	}
	seed, _ := metadata.Empty().Apply(1, t.records)
	return seed, nil
}

func (t *translator) emit(r *metadata.Record) {
	if r != nil {
		t.records = append(t.records, r)
	}
}

// cluster adds everything but the nodes and topics.
func (t *translator) cluster() {
	for r := range t.image.Records() {
		switch r.GetKind().(type) {
		case *metadatav1.Record_FeatureLevel, *metadatav1.Record_ClientQuota, *metadatav1.Record_ScramCredential, *metadatav1.Record_Acl,
			*metadatav1.Record_Mirror, *metadatav1.Record_MirrorFindings, *metadatav1.Record_RetiredTopic, *metadatav1.Record_MirrorOwner:
			t.emit(r)
		}
	}
	t.emit(metadata.Balancer{AutoByDefault: t.image.Balancer().AutoByDefault}.Record())
	next := &metadatav1.ProducerIds{Next: t.image.NextProducerID() + leapProducerIDs}
	t.emit(&metadata.Record{Kind: &metadatav1.Record_ProducerIds{ProducerIds: next}})
	for _, r := range t.image.Resources() {
		switch {
		case r.Type != metadata.ResourceBroker:
			t.emit(r.Record())
		case r.Name != "":
			t.log.Info("not restoring the settings of a source node", "source_node", r.Name)
		}
	}
	t.brokerDefaults(portable(t.image.Config(metadata.ResourceBroker, "")))
}

func (t *translator) brokerDefaults(settings map[string]string) {
	const backup, future = "backup.enable", "log.retention.future.timestamps"
	for _, name := range slices.Sorted(maps.Keys(t.inherited)) {
		if _, set := settings[name]; !set {
			t.log.Info("using a setting of the source's static configuration", "name", name, "value", t.inherited[name])
			settings[name] = t.inherited[name]
		}
	}
	// The restored cluster does not count as imported, so auto would change its meaning.
	if t.image.KafkaOrigin() != nil && (settings[future] == "" || settings[future] == "auto") {
		settings[future] = "trust"
	}
	if _, set := settings[backup]; set && t.requireStore() != nil {
		t.log.Warn("restored cluster writes no backups", "reason", t.requireStore(), "advice", "then set "+backup+"=true")
		delete(settings, backup)
	}
	if len(settings) > 0 {
		t.emit((&metadata.Resource{Type: metadata.ResourceBroker, Configs: settings}).Record())
	}
}

// portable returns a copy of settings without those that name nodes.
func portable(settings map[string]string) map[string]string {
	kept := map[string]string{}
	maps.Copy(kept, settings)
	for _, name := range nodeSettings {
		delete(kept, name)
	}
	return kept
}

// requireStore returns an error unless all brokers have the same object store.
func (t *translator) requireStore() error {
	for _, b := range t.brokers {
		if first := t.brokers[0]; b.GetStore() == "" {
			return fmt.Errorf("node %d has no object store; set remote.storage.url on all brokers", b.GetId())
		} else if b.GetStore() != first.GetStore() {
			return fmt.Errorf("nodes %d and %d have different object stores; set the same remote.storage.url on all brokers", first.GetId(), b.GetId())
		}
	}
	return nil
}

func (t *translator) topic(from *metadata.Topic) error {
	if t.index.Log(from.ID, 0) == nil {
		t.log.Warn("not restoring a topic whose own restore was unfinished at the point", "topic", from.Name)
		t.origin.Dropped = append(t.origin.Dropped, from.Name)
		return nil
	}
	importEpochs := from.ImportEpochs // they show to which topics Kafka's committed offsets belong
	if from.Name == metadata.TransactionStateTopic {
		importEpochs = nil // the restore ends Kafka's transactions like any others
	}
	t.emit(metadata.TopicRecord(from.ID, from.Name, importEpochs...))
	t.emit(metadata.ConfigRecord(from.Name, portable(from.Configs)))
	t.emit(metadata.RestoreRecord(from.ID, metadata.Restore{Point: t.name, Source: from.ID, WholeCluster: true}))
	if from.Mirror != nil {
		t.emit(metadata.MirrorTopicRecord(from.ID, from.Mirror))
	}
	if from.OnceCompacted {
		t.emit(metadata.CompactionEndedRecord(from.ID))
	}
	ends, factor := &metadatav1.RestoreOrigin_Ends{TopicId: from.ID[:]}, 0
	for _, p := range from.Partitions {
		l := t.index.Log(from.ID, p.Index)
		if l == nil {
			return fmt.Errorf("%w: partition %d is missing", point.ErrCorrupt, p.Index)
		}
		if err := t.partition(from, p, l); err != nil {
			return err
		}
		ends.Offsets, factor = append(ends.Offsets, l.End), max(factor, len(p.Target()))
	}
	if t.image.IsInternalTopic(from.Name) {
		t.origin.Ends = append(t.origin.Ends, ends)
	}
	if n := len(t.brokers); factor > n {
		t.log.Warn("lowering replication factor to the number of brokers", "topic", from.Name, "source_factor", factor, "factor", n)
		t.origin.LoweredTopics++
		if len(t.origin.Lowered) < maxLowered {
			t.origin.Lowered = append(t.origin.Lowered, &metadatav1.RestoreOrigin_Lowered{Topic: from.Name, SourceFactor: int32(factor), Factor: int32(n)})
		}
	}
	return nil
}

// partition adds a leaderless partition. Only the preferred replica is in its ISR, so that the downloads are spread over
// the brokers in whatever order they register.
func (t *translator) partition(topic *metadata.Topic, from *metadata.Partition, l *point.Log) error {
	epoch := max(from.LeaderEpoch, l.LastEpoch)
	if epoch > math.MaxInt32-2*leapLeaderEpochs {
		return fmt.Errorf("leader epoch %d of partition %d is too high to continue", epoch, from.Index)
	}
	epoch += leapLeaderEpochs
	if topic.Name == metadata.SchemaRegistryTopic {
		epoch = max(epoch, t.image.FirstRegistryEpoch())
	} else {
		// Consumers detect by the epoch that a second restore has replaced the records which they read after the first.
		epoch += int32(min(t.age, int64(math.MaxInt32-epoch)/ageShare))
	}
	replicas := t.plan.Change(topic.Name, nil, nil, min(len(from.Target()), len(t.brokers)))
	t.emit(metadata.PartitionRecord(topic.ID, &metadata.Partition{
		Index: from.Index, Leader: metadata.NoLeader, LeaderEpoch: epoch,
		Replicas: replicas, ISR: replicas[:1], Directories: make([]metadata.ID, len(replicas)), Durable: len(replicas) > 1,
		Restoring: true, Barrier: from.Barrier,
	}))
	if state := from.Mirror(); state != nil {
		t.emit(metadata.MirrorPartitionRecord(topic.ID, from.Index, point.RestoredMirror(state, replicas)))
	}
	if l.Stale {
		t.log.Warn("restoring an earlier state of a partition", "topic", topic.Name, "partition", from.Index, "end_offset", l.End)
	}
	if !topic.Tiered() { // a stale log may still have a pointer, whose records the leader then downloads
		return nil
	}
	// Without any store, as in a rehearsal, the brokers read the tiered records from the source.
	hasStore := func(b *clusterv1.RestoreOffer_Broker) bool { return b.GetStore() != "" }
	if err := t.requireStore(); err != nil && slices.ContainsFunc(t.brokers, hasStore) {
		return fmt.Errorf("it is tiered, but %w", err)
	}
	pointer := l.Tier
	if pointer.Adoption, pointer.Adopting = 0, false; pointer != (metadata.TierPointer{}) { // the new cluster has never adopted a store
		t.emit(metadata.TierRecord(topic.ID, from.Index, pointer))
	}
	return nil
}
