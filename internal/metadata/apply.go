package metadata

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/platform/invariant"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// Apply makes the image after the entry at index, which holds recs, and the
// Delta to it. The records have passed CheckRecords. i stays as it is.
func (i *Image) Apply(index uint64, recs []*Record) (*Image, *Delta) {
	return i.ApplyEntry(index, &metadatav1.Envelope{NowMs: i.now, Records: recs})
}

// ApplyEntry applies the records and the clock of an envelope. The caller must have checked that the
// envelope's term is that of its entry.
func (i *Image) ApplyEntry(index uint64, e *metadatav1.Envelope) (*Image, *Delta) {
	d := newDraft(i)
	d.index, d.withDigests = index, true
	d.Apply(e.GetRecords())
	img := d.img
	img.index = index
	img.now = max(img.now, e.GetNowMs())
	img.digest = img.computeDigest()
	return img, d.delta
}

// Draft is an image that is being changed in place. The controller decides one command after another on
// it, before it proposes all their records as one entry. A Draft belongs to one goroutine. Its image has no
// digests. Numbers that follow from the entry's index are 0 in it: the epoch of a broker that was registered
// in the draft, and the index of an answer that was kept in it.
type Draft struct {
	img   *Image
	delta *Delta
	// index is the index of the entry; 0 while it is not known.
	index uint64
	// withDigests: digests are updated, because the image will be published.
	withDigests bool
	// restoring: the records come from a snapshot, where the invariants of changes do not apply.
	restoring bool

	// The parts of img that are already cloned, so that they can be changed in place.
	cloned struct {
		shards      [shards]*clonedShard
		names       [shards]bool
		brokers     bool
		configs     bool // resources
		quotas      bool
		credentials bool
		acls        bool
		owners      bool
		retired     bool
		results     map[int32]struct{}
		sorted      bool
	}
}

type clonedShard struct {
	topics map[ID]struct{}
	refs   map[int32]struct{}
}

// NewDraft begins with img, which stays as it is.
func NewDraft(img *Image) *Draft { return newDraft(img) }

func newDraft(img *Image) *Draft {
	clone := *img
	return &Draft{img: &clone, delta: &Delta{}}
}

// Image is the state so far; valid until the next Apply.
func (d *Draft) Image() *Image { return d.img }

// Apply changes the draft by recs.
func (d *Draft) Apply(recs []*Record) {
	for _, r := range recs {
		d.apply(r)
	}
}

func (d *Draft) apply(r *Record) {
	switch k := r.GetKind().(type) {
	case *metadatav1.Record_ClusterFormed:
		d.formCluster(k.ClusterFormed)
	case *metadatav1.Record_ControllerActive:
		d.img.controller, d.img.term = k.ControllerActive.GetNode(), k.ControllerActive.GetTerm()
		d.delta.Controller = true
	case *metadatav1.Record_FeatureLevel:
		d.setFeature(k.FeatureLevel)
	case *metadatav1.Record_Broker:
		b := brokerOf(k.Broker)
		if b.Epoch == 0 {
			b.Epoch = int64(d.index)
		}
		d.putBroker(b)
	case *metadatav1.Record_BrokerChange:
		d.changeBroker(k.BrokerChange)
	case *metadatav1.Record_BrokerRemoved:
		d.removeBroker(k.BrokerRemoved.GetId())
	case *metadatav1.Record_NodeState:
		d.setNodeState(k.NodeState)
	case *metadatav1.Record_Balancer:
		d.setBalancer(k.Balancer)
	case *metadatav1.Record_Seeding:
		d.img.seeding, d.delta.Cluster = Seeding{Digest: k.Seeding.GetDigest(), Remaining: k.Seeding.GetRemaining()}, true
	case *metadatav1.Record_KafkaOrigin:
		d.img.kafkaOrigin, d.delta.Cluster = k.KafkaOrigin, true
	case *metadatav1.Record_RestoreOrigin:
		d.img.restoreOrigin, d.delta.Cluster = k.RestoreOrigin, true
	case *metadatav1.Record_Topic:
		d.createTopic(toID(k.Topic.GetId()), k.Topic.GetName(), k.Topic.GetImportEpochs())
	case *metadatav1.Record_TopicRemoved:
		d.retireTopic(toID(k.TopicRemoved.GetId()))
	case *metadatav1.Record_RetiredTopic:
		d.addRetired(retiredOf(k.RetiredTopic))
	case *metadatav1.Record_Partition:
		d.putPartition(toID(k.Partition.GetTopicId()), partitionOf(k.Partition))
	case *metadatav1.Record_PartitionChange:
		d.changePartition(k.PartitionChange)
	case *metadatav1.Record_Restore:
		d.setRestore(k.Restore)
	case *metadatav1.Record_Tier:
		d.setTier(toID(k.Tier.GetTopicId()), k.Tier.GetIndex(), TierPointerOf(k.Tier.GetPointer()))
	case *metadatav1.Record_TierRemoved:
		d.removeTier(toID(k.TierRemoved.GetTopicId()))
	case *metadatav1.Record_StoreOwner:
		d.setStoreOwner(k.StoreOwner)
	case *metadatav1.Record_Backup:
		d.setBackup(k.Backup)
	case *metadatav1.Record_Config:
		d.changeConfig(k.Config)
	case *metadatav1.Record_ClientQuota:
		d.changeQuota(k.ClientQuota)
	case *metadatav1.Record_ScramCredential:
		d.changeCredential(k.ScramCredential)
	case *metadatav1.Record_LoginSecret:
		d.setLoginSecret(k.LoginSecret)
	case *metadatav1.Record_Acl:
		d.addACL(k.Acl)
	case *metadatav1.Record_AclRemoved:
		d.removeACL(k.AclRemoved)
	case *metadatav1.Record_ProducerIds:
		d.setProducerIDs(k.ProducerIds)
	case *metadatav1.Record_CommandResult:
		d.keepResult(k.CommandResult)
	default:
		d.applyMirroring(r)
	}
}

