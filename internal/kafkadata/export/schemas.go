package export

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
)

// schemasName is the file with the schemas for Confluent's registry. Kafka ignores it.
const schemasName = "confluent-schemas.tsv"

// lossMarker is the file of package registry/loss, which this layer cannot import.
const lossMarker = "schemas-lost"

const registryLog = metadata.SchemaRegistryTopic + "-0"

// SchemaEncoder converts all records of the registry's topic, whose partition is in a leader epoch.
type SchemaEncoder func(w io.Writer, records []coordinator.Record, leaderEpoch int32) (SchemaDifferences, error)

// byteCounter discards what it counts.
type byteCounter int64

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}

// SchemaDifferences lists the subjects in which Confluent's registry treats producers differently; see checkSchemas.
type SchemaDifferences struct {
	Unnormalized, Coerced, Placeholders, EmptyMetadata []string
	Respelled                                          []int32 // schema IDs
	Unprotected                                        []string
}

// registryPartition returns the zero value, whose ISR is empty, if the registry was never used.
func registryPartition(image *kraft.Image) kraft.Partition {
	return image.Topics[image.TopicIDs[metadata.SchemaRegistryTopic]].Partitions[0]
}

// leaderEpoch returns the epoch with which Kafka continues a partition. Kafka's metadata has no reserved schema IDs, so the
// registry's partition moves to their last range, which a later import then skips.
func (t *translation) leaderEpoch(topic *metadata.Topic, p *metadata.Partition) int32 {
	if topic.Name == metadata.SchemaRegistryTopic {
		return max(p.LeaderEpoch+1, t.from.FirstRegistryEpoch()-metadata.RegistryEpochRange)
	}
	return p.LeaderEpoch + 1
}

// lostRegistry replaces a registry's topic that was deleted or lost by an empty one. Kafka's metadata has no deleted topics, so
// only the leader epoch of that topic can keep the used IDs from a later import, and from Confluent's registry.
func (t *translation) lostRegistry() {
	const maxReplicas = 3
	epoch, brokers := t.from.FirstRegistryEpoch(), t.from.DataBrokers()
	if epoch == 0 || len(brokers) == 0 || !t.from.HasRegistry() || t.from.TopicByName(metadata.SchemaRegistryTopic) != nil {
		return
	}
	sum := sha256.Sum256(fmt.Append(nil, t.from.ClusterID(), metadata.SchemaRegistryTopic, epoch))
	p := kraft.Partition{TopicID: kraft.UUID(sum[:]), Leader: metadata.NoLeader, LeaderEpoch: epoch}
	for _, b := range brokers[:min(len(brokers), maxReplicas)] {
		p.Replicas, p.Directories = append(p.Replicas, b.ID), append(p.Directories, kraft.UUID{})
	}
	p.ISR = p.Replicas // all of them are empty
	t.apply(kraft.Topic{Name: metadata.SchemaRegistryTopic, TopicID: p.TopicID})
	t.apply(p)
	t.configs(metadata.ResourceTopic, metadata.SchemaRegistryTopic, map[string]string{"cleanup.policy": "compact"})
	t.add(kafkadata.Translated, "topic "+metadata.SchemaRegistryTopic, "it is created empty, so that no ID of a lost schema is assigned again", "")
}

// createRegistryLog creates the log of a topic from lostRegistry. Kafka would create it too, but an import before its first start
// would take the log for lost.
func (n *Node) createRegistryLog(image *kraft.Image) error {
	p := registryPartition(image)
	if !slices.Contains(p.ISR, n.ID) || slices.ContainsFunc(n.Logs, func(l storage.ClosedLog) bool { return l.ID.String() == registryLog }) {
		return nil
	}
	if err := vfs.MkdirAllDurable(n.fs, n.path(registryLog)); err != nil {
		return err
	}
	files := (&storage.ImportedLog{ID: storage.LogID{TopicID: p.TopicID}}).Files()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := vfs.ReplaceFileDurable(n.fs, filepath.Join(n.path(registryLog), name), files[name]); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) hasLossMarker() (bool, error) {
	for _, dir := range n.dirs.Chronik() {
		exists, err := vfs.Exists(n.fs, filepath.Join(dir, lossMarker))
		if exists || err != nil {
			return exists, err
		}
	}
	return false, nil
}

