package metadata

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// ID is the id of a topic, a directory or an incarnation.
type ID = [16]byte

// Record is one change of the cluster's state.
type Record = metadatav1.Record

// NoLeader is the leader of a partition that has none.
const NoLeader int32 = -1

// FormatID formats id as Kafka's tools do: 22 characters of base64url.
func FormatID(id ID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// ReservedID reports whether id is one of the 100 lowest, which name no
// directory and no topic (Kafka keeps them for meanings such as "unassigned").
func ReservedID(id ID) bool {
	for _, b := range id[:15] {
		if b != 0 {
			return false
		}
	}
	return id[15] < 100
}

// LostDirectory takes the place of the data directory of a replica whose log its broker cannot use. The broker makes the log anew, and then reports where
// it is. No broker has registered such a directory, so the replica can neither lead nor be in sync. Kafka has the same id for it (KIP-858).
var LostDirectory = ID{15: 1}

// InitialVoter is a node that bootstrapped the cluster.
type InitialVoter struct {
	Node      int32
	Directory ID
}

// Listener is an endpoint of the Kafka protocol.
type Listener struct {
	Name             string
	Host             string
	Port             int32
	SecurityProtocol int16
}

// FeatureRange is the range of levels of a feature that a broker supports.
type FeatureRange struct {
	Name     string
	Min, Max int32
}

// Broker is a registered broker.
type Broker struct {
	ID          int32
	Incarnation ID
	// Epoch is the index of the entry that registered this incarnation. It is 0
	// in a Draft that has the registration and does not know its index yet.
	Epoch int64
	// Directories are the data directories that are online, sorted.
	Directories []ID
	// MetadataDirectory is the one with the node's identity. It is zero unless the node has several.
	MetadataDirectory ID
	// Impaired has the directories whose disks are slow or nearly full, sorted. Storage applies to all directories.
	Impaired []DirectoryState
	// BootID changes whenever the host's page cache is lost; it is only compared.
	BootID string
	// Listeners has at least one, unless the node is only a controller or is Awaited. Nodes of earlier versions know only the first, and tell it to all clients.
	Listeners []Listener
	// RaftAddr is the host:port of the broker's Raft port, as others reach it.
	RaftAddr string
	Rack     string
	Features []FeatureRange
	// Fenced: the broker may not lead, and clients are not sent to it.
	Fenced bool
	// InControlledShutdown: the broker is about to stop, and gets no new partitions or leaderships.
	InControlledShutdown bool
	// Storage is the state of the broker's disk, unspecified if it is well.
	Storage clusterv1.Storage
	Roles   Roles
	// Cordoned: the node was started with cordoned.log.dirs, or none of its several directories accepts replicas. Image.NodeState takes that into account.
	Cordoned bool
	// Store is the location of the node's object store, without secrets. If it is empty, StoreError may have the reason.
	Store, StoreError string
	// Registry: the node has a listener for the schema registry.
	Registry bool

	hash uint64
}

// Listener returns where the clients of a listener reach the broker, nil if it has no such listener or tells nobody its address.
func (b *Broker) Listener(name string) *Listener {
	for i := range b.Listeners {
		if b.Listeners[i].Name == name {
			return &b.Listeners[i]
		}
	}
	return nil
}

// Host is the host of the first listener.
func (b *Broker) Host() string { return b.Listeners[0].Host }

// Port is the port of the first listener.
func (b *Broker) Port() int32 { return b.Listeners[0].Port }

// Active reports whether the broker may be given leaderships and replicas.
func (b *Broker) Active() bool { return !b.Fenced && !b.InControlledShutdown }

// Sound reports whether the broker should lead partitions that other replicas can lead. It should not while its disk is slow or nearly full, nor shortly after.
func (b *Broker) Sound() bool { return b.Storage == clusterv1.Storage_STORAGE_UNSPECIFIED }

// KeepsUp reports whether the broker's disk takes records in time, so that its replicas do not delay those of others.
func (b *Broker) KeepsUp() bool { return keepsUp(b.Storage) }

// DiskProblem says in a word or two what is wrong with the broker's disk; "" if nothing is.
func (b *Broker) DiskProblem() string {
	switch b.Storage {
	case clusterv1.Storage_STORAGE_SUSPECT:
		return "slow"
	case clusterv1.Storage_STORAGE_LOW:
		return "nearly full"
	case clusterv1.Storage_STORAGE_FULL:
		return "full"
	}
	return ""
}

// DiskProblems has a line for each broker whose disk is slow or nearly full.
func (i *Image) DiskProblems() (lines []string) {
	for _, b := range i.Brokers() {
		if problem := b.DiskProblem(); problem != "" {
			lines = append(lines, fmt.Sprintf("the disk of node %d is %s; other nodes lead its partitions where possible", b.ID, problem))
		}
	}
	return lines
}

// Online reports whether the broker can serve a replica in dir: dir is registered, or the broker has not reported the
// replica yet.
func (b *Broker) Online(dir ID) bool {
	if dir == (ID{}) || dir == ImportedDirectory {
		return true
	}
	_, ok := slices.BinarySearchFunc(b.Directories, dir, compareID)
	return ok
}

// Topic is a topic with its partitions and its own settings.
type Topic struct {
	ID   ID
	Name string
	// Partitions are in order: a partition's index is its position.
	Partitions []*Partition
	// Configs are the settings made for this topic, without defaults. Nil if none.
	Configs map[string]string
	// Restore is nil unless the topic comes from a backup.
	Restore *Restore
	// Mirror is nil unless the topic is or was mirrored from another cluster.
	Mirror *clusterv1.MirrorTopic
	// ImportEpochs has the first leader epoch after an import, for each partition that existed in Kafka. Imports before
	// LevelDirectories have none.
	ImportEpochs []int32
	// OnceCompacted means that a client has changed the cleanup policy while the topic was compacted. It is set from LevelStandby on.
	OnceCompacted bool

	hash uint64
}

// Partition is the state of a partition that the cluster agrees on.
type Partition struct {
	Index int32
	// Leader is a member of ISR, or NoLeader.
	Leader int32
	// LeaderEpoch rises with every election, PartitionEpoch with every change.
	LeaderEpoch    int32
	PartitionEpoch int32
	// Replicas holds the preferred leader first.
	Replicas []int32
	// Directories are the data directories of Replicas, in the same order. A zero id means that the replica has not reported its
	// directory yet, and that its log may be created. A replica whose assigned directory is missing is lost, and its log is never
	// silently created again. See also LostDirectory.
	Directories []ID
	// ISR are the in-sync replicas, which have every committed record, in the order of Replicas.
	ISR []int32
	// LastKnownELR has the last leader, if the last in-sync replica was lost.
	LastKnownELR []int32
	// Recovering: the leader was elected although it may lack records.
	Recovering bool
	// ELR are the eligible leader replicas: they have left an ISR that is smaller than the min ISR, so that nothing was committed
	// without them, and have every committed record.
	ELR []int32
	// Adding are the replicas that a reassignment adds, Removing those that it removes when the others are in sync. Both are in Replicas.
	Adding, Removing []int32
	// Durable: every member of the ISR has flushed all that was acknowledged. While it is set, the leader acknowledges only what is
	// flushed.
	Durable bool
	// Pinned: an operator has chosen the replicas or a directory, so only a drain or the relief of a full disk moves them.
	Pinned bool
	// Balancing: the balancer has started the reassignment in progress.
	Balancing bool
	// Restoring: the leader is restoring the log from Topic.Restore, and serves no clients.
	Restoring bool
	// Barrier is zero unless the log starts with batches that were written to another topic.
	Barrier ProducerBarrier

	tier   *TierPointer               // see Tier
	mirror *clusterv1.MirrorPartition // see Mirror
	hash   uint64
}

// Directory returns the data directory of broker's replica, which is zero if the replica has not reported it yet. It returns false if
// broker has no replica.
func (p *Partition) Directory(broker int32) (ID, bool) {
	i := slices.Index(p.Replicas, broker)
	if i < 0 {
		return ID{}, false
	}
	return p.Directories[i], true
}

// Result is a kept answer.
type Result struct {
	Node        int32
	Incarnation ID
	Sequence    uint64
	// Index is that of the entry that holds the effect; 0 in a Draft.
	Index uint64
	// Answer is shared and must not be changed.
	Answer *clusterv1.Answer

	hash uint64
}

// ResourceType is Kafka's number of a kind of resource that has settings.
type ResourceType int8

// The kinds of resources whose settings are kept here.
const (
	ResourceTopic         ResourceType = 2  // its name is the topic's
	ResourceBroker        ResourceType = 4  // a node id in decimal, or "": the default of all brokers
	ResourceClientMetrics ResourceType = 16 // a subscription of client metrics
	ResourceGroup         ResourceType = 32 // a group id
)

// Resource is something other than a topic that has settings; a topic keeps its own.
type Resource struct {
	Type ResourceType
	Name string
	// Configs are the settings made for it, at least one.
	Configs map[string]string

	hash uint64
}

// ResourceKey names a resource.
type ResourceKey struct {
	Type ResourceType
	Name string
}

func (k ResourceKey) compare(o ResourceKey) int {
	return cmp.Or(cmp.Compare(k.Type, o.Type), cmp.Compare(k.Name, o.Name))
}

// Subscriber gets each new image.
type Subscriber interface {
	// OnImage is called in the order of indexes, from one goroutine, and must not block for long. d has the keys that differ from the
	// image of the previous call; in the first call, it has all keys of img.
	OnImage(img *Image, d *Delta)
}

// compareID orders ids by their bytes.
func compareID(a, b ID) int {
	if c := cmp.Compare(binary.BigEndian.Uint64(a[:8]), binary.BigEndian.Uint64(b[:8])); c != 0 {
		return c
	}
	return cmp.Compare(binary.BigEndian.Uint64(a[8:]), binary.BigEndian.Uint64(b[8:]))
}
