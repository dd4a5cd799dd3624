package metadata

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// A digest is computed from the fields of the state and not from the bytes of records. If the codec
// forgot a field, the digests before and after a snapshot would differ, and ReadSnapshot would refuse the
// snapshot.
//
// The nodes of a cluster compare digests, and a snapshot ends with one, so the hashed bytes are part of the
// format. They are a sequence of fields, each with its number. Empty fields are left out, so that an image
// keeps its digest when a later version adds a field that is empty in it.

// hashInput collects the bytes to hash. Field numbers are those of the record.
type hashInput []byte

func (c *hashInput) raw(n int64)        { *c = binary.AppendVarint(*c, n) }
func (c *hashInput) sum() uint64        { return xxhash.Sum64(*c) }
func (c *hashInput) end()               { *c = append(*c, 0) }
func (c *hashInput) bytes(b []byte)     { c.raw(int64(len(b))); *c = append(*c, b...) }
func (c *hashInput) kind(name string)   { *c = append(*c, name...); c.end() }
func (c *hashInput) tag(field byte)     { *c = append(*c, field) }
func (c *hashInput) id(f byte, id ID)   { c.tag(f); *c = append(*c, id[:]...) }
func (c *hashInput) list(f byte, n int) { c.tag(f); c.raw(int64(n)) }

func (c *hashInput) num(field byte, n int64) {
	if n != 0 {
		c.tag(field)
		c.raw(n)
	}
}

func (c *hashInput) str(field byte, s string) {
	if s != "" {
		c.tag(field)
		c.raw(int64(len(s)))
		*c = append(*c, s...)
	}
}

func (c *hashInput) flag(field byte, b bool) {
	if b {
		c.tag(field)
	}
}

func (c *hashInput) configs(field byte, configs map[string]string) {
	if len(configs) > 0 {
		c.list(field, len(configs))
		for _, name := range slices.Sorted(maps.Keys(configs)) {
			c.bytes([]byte(name))
			c.bytes([]byte(configs[name]))
		}
	}
}

func (c *hashInput) ids(field byte, list []ID) {
	if len(list) > 0 {
		c.list(field, len(list))
		for _, id := range list {
			*c = append(*c, id[:]...)
		}
	}
}

func (c *hashInput) nodes(field byte, list []int32) {
	if len(list) > 0 {
		c.list(field, len(list))
		for _, n := range list {
			c.raw(int64(n))
		}
	}
}

func hashPartition(topic ID, p *Partition) uint64 {
	var room [512]byte
	c := hashInput(room[:0])
	c.kind("partition")
	c.id(1, topic)
	c.num(2, int64(p.Index))
	c.num(3, int64(p.Leader))
	c.num(4, int64(p.LeaderEpoch))
	c.num(5, int64(p.PartitionEpoch))
	c.nodes(6, p.Replicas)
	c.ids(7, p.Directories)
	c.nodes(8, p.ISR)
	c.nodes(9, p.LastKnownELR)
	c.flag(10, p.Recovering)
	c.nodes(11, p.ELR)
	c.nodes(12, p.Adding)
	c.nodes(13, p.Removing)
	c.flag(14, p.Durable)
	c.flag(15, p.Pinned)
	c.flag(16, p.Balancing)
	c.tier(50, p.tier)
	c.flag(73, p.Restoring)
	c.num(74, p.Barrier.Offset)
	c.num(75, int64(p.Barrier.LeaderEpoch))
	c.message(93, p.mirror)
	return c.sum()
}

// hashTopic leaves the partitions out: each has a hash of its own.
func hashTopic(t *Topic) uint64 {
	c := make(hashInput, 0, 256)
	c.kind("topic")
	c.id(1, t.ID)
	c.str(2, t.Name)
	c.configs(3, t.Configs)
	c.nodes(4, t.ImportEpochs)
	c.restore(73, t.Restore)
	c.message(92, t.Mirror)
	c.flag(95, t.OnceCompacted)
	return c.sum()
}

func hashResource(r *Resource) uint64 {
	c := make(hashInput, 0, 256)
	c.kind("config")
	c.num(1, int64(r.Type))
	c.str(2, r.Name)
	c.configs(3, r.Configs)
	return c.sum()
}

