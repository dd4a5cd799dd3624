package export

import (
	"bytes"
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// schemasName is the file with the schemas for Confluent's registry. Kafka ignores it.
const schemasName = "confluent-schemas.tsv"

// SchemaEncoder converts all records of the registry's topic, whose partition is in a leader epoch. It also returns the
// subjects in which Confluent's lookups miss a version, because they normalize and its text is not normalized.
type SchemaEncoder func(records []coordinator.Record, leaderEpoch int32) (content []byte, unnormalized []string, err error)

// registryPartition returns the zero value, whose ISR is empty, if the registry was never used.
func registryPartition(image *kraft.Image) kraft.Partition {
	return image.Topics[image.TopicIDs[metadata.SchemaRegistryTopic]].Partitions[0]
}

func (n *Node) checkSchemas(r *report, image *kraft.Image) {
	const subject = "schema registry"
	for _, id := range registryPartition(image).ISR {
		r.add(kafkadata.Translated, subject, fmt.Sprintf("Kafka has none, so node %d writes the schemas to %s in its data directory", id, schemasName),
			"load it into a new topic for Confluent's registry, as in docs/migration/export.md")
	}
	_, unnormalized, err := n.schemas(image)
	for _, name := range unnormalized {
		r.add(kafkadata.Changed, "subject "+name, "it has normalize=true, so Confluent's lookups miss its versions that are not normalized",
			"if producers have auto.register.schemas=false, register their schemas again after the load")
	}
	if err != nil {
		r.block(subject, "its schemas cannot be read: "+err.Error(), "start Chronik, and repair or delete the topic "+metadata.SchemaRegistryTopic)
	}
}

func (n *Node) writeSchemas(image *kraft.Image) error {
	content, _, err := n.schemas(image)
	if content == nil || err != nil {
		return err
	}
	return replaceProtected(n.fs, n.path(schemasName), content)
}

// schemas returns nil unless this node has the replica of the registry's topic that is sure to be complete.
func (n *Node) schemas(image *kraft.Image) (content []byte, unnormalized []string, err error) {
	p := registryPartition(image)
	var records []coordinator.Record
	led, err := n.walkLed(metadata.SchemaRegistryTopic, p, func(r coordinator.Record) error {
		records = append(records, coordinator.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)})
		return nil
	})
	if !led || err != nil {
		return nil, nil, err
	}
	return n.EncodeSchemas(records, p.LeaderEpoch)
}
