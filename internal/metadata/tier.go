package metadata

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// TieredVersion is the feature for tiered storage. Level 1 adds tier pointers, the store owner, and the object
// stores of brokers.
const TieredVersion = "chronik.tiered.version"

// LevelDisabledEnd is the level of TieredVersion that adds TierPointer.DisabledEnd.
const LevelDisabledEnd int32 = 2

// AdoptionLeap is the gap in leader epochs when a partition adopts records that another cluster uploaded. The
// new leader epoch is AdoptionLeap above the greater of the partition's leader epoch and the epoch of the last
// adopted record. The gap skips the epochs that the other cluster may have used after its last upload.
const AdoptionLeap = 1000

// ObjectName identifies an immutable object of a partition in the object store.
type ObjectName struct {
	// Cluster is the id of the cluster that wrote the object. A fork refers to objects of its original.
	Cluster string
	// Version and Epoch are the only pointer version and leader epoch with which the object can be committed.
	Version int64
	Epoch   int32
	// Nonce is unique, so that a request that completes late overwrites nothing.
	Nonce uint64
}

// TierPointer describes the records of a partition in the object store. Its size does not depend on their number.
type TierPointer struct {
	// Version rises whenever Manifest is replaced or dropped.
	Version  int64
	Manifest ObjectName
	// Start is the log start offset of all replicas, and End the offset after the last record in the store. Start may
	// be inside an object, and rises without a new manifest. Both return to 0 when tiering is disabled.
	Start, End int64
	// UploadedEnd is the End of the last manifest, even if all its records have expired since.
	UploadedEnd int64
	// LastEpoch is the leader epoch of the record before End.
	LastEpoch int32
	// Bytes is the size of the batches in the objects that end above Start. It may lag behind a rise of Start.
	Bytes int64
	// MaxTimestamp is the greatest timestamp in the manifest, or -1.
	MaxTimestamp int64
	// RetainFrom is the time from which retention.ms counts for the newest records.
	RetainFrom int64
	// Adoption is the last StoreOwner.Adoption that the partition has completed.
	Adoption int64
	// Adopting means that the partition was tiered at the last adoption, and has yet to be compared with the store.
	Adopting bool
	// BorrowedEnd is the offset after the last record that the manifest takes from the objects of another cluster, or 0.
	BorrowedEnd int64
	// DisabledEnd is the greatest End at which tiering was disabled, or 0 after the next upload. Below it, each replica
	// may have evicted or skipped other records.
	DisabledEnd int64
}

// Borrows reports whether a cluster still reads some of the records from the objects of another cluster.
func (p TierPointer) Borrows(cluster string) bool {
	return !p.Empty() && (p.Manifest.Cluster != cluster || p.Start < p.BorrowedEnd)
}

// Empty reports whether the store has no records of the partition. There is no manifest then.
func (p TierPointer) Empty() bool { return p.Start >= p.End }

// Exceeds reports whether the pointer covers an offset at or above end, or a leader epoch above lastEpoch.
func (p TierPointer) Exceeds(end int64, lastEpoch int32) bool {
	return p.End > end || !p.Empty() && p.LastEpoch > lastEpoch
}

// Cleared returns the next version of the pointer, without records and with the log start at an offset.
func (p TierPointer) Cleared(start int64) TierPointer {
	return TierPointer{
		Version: p.Version + 1, Start: start, End: start, UploadedEnd: min(p.UploadedEnd, start),
		Adoption: p.Adoption, Adopting: p.Adopting, DisabledEnd: p.DisabledEnd,
	}
}

// Message returns the pointer in the form of commands and records.
func (p TierPointer) Message() *clusterv1.TierPointer {
	n := p.Manifest
	return &clusterv1.TierPointer{
		Version: p.Version, Start: p.Start, End: p.End, UploadedEnd: p.UploadedEnd, LastEpoch: p.LastEpoch,
		Bytes: p.Bytes, MaxTimestamp: p.MaxTimestamp, RetainFrom: p.RetainFrom, Adoption: p.Adoption, Adopting: p.Adopting,
		Manifest: &clusterv1.ObjectName{Cluster: n.Cluster, Version: n.Version, Epoch: n.Epoch, Nonce: n.Nonce}, BorrowedEnd: p.BorrowedEnd,
		DisabledEnd: p.DisabledEnd,
	}
}

