package translate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// Levels of Kafka's metadata.version.
const (
	level36     = 12 // 3.6-IV0
	level37     = 15 // 3.7-IV0
	level39     = 21 // 3.9-IV0
	level40     = 22 // 4.0-IV0
	newestLevel = 33 // of Kafka 4.4.0

	levelNetworkACLs = 32
)

// report collects findings.
type report struct{ findings kafkadata.Findings }

func (r *report) add(outcome kafkadata.Outcome, subject, format string, args ...any) {
	r.findings = append(r.findings, kafkadata.Finding{Outcome: outcome, Subject: subject, Detail: fmt.Sprintf(format, args...)})
}

func (r *report) block(subject, detail, remedy string) {
	r.findings = append(r.findings, kafkadata.Finding{Outcome: kafkadata.Blocking, Subject: subject, Detail: detail, Remedy: remedy})
}

func (r *report) keep(subject string, count int) {
	if count > 0 {
		r.add(kafkadata.Kept, subject, "%d", count)
	}
}

type translator struct {
	report
	from     *kraft.Image
	voters   []int32
	replicas map[int32]int // by broker
	records  []*metadata.Record
}

// emit adds a record, unless the metadata log would reject it.
func (t *translator) emit(subject string, r *metadata.Record) {
	if err := metadata.CheckRecords([]*metadata.Record{r}); err != nil {
		t.block(subject, err.Error(), "delete it in Kafka")
		return
	}
	t.records = append(t.records, r)
}

// Metadata translates a replayed log of a quorum with the given voters. If a finding is blocking, the image is
// incomplete and must not be loaded.
func Metadata(log *kraft.Log, voters []int32) (*metadata.Image, kafkadata.Findings) {
	t := &translator{from: log.Image, voters: voters, replicas: countReplicas(log.Image)}
	for _, f := range metadata.SupportedFeatures() {
		t.emit(f.Name, metadata.FeatureRecord(f.Name, f.Max))
	}
	t.checkCluster()
	t.origin(log.End)
	t.brokers()
	t.topics()
	t.resources()
	t.acls()
	t.quotas()
	t.users()
	t.producerIDs()
	image, _ := metadata.Empty().Apply(1, t.records)
	return image, t.findings
}

// Data describes a converted directory for the controller.
func Data(origin kafkadata.Origin, log *kraft.Log) *clusterv1.KafkaData {
	data := &clusterv1.KafkaData{MetadataEnd: position(log.End), Clean: origin.Clean}
	// Since 3.7, -1 means that the process never registered, so the one before it may have crashed.
	if origin.BrokerEpoch >= 0 || log.Image.Features[metadata.MetadataVersion] >= level37 {
		data.BrokerEpoch = &origin.BrokerEpoch
	}
	return data
}

func position(p kraft.Position) *clusterv1.KafkaPosition {
	return &clusterv1.KafkaPosition{Epoch: p.Epoch, Offset: p.Offset}
}

// migrationRemedy names both steps, because Kafka also finalizes a migration while brokers run in ZooKeeper mode. Those brokers
// then receive no metadata, and the migration can no longer be reverted.
const migrationRemedy = "first restart every broker in KRaft mode, and only then restart the controllers without " +
	"zookeeper.metadata.migration.enable; that last step is irreversible, and cuts off any broker that is still in ZooKeeper mode"

func (t *translator) checkCluster() {
	if state := t.from.ZkMigration.ZkMigrationState; state == 1 || state == 2 {
		t.block("ZooKeeper migration", "it is not finished", migrationRemedy)
	}
	if level := t.from.Features[metadata.MetadataVersion]; level > newestLevel {
		t.block(metadata.MetadataVersion, fmt.Sprintf("level %d is newer than Kafka 4.4", level), "upgrade Chronik, or migrate by mirroring")
	}
	t.tokens()
}

func (t *translator) origin(end kraft.Position) {
	origin := &metadatav1.KafkaOrigin{MetadataEnd: position(end), Voters: t.voters}
	var levels []string
	for _, name := range sortedKeys(t.from.Features) {
		level := int32(t.from.Features[name])
		origin.Features = append(origin.Features, &metadatav1.FeatureLevel{Name: name, Level: level})
		levels = append(levels, fmt.Sprintf("%s=%d", name, level))
	}
	for _, id := range sortedKeys(t.from.Brokers) {
		origin.Brokers = append(origin.Brokers, &metadatav1.KafkaOrigin_Broker{Id: id, Epoch: t.from.Brokers[id].BrokerEpoch})
	}
	t.emit("feature levels", metadata.KafkaOriginRecord(origin))
	if len(levels) > 0 {
		t.add(kafkadata.Translated, "feature levels", "Chronik's highest levels replace %s", strings.Join(levels, ", "))
	}
}

// countReplicas returns the number of replicas of each broker. Kafka can unregister a broker that still has replicas,
// even eligible ones.
func countReplicas(image *kraft.Image) map[int32]int {
	replicas := map[int32]int{}
	for id := range image.Brokers {
		replicas[id] = 0
	}
	for _, topic := range image.Topics {
		for _, p := range topic.Partitions {
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
	}
	return replicas
}

// brokers adds a stand-in for each broker.
func (t *translator) brokers() {
	for _, id := range sortedKeys(t.replicas) {
		from, subject := t.from.Brokers[id], fmt.Sprint("broker ", id)
		b := &metadata.Broker{ID: id, Fenced: true, Features: metadata.SupportedFeatures()}
		if from.Rack != nil {
			b.Rack = *from.Rack
		}
		for _, l := range from.EndPoints {
			b.Listeners = append(b.Listeners, metadata.Listener{Name: l.Name, Host: l.Host, Port: int32(l.Port), SecurityProtocol: l.SecurityProtocol})
		}
		t.emit(subject, metadata.BrokerRecord(b))
		t.reportRemoved(subject, id)
	}
	t.keep("brokers", len(t.replicas))
}

// reportRemoved names a broker that the operator has probably removed. It counts for the default replication factor, which
// Kafka does not derive from the number of brokers. A clean shutdown fences a broker too, so it cannot be dropped.
func (t *translator) reportRemoved(subject string, id int32) {
	const effect = "the cluster waits for it, and assigns it replicas of new topics; if it no longer exists, "
	switch from, registered := t.from.Brokers[id]; {
	case slices.Contains(t.voters, id): // it arrives as a controller
	case !registered:
		t.add(kafkadata.Changed, subject, "it is not registered, but still has replicas, so "+effect+"reassign its replicas in Kafka first")
	case from.Fenced && t.replicas[id] == 0:
		t.add(kafkadata.Changed, subject, "it is down and has no replicas, but "+effect+"remove it first with kafka-cluster unregister --id %d", id)
	}
}

// producerIDs continues above Kafka's blocks. A log would take the batches of a reused id for duplicates.
func (t *translator) producerIDs() {
	next := &metadatav1.ProducerIds{Next: t.from.NextProducerID}
	t.emit("producer ids", &metadata.Record{Kind: &metadatav1.Record_ProducerIds{ProducerIds: next}})
	t.add(kafkadata.Kept, "producer ids", "new ids start above %d", next.GetNext())
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