func hashBroker(b *Broker) uint64 {
	c := make(hashInput, 0, 512)
	c.kind("broker")
	c.num(1, int64(b.ID))
	c.id(2, b.Incarnation)
	c.num(3, b.Epoch)
	c.ids(4, b.Directories)
	c.str(5, b.BootID)
	c.list(6, len(b.Listeners))
	for _, l := range b.Listeners {
		c.str(1, l.Name)
		c.str(2, l.Host)
		c.num(3, int64(l.Port))
		c.num(4, int64(l.SecurityProtocol))
		c.end()
	}
	c.str(7, b.RaftAddr)
	c.str(8, b.Rack)
	c.list(9, len(b.Features))
	for _, f := range b.Features {
		c.str(1, f.Name)
		c.num(2, int64(f.Min))
		c.num(3, int64(f.Max))
		c.end()
	}
	c.flag(10, b.Fenced)
	c.flag(11, b.InControlledShutdown)
	c.num(12, int64(b.Storage))
	c.num(13, int64(b.Roles))
	c.flag(14, b.Cordoned)
	c.str(15, b.Store)
	c.str(16, b.StoreError)
	if b.HasSeveralDirectories() {
		c.id(17, b.MetadataDirectory)
	}
	for _, s := range b.Impaired {
		c.id(18, s.ID)
		c.num(19, int64(s.Storage))
	}
	c.flag(80, b.Registry)
	return c.sum()
}

func hashResult(r *Result) uint64 {
	c := make(hashInput, 0, 512)
	c.kind("result")
	c.num(1, int64(r.Node))
	c.id(2, r.Incarnation)
	c.num(3, int64(r.Sequence))
	c.num(4, int64(r.Index))
	c.tag(5)
	c.bytes(marshal(&metadatav1.CommandResult{Answer: r.Answer}))
	return c.sum()
}

func (s *topicShard) sum() uint64 {
	if s == nil {
		return 0
	}
	return s.digest
}

func (i *Image) clusterDigest() uint64 {
	var c hashInput
	c.kind("cluster")
	c.str(1, i.clusterID)
	c.num(2, int64(i.generation))
	c.list(3, len(i.initialVoters))
	for _, f := range i.initialVoters {
		c.num(1, int64(f.Node))
		c.id(2, f.Directory)
		c.end()
	}
	for _, f := range i.features {
		c.str(4, f.Name)
		c.num(5, int64(f.Level))
	}
	c.str(6, string(i.loginSecret))
	for _, id := range sortedKeys(i.nodeStates) {
		c.num(7, int64(id))
		c.num(8, int64(i.nodeStates[id]))
	}
	c.flag(9, i.balancer.AutoByDefault)
	c.flag(10, i.balancer.Rebalancing)
	c.num(20, int64(i.seeding.Digest))
	c.num(21, int64(i.seeding.Remaining))
	if i.restoreOrigin != nil {
		c.str(77, string(marshal(i.restoreOrigin)))
	}
	if i.kafkaOrigin != nil {
		c.str(22, string(marshal(i.kafkaOrigin)))
	}
	c.storeOwner(52, i.storeOwner)
	if i.backup != (BackupState{}) {
		c.str(70, string(marshal(i.backup.Message())))
	}
	for _, m := range i.mirrors {
		c.message(90, m)
		c.num(94, int64(i.findings[m.GetName()].digest))
	}
	return c.sum()
}

func (i *Image) restDigest() uint64 {
	var c hashInput
	c.kind("rest")
	c.num(1, int64(i.clusterDigest()))
	c.num(2, int64(i.controller))
	c.num(3, int64(i.term))
	c.num(4, i.now)
	c.num(5, i.nextProducerID)
	c.num(100, int64(i.ownersDigest))
	c.num(60, int64(i.retiredDigest))
	c.num(6, i.producerFloor)
	c.flag(59, i.noneBelowFloor)
	return c.sum()
}

// ShardDigests are the parts of Digest, to tell where two images differ: the
// cluster and its controller, the brokers, the kept answers, then the 256 shards
// of topics, the settings of what is not a topic, the client quotas, the
// credentials of users, and the ACLs.
func (i *Image) ShardDigests() []uint64 {
	list := make([]uint64, 0, 7+shards)
	list = append(list, i.restDigest(), i.brokersDigest, i.resultsDigest)
	for _, s := range i.topics {
		list = append(list, s.sum())
	}
	return append(list, i.resourcesDigest, i.quotasDigest, i.credentialsDigest, i.aclsDigest)
}

// ShardName names the part of the state that the n-th of ShardDigests covers.
func ShardName(n int) string {
	switch n {
	case 0:
		return "cluster and controller"
	case 1:
		return "brokers"
	case 2:
		return "stored responses"
	case 3 + shards:
		return "settings"
	case 4 + shards:
		return "client quotas"
	case 5 + shards:
		return "credentials"
	case 6 + shards:
		return "ACLs"
	default:
		return fmt.Sprintf("topic shard %d", n-3)
	}
}

// computeDigest hashes the digests of the non-empty shards, each with its number, and the index.
func (i *Image) computeDigest() uint64 {
	var room [10 * (8 + shards)]byte
	c := room[:0]
	for n, d := range i.ShardDigests() {
		if d != 0 {
			c = binary.BigEndian.AppendUint16(c, uint16(n))
			c = binary.BigEndian.AppendUint64(c, d)
		}
	}
	c = binary.BigEndian.AppendUint64(c, i.index)
	return xxhash.Sum64(c)
}