// TierPointerOf is the inverse of TierPointer.Message.
func TierPointerOf(m *clusterv1.TierPointer) TierPointer {
	n := m.GetManifest()
	return TierPointer{
		Version: m.GetVersion(), Start: m.GetStart(), End: m.GetEnd(), UploadedEnd: m.GetUploadedEnd(), LastEpoch: m.GetLastEpoch(),
		Bytes: m.GetBytes(), MaxTimestamp: m.GetMaxTimestamp(), RetainFrom: m.GetRetainFrom(),
		Adoption: m.GetAdoption(), Adopting: m.GetAdopting(), BorrowedEnd: m.GetBorrowedEnd(), DisabledEnd: m.GetDisabledEnd(),
		Manifest: ObjectName{Cluster: n.GetCluster(), Version: n.GetVersion(), Epoch: n.GetEpoch(), Nonce: n.GetNonce()},
	}
}

// Check returns an error if the fields contradict each other.
func (p TierPointer) Check() error {
	if p.Version < 0 || p.Start < 0 || p.End < p.Start || p.Bytes < 0 {
		return fmt.Errorf("invalid tier pointer %+v", p)
	}
	return checkTexts(p.Manifest.Cluster)
}

// Tier returns the partition's pointer, which is zero if it was never tiered. A change of the pointer does not
// raise the partition epoch.
func (p *Partition) Tier() TierPointer {
	if p.tier == nil {
		return TierPointer{}
	}
	return *p.tier
}

// Tiered reports whether the topic has remote.storage.enable=true.
func (t *Topic) Tiered() bool { return Tiered(t.Configs) }

// Tiered reports whether the settings of a topic enable tiered storage.
func Tiered(configs map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(configs["remote.storage.enable"]), "true")
}

// StoreOwner is the cluster's claim to its prefix in the object store. Copies of a cluster share the prefix, and
// their claims differ from the first renewal on.
type StoreOwner struct {
	// Sequence rises with each renewal. It is 0 before the first.
	Sequence int64
	Token    uint64
	// Sweeper is the broker that deletes unreferenced objects.
	Sweeper int32
	// Adoption is the Sequence of the last "cluster adopt-store".
	Adoption int64
	// Prefer resolves the conflicts of that adoption.
	Prefer Preference
}

// Preference selects the history that a partition keeps if its log conflicts with an adopted store.
type Preference string

// The preferences of "cluster adopt-store".
const (
	PreferNeither Preference = "" // the partition reports the conflict, and both histories remain
	PreferStore   Preference = "store"
	PreferLocal   Preference = "local"
)

// Check rejects an unknown preference.
func (p Preference) Check() *Error {
	if p != PreferNeither && p != PreferStore && p != PreferLocal {
		return Errorf(CodeInvalidRequest, "cannot prefer %q; use %s or %s", Clip(string(p)), PreferStore, PreferLocal)
	}
	return nil
}

// StoreOwner returns the current claim.
func (i *Image) StoreOwner() StoreOwner { return i.storeOwner }

// CanSweep reports whether a node is eligible as the sweeper.
func (i *Image) CanSweep(node int32) bool {
	b := i.Broker(node)
	return b != nil && b.Active() && !b.ControllerOnly()
}

// HasTiering reports whether the cluster has reached level 1 of TieredVersion.
func (i *Image) HasTiering() bool { return i.FeatureLevel(TieredVersion) >= 1 }

// RequireTiering returns nil if the cluster has the feature level, and all brokers have the same object store.
func (i *Image) RequireTiering() *Error {
	if err := i.RequireFeature("tiered topics", TieredVersion, 1); err != nil {
		return &Error{Code: CodeInvalidConfig, Message: err.Message}
	}
	return i.requireStore("remote.storage.enable=true")
}

func (i *Image) requireStore(what string) *Error {
	brokers := i.DataBrokers()
	for _, b := range brokers {
		switch first := brokers[0]; {
		case b.Store == "":
			return Errorf(CodeInvalidConfig, "%s requires an object store, and broker %d has none: %s",
				what, b.ID, cmp.Or(b.StoreError, "set remote.storage.url on all brokers"))
		case b.Store != first.Store:
			return Errorf(CodeInvalidConfig, "broker %d uses the object store %s, but broker %d uses %s; "+
				"set the same remote.storage.url on all brokers", first.ID, first.Store, b.ID, b.Store)
		}
	}
	return nil
}

// TierRecord returns the record that sets the pointer of a partition.
func TierRecord(topic ID, index int32, p TierPointer) *Record {
	return &Record{Kind: &metadatav1.Record_Tier{Tier: &metadatav1.Tier{TopicId: topic[:], Index: index, Pointer: p.Message()}}}
}

