package controller

import (
	"bytes"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Each entry is decided by another controller, which starts from a snapshot. A crashed broker then registers, which
// also takes several entries.
func TestSeedAndArrivalInSmallEntries(t *testing.T) {
	const partitions = 100
	topic, key := metadata.ID{1}, make([]byte, 32)
	user := &metadata.ScramCredential{User: "alice", Mechanism: metadata.ScramSHA256, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096}
	records := []*metadata.Record{user.Record(), metadata.BrokerRecord(&metadata.Broker{ID: 1, Fenced: true}), metadata.TopicRecord(topic, "orders")}
	for i := range int32(partitions) {
		records = append(records, metadata.PartitionRecord(topic, &metadata.Partition{
			Index: i, Leader: metadata.NoLeader, Replicas: []int32{1, 2}, ISR: []int32{1, 2},
		}))
	}
	seed, _ := metadata.Empty().Apply(1, records)

	img := metadata.Empty()
	env := Env{NewID: func() metadata.ID { return metadata.ID{7} }, Intn: func(int) int { return 0 }, Limits: Limits{EntryBytes: 600}}
	commit := func(records []*metadata.Record) {
		if size := metadata.RecordsSize(records); size > env.Limits.EntryBytes {
			t.Fatalf("an entry has %d bytes", size)
		}
		next, _ := img.Apply(img.Index()+1, records)
		var snapshot bytes.Buffer
		err := metadata.WriteSnapshot(&snapshot, next)
		if err == nil {
			img, err = metadata.ReadSnapshot(&snapshot)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	records, _ = Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: &clusterv1.FormCluster{ClusterId: "c"}}}, env)
	commit(append(records, NewSeed(seed).Start().Record()))
	for img.Seeding() != (metadata.Seeding{}) {
		commit(NewSeed(seed).Next(img, env))
	}
	if img.PartitionCount() != partitions || len(img.ScramCredentials()) != 1 || len(img.LoginSecret()) == 0 {
		t.Fatalf("%d partitions, %d credentials, %d bytes of secret", img.PartitionCount(), len(img.ScramCredentials()), len(img.LoginSecret()))
	}

	register := &clusterv1.RegisterBroker{Request: &clusterv1.RegisterRequest{
		NodeId: 1, ClusterId: "c", Incarnation: topic[:], Directories: [][]byte{topic[:]}, PreviousBrokerEpoch: -1,
		Listeners: []*clusterv1.Listener{{Host: "h", Port: 1}}, Features: metadata.AnnouncedFeatures(),
	}}
	for img.Broker(1).Awaited() {
		records, answer := Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_RegisterBroker{RegisterBroker: register}}, env)
		if len(records) == 0 {
			t.Fatal(answer)
		}
		commit(records)
	}
	for _, p := range img.TopicByID(topic).Partitions {
		if !slices.Equal(p.ISR, []int32{2}) {
			t.Fatalf("partition %d has the ISR %v", p.Index, p.ISR)
		}
	}
}

func TestASeedKeepsItsFeatureLevels(t *testing.T) {
	image, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers), metadata.FeatureRecord(metadata.TransactionVersion, 1),
		metadata.TopicRecord(metadata.ID{1}, "orders"),
	})
	seed := NewSeed(image)
	env := Env{Features: seed.Features()}
	records, _ := Decide(metadata.Empty(), &clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: &clusterv1.FormCluster{ClusterId: "c"}}}, env)
	img, _ := metadata.Empty().Apply(1, append(records, seed.Start().Record()))
	img, _ = img.Apply(2, seed.Next(img, env))
	if !slices.Equal(img.Features(), image.Features()) || img.Balancer() != (metadata.Balancer{}) {
		t.Errorf("features %v and balancer %+v, want %v", img.Features(), img.Balancer(), image.Features())
	}
}
