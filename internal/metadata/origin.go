package metadata

import (
	"cmp"
	"iter"

	"google.golang.org/protobuf/proto"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// ImportedDirectory is the directory of a replica from Apache Kafka until its broker reports the log. Unlike the
// zero id, it asserts that the log exists, so a missing log is lost and is not created empty.
var ImportedDirectory = ID{15: 50}

// Awaited reports whether the registration stands in for a broker that has not registered since an import or a cluster
// restore. It is fenced, has no Raft address or directory, and may have no listener.
func (b *Broker) Awaited() bool {
	return b != nil && b.Incarnation == ID{} && b.Fenced && len(b.Directories) == 0
}

// AwaitedBrokers returns the sorted ids of the brokers that are Awaited.
func (i *Image) AwaitedBrokers() (ids []int32) {
	for _, b := range i.brokers {
		if b.Awaited() {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// KafkaOrigin describes the Kafka cluster that this cluster was imported from. It is nil for other clusters.
func (i *Image) KafkaOrigin() *metadatav1.KafkaOrigin { return i.kafkaOrigin }

// goneTopic stands for an imported topic that was deleted. No topic has this ID.
var goneTopic = ID{0: 0xff, 15: 0xff}

// ImportedID returns the ID of the topic to which Kafka's offsets and transactions with this name belong. If that topic was
// deleted, it returns an ID that no topic has. It returns zero if the metadata does not show which topics were imported.
func (i *Image) ImportedID(topic string) ID {
	isImported := func(t *Topic) bool { return t != nil && len(t.ImportEpochs) > 0 }
	if !isImported(i.TopicByName(OffsetsTopic)) && !isImported(i.TopicByName(TransactionStateTopic)) {
		return ID{}
	}
	if t := i.TopicByName(topic); isImported(t) {
		return t.ID
	}
	return goneTopic
}

// KafkaOriginRecord returns the record that sets the origin.
func KafkaOriginRecord(o *metadatav1.KafkaOrigin) *Record {
	return &Record{Kind: &metadatav1.Record_KafkaOrigin{KafkaOrigin: o}}
}

// FinishedImportRecord returns the record that marks an origin as finished.
func FinishedImportRecord(o *metadatav1.KafkaOrigin) *Record {
	finished := proto.CloneOf(o)
	finished.Finished = true
	return KafkaOriginRecord(finished)
}

// CompareKafkaPositions orders copies of Kafka's metadata log as an election does.
func CompareKafkaPositions(a, b *clusterv1.KafkaPosition) int {
	return cmp.Or(cmp.Compare(a.GetEpoch(), b.GetEpoch()), cmp.Compare(a.GetOffset(), b.GetOffset()))
}

// Seeding is the progress of loading a seed, the image that a new cluster starts with. It is zero when nothing is
// left to load.
type Seeding struct {
	Digest    uint64 // of the seed
	Remaining uint64 // records
}

// Seeding returns how much of its seed the image still lacks.
func (i *Image) Seeding() Seeding { return i.seeding }

// Record returns the record that sets this progress.
func (s Seeding) Record() *Record {
	return &Record{Kind: &metadatav1.Record_Seeding{Seeding: &metadatav1.Seeding{Digest: s.Digest, Remaining: s.Remaining}}}
}

// Records yields the records that rebuild the image. Equal images yield equal sequences.
func (i *Image) Records() iter.Seq[*Record] {
	return func(yield func(*Record) bool) { i.records(yield) }
}

func (i *Image) originRecords(yield func(*Record) bool) bool {
	return (i.kafkaOrigin == nil || yield(KafkaOriginRecord(i.kafkaOrigin))) &&
		(i.restoreOrigin == nil || yield(RestoreOriginRecord(i.restoreOrigin))) &&
		(i.seeding == Seeding{} || yield(i.seeding.Record()))
}