func (n *Node) checkSchemas(r *report, image *kraft.Image) {
	const subject = "schema registry"
	// Only the controller can reserve the lost IDs. Once the conversion has started, the node can no longer report them.
	lost, err := n.hasLossMarker()
	if err != nil {
		r.block(subject, err.Error(), kafkadata.ProbeRemedy(err))
	} else if lost && n.Metadata != nil {
		r.block(subject, "this node has not reported the loss that its file schemas-lost records, so Confluent's registry would assign the lost IDs again",
			restartRemedy+"; if the file remains, run 'chronik-server cluster upgrade', and restart this node")
	}
	for _, id := range registryPartition(image).ISR {
		r.add(kafkadata.Translated, subject, fmt.Sprintf("Kafka has none, so node %d writes the schemas to %s in its data directory", id, schemasName),
			"load it into a new topic for Confluent's registry, as in docs/migration/export.md; "+
				"if the node sets registry.compatibility.level, pass it to the export and to that registry")
	}
	var size byteCounter
	differences, err := n.encodeSchemas(&size, image)
	n.schemaBytes = int64(size)
	for _, name := range differences.Placeholders {
		r.add(kafkadata.Changed, "subject "+name, "a version has placeholder messages, so Confluent can reject the producers' file as incompatible",
			"after the load, soft-delete the versions that contain MapEntryPlaceholder, and register the file; their records stay decodable")
	}
	if ids := differences.Respelled; len(ids) > 0 {
		r.add(kafkadata.Changed, subject, fmt.Sprintf("the IDs %v (%d in all) lack their original form, so Confluent can reject their schemas "+
			"in a further subject with error 42205", ids[:min(len(ids), 10)], len(ids)),
			"then give that subject a property in defaultMetadata, with which the schema gets a new ID")
	}
	for _, name := range differences.EmptyMetadata {
		r.add(kafkadata.Changed, "subject "+name, "Confluent distinguishes empty metadata from none, so producers can get another ID there",
			"if producers have auto.register.schemas=false, register their schemas again after the load")
	}
	for _, name := range differences.Unprotected {
		r.add(kafkadata.Changed, "subject "+name, "Confluent overlooks a reference to it, because the referencing schema has a GUID that "+
			"Confluent would not derive, so clients can soft-delete the referenced version",
			"before you delete one of its versions, check the references in "+schemasName)
	}
	for _, name := range differences.Coerced {
		r.add(kafkadata.Changed, "subject "+name, "Confluent normalizes one of its Avro schemas differently, so producers that normalize can get another ID there",
			"set auto.register.schemas=false in their key serializers, with use.latest.version or, in Java, use.schema.id")
	}
	for _, name := range differences.Unnormalized {
		r.add(kafkadata.Changed, "subject "+name, "it has normalize=true, so Confluent's lookups miss any of its versions that is not normalized",
			"if producers have auto.register.schemas=false, register their schemas again after the load")
	}
	if err != nil {
		r.block(subject, "its schemas cannot be read: "+err.Error(),
			`start Chronik, and follow "Recover lost schemas" in docs/applications/schemas.md`)
	}
}

// earlierRegistry reports the topic of another registry, which the file of schemas would replace. It cannot compare their
// schemas, because no node is sure to have both logs.
func (r *report) earlierRegistry(topic string, image *kraft.Image) {
	_, exists := image.TopicIDs[topic]
	_, used := image.TopicIDs[metadata.SchemaRegistryTopic]
	if exists && used {
		r.add(kafkadata.Changed, "topic "+topic, schemasName+" has its schemas only if they were copied to Chronik's registry",
			"if they were not, start the cluster, and run 'chronik-server schema copy --from-topic "+topic+" --to URL' before the export; see "+configurationGuide)
	}
}

func (n *Node) writeSchemas(image *kraft.Image) error {
	if !slices.Contains(registryPartition(image).ISR, n.ID) {
		return nil
	}
	return replaceProtected(n.fs, n.path(schemasName), func(w io.Writer) error {
		_, err := n.encodeSchemas(w, image)
		return err
	})
}

// encodeSchemas writes nothing unless this node has the replica of the registry's topic that is sure to be complete.
func (n *Node) encodeSchemas(w io.Writer, image *kraft.Image) (SchemaDifferences, error) {
	p := registryPartition(image)
	if !slices.Contains(p.ISR, n.ID) {
		return SchemaDifferences{}, nil
	}
	var records []coordinator.Record
	// A topic from lostRegistry has no log yet. checkLogs rejects a log that is missing.
	_, err := n.walk(metadata.SchemaRegistryTopic, p, func(r coordinator.Record) error {
		records = append(records, coordinator.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)})
		return nil
	})
	if err != nil {
		return SchemaDifferences{}, err
	}
	return n.EncodeSchemas(w, records, p.LeaderEpoch)
}