func (d *Draft) applyMirroring(r *Record) {
	switch k := r.GetKind().(type) {
	case *metadatav1.Record_Mirror:
		d.putMirror(k.Mirror)
	case *metadatav1.Record_MirrorRemoved:
		d.deleteMirror(k.MirrorRemoved.GetName())
	case *metadatav1.Record_MirrorFindings:
		d.setFindings(k.MirrorFindings)
	case *metadatav1.Record_CompactionEnded:
		d.markOnceCompacted(toID(k.CompactionEnded.GetTopicId()))
	case *metadatav1.Record_MirrorTopic:
		d.setMirrorTopic(k.MirrorTopic)
	case *metadatav1.Record_MirrorPartition:
		d.setMirrorPartition(k.MirrorPartition)
	case *metadatav1.Record_MirrorOwner:
		d.setOwner(k.MirrorOwner)
	}
}

func (d *Draft) setProducerIDs(r *metadatav1.ProducerIds) {
	d.img.nextProducerID = r.GetNext()
	if floor := r.GetFloor(); floor != 0 {
		d.img.producerFloor, d.img.noneBelowFloor = floor, r.GetNoneBelowFloor()
	}
	d.delta.ProducerIDs = true
}

// retireProducerIDs gives the next producer of each transactional id a new producer id. It follows a possible loss of
// TransactionStateTopic's records, after which a coordinator would assign epochs that the partitions already know.
func (d *Draft) retireProducerIDs() {
	if d.img.FeatureLevel(MirrorVersion) >= LevelStandby {
		d.img.producerFloor = d.img.nextProducerID
		d.delta.ProducerIDs = true
	}
}

func (d *Draft) formCluster(r *metadatav1.ClusterFormed) {
	if d.img.clusterID != "" && r.GetGeneration() > d.img.generation {
		d.leap()
	}
	d.img.clusterID, d.img.generation = r.GetClusterId(), r.GetGeneration()
	d.img.initialVoters = nil
	for _, f := range r.GetFounders() {
		d.img.initialVoters = append(d.img.initialVoters, InitialVoter{Node: f.GetNodeId(), Directory: toID(f.GetDirectoryId())})
	}
	d.delta.Cluster = true
}

// A recovered cluster does not know what its lost nodes had decided last. It leaves out so many leader epochs and producer ids that none is given out again:
// clients ignore a leader with an epoch below the last one that they have seen, and logs take the batches of a new producer for those of an old one with its id.
const (
	leapLeaderEpochs = 1000
	leapProducerIDs  = 1 << 40
)

// leap goes beyond the leader epochs and producer ids that lost nodes may have given out.
func (d *Draft) leap() {
	d.img.nextProducerID += leapProducerIDs
	d.delta.ProducerIDs = true
	d.retireProducerIDs()
	for t := range d.img.Topics() {
		for _, old := range t.Partitions {
			p := *old
			p.LeaderEpoch += leapLeaderEpochs
			p.PartitionEpoch++
			d.putPartition(t.ID, &p)
		}
	}
}

func (d *Draft) changeBroker(r *metadatav1.BrokerChange) {
	old := d.img.Broker(r.GetId())
	if old == nil {
		return
	}
	b := *old
	if r.Fenced != nil {
		b.Fenced = r.GetFenced()
	}
	if r.InControlledShutdown != nil {
		b.InControlledShutdown = r.GetInControlledShutdown()
	}
	if r.Storage != nil {
		b.Storage = r.GetStorage()
	}
	d.putBroker(&b)
}

func (d *Draft) removeBroker(id int32) {
	d.img.initialVoters = slices.DeleteFunc(slices.Clone(d.img.initialVoters), func(f InitialVoter) bool { return f.Node == id })
	at, found := d.img.findBroker(id)
	if !found {
		return
	}
	if !d.cloned.brokers {
		d.img.brokers, d.cloned.brokers = slices.Clone(d.img.brokers), true
	}
	if d.withDigests {
		d.img.brokersDigest -= d.img.brokers[at].hash
	}
	d.img.brokers = slices.Delete(d.img.brokers, at, at+1)
	d.delta.touchBroker(id)
}