// TierRemovedRecord returns the record that clears the pointers of a topic.
func TierRemovedRecord(topic ID) *Record {
	return &Record{Kind: &metadatav1.Record_TierRemoved{TierRemoved: &metadatav1.TierRemoved{TopicId: topic[:]}}}
}

// StoreOwnerRecord returns the record that replaces the claim.
func StoreOwnerRecord(o StoreOwner) *Record {
	return &Record{Kind: &metadatav1.Record_StoreOwner{StoreOwner: &metadatav1.StoreOwner{
		Sequence: o.Sequence, Token: o.Token, Sweeper: o.Sweeper, Adoption: o.Adoption, Prefer: string(o.Prefer),
	}}}
}

func (d *Draft) setTier(topic ID, index int32, pointer TierPointer) {
	if old := d.img.Partition(topic, index); old != nil {
		p := *old
		p.tier = &pointer
		d.putPartition(topic, &p)
	}
}

func (d *Draft) removeTier(topic ID) {
	if t := d.img.TopicByID(topic); t != nil {
		for _, p := range t.Partitions {
			cleared := p.Tier().Cleared(0)
			cleared.Adopting = false
			if d.img.FeatureLevel(TieredVersion) >= LevelDisabledEnd {
				cleared.DisabledEnd = max(cleared.DisabledEnd, p.Tier().End)
			}
			d.setTier(topic, p.Index, cleared)
		}
	}
}

func (d *Draft) setStoreOwner(r *metadatav1.StoreOwner) {
	if !d.restoring && r.GetAdoption() > d.img.storeOwner.Adoption { // adopted records have producer ids of their own
		d.img.nextProducerID += leapProducerIDs
		d.delta.ProducerIDs = true
		d.markAdopting()
	}
	d.img.storeOwner = StoreOwner{
		Sequence: r.GetSequence(), Token: r.GetToken(), Sweeper: r.GetSweeper(), Adoption: r.GetAdoption(), Prefer: Preference(r.GetPrefer()),
	}
	d.delta.Cluster = true
}

// MayAdopt reports whether an adoption of the store may continue a topic with the objects under its ID. If the cluster has never
// owned the store, a mirrored topic shares only its ID with them. They belong to an earlier cluster, and may have records that a
// failover has lost.
func (i *Image) MayAdopt(t *Topic) bool {
	return t.Tiered() && (t.Mirror == nil || i.storeOwner.Sequence > 0)
}

// markAdopting marks the partitions that are tiered now. One that is tiered or added later must not adopt a manifest,
// because the sweeper may be deleting its objects.
func (d *Draft) markAdopting() {
	for _, t := range slices.Collect(d.img.Topics()) {
		if !t.Tiered() {
			continue
		}
		for _, p := range t.Partitions {
			pointer := p.Tier()
			pointer.Adopting = true
			d.setTier(t.ID, p.Index, pointer)
		}
	}
}

func (i *Image) tierRecords(yield func(*Record) bool) bool {
	for t := range i.Topics() {
		for _, p := range t.Partitions {
			if p.tier != nil && !yield(TierRecord(t.ID, p.Index, *p.tier)) {
				return false
			}
		}
	}
	return i.storeOwner == StoreOwner{} || yield(StoreOwnerRecord(i.storeOwner))
}

func (c *hashInput) tier(field byte, p *TierPointer) {
	if p == nil {
		return
	}
	c.tag(field)
	c.bytes([]byte(p.Manifest.Cluster))
	for _, n := range [...]int64{
		p.Version, p.Manifest.Version, int64(p.Manifest.Epoch), int64(p.Manifest.Nonce),
		p.Start, p.End, p.UploadedEnd, int64(p.LastEpoch), p.Bytes, p.MaxTimestamp, p.RetainFrom, p.Adoption,
	} {
		c.raw(n)
	}
	c.flag(field, p.Adopting)
	c.num(12, p.DisabledEnd)
	c.num(77, p.BorrowedEnd)
}

func (c *hashInput) storeOwner(field byte, o StoreOwner) {
	if o == (StoreOwner{}) {
		return
	}
	c.tag(field)
	c.bytes([]byte(o.Prefer))
	for _, n := range [...]int64{o.Sequence, int64(o.Token), int64(o.Sweeper), o.Adoption} {
		c.raw(n)
	}
}
