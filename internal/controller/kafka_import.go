package controller

import (
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// CheckKafkaData rejects a node with data imported from Kafka if the cluster imported no Kafka metadata, or
// older metadata than the node has. img may then lack some of the node's topics, and the node would treat their
// logs as strays. data is nil for a node without Kafka's data.
func CheckKafkaData(img *metadata.Image, node int32, data *clusterv1.KafkaData) *metadata.Error {
	own, imported := data.GetMetadataEnd(), img.KafkaOrigin().GetMetadataEnd()
	newer, member := imported == nil || metadata.CompareKafkaPositions(own, imported) > 0, img.Broker(node)
	switch {
	case data == nil || !newer:
		return nil
	case member != nil && !member.Awaited() && (imported != nil || img.TopicCount() > 0): // the cluster may have the only copy of records
		return metadata.Errorf(metadata.CodeInvalidRegistration, "node %d has already run in this cluster, but now has newer data in Kafka's format; "+
			"if it was exported, run 'chronik-server kafka undo' only on the exported nodes, and export the others too, because an undo would "+
			"discard their records; if you have returned to Kafka with an undo instead, run that command on all nodes", node)
	case imported == nil:
		return metadata.Errorf(metadata.CodeInvalidRegistration, "node %d has Kafka's data, but the cluster was bootstrapped without Kafka's "+
			"metadata; stop the controllers, and start them on Kafka's volumes with kafka.import=true", node)
	default:
		return metadata.Errorf(metadata.CodeInvalidRegistration, "node %d has newer Kafka metadata (epoch %d, offset %d) than the controllers "+
			"(epoch %d, offset %d); run 'chronik-server kafka undo' on all converted nodes, and check that the controllers have their current volumes; "+
			"if they do, replace their __cluster_metadata-0 with a copy of that node's; then import again; "+
			"do not start Kafka first, which would discard the topics that the controllers lack",
			node, own.GetEpoch(), own.GetOffset(), imported.GetEpoch(), imported.GetOffset())
	}
}

// ImportedAgain rejects a member that returns with a new import of Kafka's data.
func ImportedAgain(node int32) *metadata.Error {
	return metadata.Errorf(metadata.CodeInvalidRegistration, "node %d has already run in this cluster, but has imported Kafka's files again, "+
		"as after an undo; to return to Kafka, run 'chronik-server kafka undo' on all nodes; to restore this node from the others instead, "+
		"start it with --replace-disk", node)
}

// kafkaStoppedCleanly reports whether an imported broker shut down cleanly the last time it ran Kafka. Kafka
// acknowledges records before it flushes them, so a broker that did not shut down cleanly may have lost some.
func (d *decision) kafkaStoppedCleanly(node int32, data *clusterv1.KafkaData) bool {
	return data.GetClean() && slices.ContainsFunc(d.img.KafkaOrigin().GetBrokers(), func(b *metadatav1.KafkaOrigin_Broker) bool {
		return b.GetId() == node && (data.BrokerEpoch == nil || data.GetBrokerEpoch() == b.GetEpoch())
	})
}

// awaitsImportedReplica reports whether a replica that had all of p's records in Kafka is on a broker that has not
// joined yet. Automatic unclean elections wait for it, because the brokers of an import may start in any order. A
// replica keeps metadata.ImportedDirectory until its broker has seen a leader of p.
func (d *decision) awaitsImportedReplica(p *metadata.Partition) bool {
	imported := func(id int32) bool {
		dir, _ := p.Directory(id)
		return dir == metadata.ImportedDirectory
	}
	fenced := func(id int32) bool {
		b := d.img.Broker(id)
		return imported(id) && b != nil && b.Fenced
	}
	// The last known leader wins only by a comparison of logs, in which an unclean election would not wait for it.
	return slices.ContainsFunc(p.ISR, fenced) || slices.ContainsFunc(p.ELR, fenced) || slices.ContainsFunc(p.LastKnownELR, imported)
}

// adoptMinISR makes the static min.insync.replicas of the first imported broker that registers the cluster-wide
// default, unless a default exists. Kafka 3 reads the property on the brokers, so the configuration of
// dedicated controllers usually lacks it. The change needs no elections, because no partition has a leader yet.
func (d *decision) adoptMinISR(data *clusterv1.KafkaData) {
	_, set := d.img.Config(metadata.ResourceBroker, "")[minISRConfig]
	first := len(d.img.DataBrokers())-len(d.img.AwaitedBrokers()) == 1
	if n := data.GetMinInsyncReplicas(); n > 0 && first && !set {
		d.emitAndApply(changedSettings(config.KindBroker, "", nil, map[string]string{minISRConfig: strconv.Itoa(int(n))}))
	}
}

// skipUndoneSchemaIDs keeps the schema registry from assigning the IDs of an earlier import again.
func (d *decision) skipUndoneSchemaIDs(data *clusterv1.KafkaData) {
	missing := metadata.SchemaIDFloor(data.GetRegistryEpoch()) - metadata.SchemaIDFloor(d.img.RegistryEpoch())
	for range missing / metadata.SchemaIDRange {
		d.skipSchemaIDs()
	}
}

// finishImport records that the import from Kafka is final. Each node then removes its original Kafka files.
func (d *decision) finishImport() (*clusterv1.Answer, *metadata.Error) {
	origin := d.img.KafkaOrigin()
	if origin == nil {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "this cluster was not imported from Kafka, so there is nothing to finish")
	}
	if awaited := d.img.AwaitedBrokers(); len(awaited) > 0 {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "Kafka's broker %d has not arrived, so you may still need to undo the import; "+
			"start it with kafka.import=true, or remove it with 'chronik-server cluster unregister %[1]d'", awaited[0])
	}
	if !origin.GetFinished() {
		d.emit(metadata.FinishedImportRecord(origin))
	}
	return d.ok(), nil
}