func (d *Draft) putBroker(b *Broker) {
	if !d.cloned.brokers {
		d.img.brokers, d.cloned.brokers = slices.Clone(d.img.brokers), true
	}
	at, found := d.img.findBroker(b.ID)
	if d.withDigests {
		b.hash = hashBroker(b)
		d.img.brokersDigest += b.hash
		if found {
			d.img.brokersDigest -= d.img.brokers[at].hash
		}
	}
	if found {
		if invariant.Enabled {
			old := d.img.brokers[at]
			invariant.Check(b.Epoch >= old.Epoch || !d.withDigests, "broker-epoch-rises", "epoch of broker %d falls from %d to %d", b.ID, old.Epoch, b.Epoch)
		}
		d.img.brokers[at] = b
	} else {
		d.img.brokers = slices.Insert(d.img.brokers, at, b)
	}
	d.delta.touchBroker(b.ID)
}

func (d *Draft) keepResult(r *metadatav1.CommandResult) {
	node := r.GetRequestId().GetNode()
	kept := &Result{
		Node: node, Incarnation: toID(r.GetRequestId().GetIncarnation()), Sequence: r.GetRequestId().GetSequence(),
		Index: r.GetIndex(), Answer: r.GetAnswer(),
	}
	if kept.Index == 0 {
		kept.Index = d.index
	}
	g := d.ownRing(node)
	if g.incarnation != kept.Incarnation {
		for _, old := range g.results {
			if old != nil {
				d.img.resultsDigest -= old.hash
			}
		}
		*g = ring{incarnation: kept.Incarnation}
	}
	slot := &g.results[kept.Sequence%ringSize]
	if d.withDigests {
		kept.hash = hashResult(kept)
		d.img.resultsDigest += kept.hash
		if *slot != nil {
			d.img.resultsDigest -= (*slot).hash
		}
	}
	*slot = kept
}

func (d *Draft) ownRing(node int32) *ring {
	if d.cloned.results == nil {
		d.img.results, d.cloned.results = maps.Clone(d.img.results), map[int32]struct{}{}
		if d.img.results == nil {
			d.img.results = map[int32]*ring{}
		}
	}
	g := d.img.results[node]
	if _, ok := d.cloned.results[node]; ok {
		return g
	}
	clone := &ring{}
	if g != nil {
		*clone = *g
	}
	d.img.results[node] = clone
	d.cloned.results[node] = struct{}{}
	return clone
}

func (d *Draft) changeConfig(r *metadatav1.Config) {
	if r.GetType() != metadatav1.ConfigType_CONFIG_TYPE_TOPIC {
		d.changeResource(r)
		return
	}
	t := d.img.TopicByName(r.GetName())
	if t == nil {
		return
	}
	s, t := d.ownTopic(t)
	t.Configs = changedConfigs(t.Configs, r)
	d.rehash(s, t)
	d.delta.touchTopic(t.ID, t.Name).Configs = true
}

// changedConfigs returns a copy of configs after the change r; nil if it is empty.
func changedConfigs(configs map[string]string, r *metadatav1.Config) map[string]string {
	configs = maps.Clone(configs)
	if configs == nil {
		configs = map[string]string{}
	}
	for _, e := range r.GetEntries() {
		if e.Value == nil {
			delete(configs, e.GetName())
		} else {
			configs[e.GetName()] = e.GetValue()
		}
	}
	if len(configs) == 0 {
		return nil
	}
	return configs
}

// changeResource changes the settings of a resource other than a topic. A resource without settings is removed.
func (d *Draft) changeResource(r *metadatav1.Config) {
	key := ResourceKey{ResourceType(r.GetType()), r.GetName()}
	if !d.cloned.configs {
		d.img.resources, d.cloned.configs = slices.Clone(d.img.resources), true
	}
	at, found := d.img.findResource(key)
	var old Resource
	if found {
		old = *d.img.resources[at]
	}
	changed := &Resource{Type: key.Type, Name: key.Name, Configs: changedConfigs(old.Configs, r)}
	d.delta.touchResource(key)
	if key.Type == ResourceGroup {
		for _, e := range r.GetEntries() {
			d.disown(MirrorEntry{Group: key.Name, Property: e.GetName()})
		}
	}
	if d.withDigests {
		d.img.resourcesDigest -= old.hash
		if changed.Configs != nil {
			changed.hash = hashResource(changed)
			d.img.resourcesDigest += changed.hash
		}
	}
	switch {
	case changed.Configs == nil && found:
		d.img.resources = slices.Delete(d.img.resources, at, at+1)
	case changed.Configs == nil:
	case found:
		d.img.resources[at] = changed
	default:
		d.img.resources = slices.Insert(d.img.resources, at, changed)
	}
}

// namesChanged discards the sorted list of names, and clones a shard of names before its first change.
func (d *Draft) namesChanged(shard uint8) {
	if !d.cloned.sorted {
		d.img.sorted, d.cloned.sorted = new(atomic.Pointer[[]string]), true
	}
	d.img.sorted.Store(nil)
	if !d.cloned.names[shard] {
		d.cloned.names[shard] = true
		d.img.names[shard] = maps.Clone(d.img.names[shard])
		if d.img.names[shard] == nil {
			d.img.names[shard] = map[string]ID{}
		}
	}
}
