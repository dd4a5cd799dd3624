package controller

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// Broker 2 has the longer log, but is slow to report it.
func TestAnUncleanElectionWaitsForAnImportedReplica(t *testing.T) {
	topic, imported := metadata.ID{1}, []metadata.ID{metadata.ImportedDirectory, metadata.ImportedDirectory}
	env := Env{LogEnds: func(q Inquiry) (map[int32]LogEnd, bool) { return map[int32]LogEnd{1: {Offset: 2}}, !q.Patient }}
	for name, c := range map[string]struct {
		state metadata.Partition
		want  [2]int32 // the leader after each broker is unfenced
	}{
		"in sync":      {metadata.Partition{ISR: []int32{2}, Directories: imported}, [2]int32{metadata.NoLeader, 2}},
		"eligible":     {metadata.Partition{ELR: []int32{2}, Directories: imported}, [2]int32{metadata.NoLeader, 2}},
		"last known":   {metadata.Partition{LastKnownELR: []int32{2}, Directories: imported}, [2]int32{metadata.NoLeader, metadata.NoLeader}},
		"not imported": {metadata.Partition{ISR: []int32{2}, Directories: make([]metadata.ID, 2)}, [2]int32{1, 1}},
	} {
		c.state.Leader, c.state.Replicas = metadata.NoLeader, []int32{1, 2}
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelReplication),
			metadata.BrokerRecord(&metadata.Broker{ID: 1, Fenced: true}), metadata.BrokerRecord(&metadata.Broker{ID: 2, Fenced: true}),
			metadata.TopicRecord(topic, "orders"), metadata.PartitionRecord(topic, &c.state),
			metadata.ConfigRecord("orders", map[string]string{uncleanConfig: "true"}),
		})
		for i, want := range c.want {
			unfence := &clusterv1.UnfenceBroker{BrokerId: int32(i + 1), BrokerEpoch: 1}
			records, answer := Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_UnfenceBroker{UnfenceBroker: unfence}}, env)
			if len(records) == 0 {
				t.Fatal(answer)
			}
			img, _ = img.Apply(img.Index()+1, records)
			if got := img.Partition(topic, 0).Leader; got != want {
				t.Errorf("%s: after broker %d has joined, the leader is %d, want %d", name, i+1, got, want)
			}
		}
	}
}

func TestAnExportedMemberIsNotAdvisedToUndoTheCluster(t *testing.T) {
	origin := metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{MetadataEnd: &clusterv1.KafkaPosition{Epoch: 3, Offset: 100}})
	orders := metadata.TopicRecord(metadata.ID{1}, "orders")
	awaited := metadata.BrokerRecord(&metadata.Broker{ID: 1, Fenced: true})
	member := metadata.BrokerRecord(&metadata.Broker{ID: 1, Fenced: true, Incarnation: metadata.ID{1}, Directories: []metadata.ID{{1, 1}}})
	for name, c := range map[string]struct {
		records []*metadata.Record
		want    string
	}{
		"member of an imported cluster": {[]*metadata.Record{origin, member}, "export the others too"},
		"member of another cluster":     {[]*metadata.Record{orders, member}, "export the others too"},
		"member of an empty cluster":    {[]*metadata.Record{member}, "bootstrapped without Kafka's metadata"},
		"awaited broker":                {[]*metadata.Record{origin, awaited}, "has newer Kafka metadata"},
		"only copy of the metadata":     {[]*metadata.Record{origin, awaited}, "do not start Kafka"},
	} {
		img, _ := metadata.Empty().Apply(1, append([]*metadata.Record{metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelReplication)}, c.records...))
		err := CheckKafkaData(img, 1, &clusterv1.KafkaData{MetadataEnd: &clusterv1.KafkaPosition{Epoch: 5, Offset: 130}})
		if err == nil || !strings.Contains(err.Message, c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// A broker that was down during the earlier import has no record of its schema IDs, and may arrive before the others.
func TestADedicatedControllerReportsTheSchemaIDsOfAnUndoneImport(t *testing.T) {
	const epoch = 2 * metadata.RegistryEpochRange
	c := formedBy(t, metadata.SupportedFeatures())
	c.release = metadata.SupportedFeatures()
	c.apply(metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{MetadataEnd: &clusterv1.KafkaPosition{}}))
	incarnation := c.newID()
	req := &clusterv1.RegisterRequest{
		NodeId: 3, ClusterId: "c", Generation: c.img.Generation(), Incarnation: incarnation[:], Directories: [][]byte{{3, 15: 100}},
		RaftAddress: "h:3", Roles: clusterv1.Roles(metadata.ControllerOnly), Features: metadata.AnnouncedFeatures(),
		Kafka: &clusterv1.KafkaData{MetadataEnd: &clusterv1.KafkaPosition{}, RegistryEpoch: epoch},
	}
	c.expect(c.do(&clusterv1.Command{Kind: &clusterv1.Command_RegisterBroker{RegisterBroker: &clusterv1.RegisterBroker{Request: req}}}), "")
	if got := c.img.RegistryEpoch(); got != epoch {
		t.Errorf("the registry starts at epoch %d, want %d", got, epoch)
	}
}
