package metadata

import (
	"cmp"
	"fmt"
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// MetadataVersion is the feature whose level says which records the metadata log may hold (KIP-584, KIP-778). Its levels have the same numbers as
// Kafka's, because Kafka's tools show each number as the release that introduced it.
const MetadataVersion = "metadata.version"

// ELRVersion is Kafka's feature for eligible leader replicas (KIP-966). A cluster has it from LevelReplication on; there is no record of it.
const ELRVersion = "eligible.leader.replicas.version"

// Kafka's features that have an internal topic. A feature is supported only if SupportedFeatures lists it.
const (
	TransactionVersion = "transaction.version"
	ShareVersion       = "share.version"
)

// LevelDeadLetters is the level of ShareVersion that adds dead-letter topics (KIP-1191). Level 1 adds share groups.
const LevelDeadLetters int32 = 2

// QueueVersion is the feature for what Kafka's share groups lack. Level 1 adds backoff and delayed delivery.
const QueueVersion = "chronik.queue.version"

// GroupVersion is Kafka's feature for the consumer groups of KIP-848.
const GroupVersion = "group.version"

// StreamsVersion is Kafka's feature for the streams groups of KIP-1071.
const StreamsVersion = "streams.version"

// MembershipVersion is the feature for growing and shrinking a cluster. Level 1 adds node states, the balancer, pinned
// partitions, node roles, and voters that follow the racks.
const MembershipVersion = "chronik.membership.version"

// StorageVersion is the feature for the files of a data directory. Level 1 adds the shared write-ahead log.
// Level 2 adds version 2 of meta.properties, which Apache Kafka rejects.
const StorageVersion = "chronik.storage.version"

// LevelDirectories is the level of StorageVersion that adds nodes with several data directories, and Topic.ImportEpochs.
const LevelDirectories int32 = 3

// The levels of metadata.version. A new record or field needs a new level, and is written only when the cluster has reached that level.
const (
	// LevelBase is the level of clusters without a FeatureLevel record: 4.2-IV1.
	LevelBase int32 = 29
	// LevelQuotas adds the records FeatureLevel and ClientQuota: 4.3-IV0.
	LevelQuotas int32 = 30
	// LevelReplication adds the eligible leader replicas, reassignments and durability of partitions: 4.4-IV0.
	LevelReplication int32 = 31
	// LevelUsers adds the credentials of users, and ACLs: 4.4-IV1. No release had the one without the other.
	LevelUsers int32 = 32
)

// LevelFeatures is the level of metadata.version that all other features in SupportedFeatures require.
const LevelFeatures = LevelUsers

// SupportedFeatures returns the features of this release, metadata.version first.
//
// One row adds a feature: nodes register its range, ApiVersions lists it, new clusters start at Max, and
// "cluster upgrade" raises other clusters to Max once every node supports it. Levels are never lowered, so add a row
// or raise Max only when the code for that level is complete. Min is 0 for every feature but metadata.version, and
// at level 0 a node must write nothing that an earlier release cannot read. A feature that Kafka has uses Kafka's name
// and levels, because clients act on them. Other features are named chronik.<area>.version.
func SupportedFeatures() []FeatureRange {
	return []FeatureRange{
		{Name: MetadataVersion, Min: LevelBase, Max: LevelUsers},
		{Name: MembershipVersion, Max: 1},
		{Name: StorageVersion, Max: LevelDirectories},
		{Name: TieredVersion, Max: LevelDisabledEnd},
		{Name: BackupVersion, Max: LevelKeptPoints},
		{Name: RegistryVersion, Max: LevelUnparsedSchemas},
		{Name: MirrorVersion, Max: LevelStandby},
		{Name: QueueVersion, Max: 1},
		{Name: RelayVersion, Max: 1},
		{Name: GroupVersion, Max: 1},
		{Name: StreamsVersion, Max: 1},
		{Name: TransactionVersion, Max: 2},
		{Name: ShareVersion, Max: LevelDeadLetters},
	}
}

// AnnouncedFeatures returns the supported features for a broker's registration.
func AnnouncedFeatures() (ranges []*clusterv1.FeatureRange) {
	for _, f := range SupportedFeatures() {
		ranges = append(ranges, &clusterv1.FeatureRange{Name: f.Name, Min: f.Min, Max: f.Max})
	}
	return ranges
}

// Feature is a feature at the level that the whole cluster works at.
type Feature struct {
	Name  string
	Level int32
}

// FeatureLevel returns the level that a feature has in the cluster, 0 if it is off.
func (i *Image) FeatureLevel(name string) int32 {
	if name == ELRVersion && i.Replicates() {
		return 1
	}
	for _, f := range i.Features() {
		if f.Name == name {
			return f.Level
		}
	}
	return 0
}

// RequireFeature returns nil if the cluster has reached a level of a feature. Otherwise it returns an
// UNSUPPORTED_VERSION error that names the remedy. what is the plural subject of the message, such as "ACLs".
func (i *Image) RequireFeature(what, name string, level int32) *Error {
	current := i.FeatureLevel(name)
	if current >= level {
		return nil
	}
	return Errorf(CodeUnsupportedVersion,
		"%s require %s=%d, and the cluster is at %d; upgrade all nodes, then run 'chronik-server cluster upgrade'",
		what, name, level, current)
}

// CheckSupported returns an error if a release with these features cannot run at the cluster's levels.
func (i *Image) CheckSupported(features []FeatureRange) error {
	release := Broker{Features: features}
	for _, f := range i.Features() {
		if !release.Supports(f.Name, f.Level) {
			return fmt.Errorf("the cluster is at %s=%d, which the node's release does not support; upgrade the node", f.Name, f.Level)
		}
	}
	return nil
}

// Replicates reports whether the cluster has reached LevelReplication.
func (i *Image) Replicates() bool { return i.FeatureLevel(MetadataVersion) >= LevelReplication }

// HasMembership reports whether the cluster has reached level 1 of MembershipVersion.
func (i *Image) HasMembership() bool { return i.FeatureLevel(MembershipVersion) >= 1 }

// RequireMembership is RequireFeature for level 1 of MembershipVersion.
func (i *Image) RequireMembership(what string) *Error {
	return i.RequireFeature(what, MembershipVersion, 1)
}

func (i *Image) findFeature(name string) (int, bool) {
	return slices.BinarySearchFunc(i.features, name, func(f Feature, name string) int { return cmp.Compare(f.Name, name) })
}

// Features are those that are on, sorted by name.
func (i *Image) Features() []Feature {
	if len(i.features) == 0 {
		return []Feature{{MetadataVersion, LevelBase}}
	}
	return i.features
}

// Supports reports whether the broker supports a level of a feature. A broker that has not announced the feature has an older version.
func (b *Broker) Supports(name string, level int32) bool {
	for _, f := range b.Features {
		if f.Name == name {
			return f.Min <= level && level <= f.Max
		}
	}
	return name == MetadataVersion && level == LevelBase
}

func (d *Draft) setFeature(r *metadatav1.FeatureLevel) {
	d.delta.Cluster = true
	features := slices.Clone(d.img.features)
	at, found := d.img.findFeature(r.GetName())
	if found {
		features = slices.Delete(features, at, at+1)
	}
	if r.GetLevel() != 0 {
		features = slices.Insert(features, at, Feature{r.GetName(), r.GetLevel()})
	}
	d.img.features = features
}

// FeatureRecord returns the record that sets the level of a feature in the cluster.
func FeatureRecord(name string, level int32) *Record {
	return &Record{Kind: &metadatav1.Record_FeatureLevel{FeatureLevel: &metadatav1.FeatureLevel{Name: name, Level: level}}}
}
