package service

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestARepeatedFailbackAdoptsOnlyTheRemainingEntries(t *testing.T) {
	m, other := &clusterv1.Mirror{Name: "m", Quotas: true}, &adminv1.DescribeCutoversResponse{}
	records := []*metadata.Record{metadata.MirrorRecord(m), metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby)}
	for _, user := range []string{"adopted", "remaining"} {
		e := metadata.MirrorEntry{Entity: metadata.QuotaEntity{User: metadata.QuotaName{Set: true, Name: user}}, Quota: "producer_byte_rate"}
		records = append(records, metadata.ClientQuotaRecord(e.Entity, map[string]*float64{e.Quota: new(1000.0)}))
		other.Entries = append(other.Entries, e.Message())
	}
	img, _ := metadata.Empty().Apply(1, append(records, metadata.MirrorOwnerRecord("m", metadata.MirrorEntryOf(other.Entries[0]))))
	reversal := &clusterv1.Command{Kind: &clusterv1.Command_ReverseMirrorTopic{ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{}}}
	commands, err := planDeletions(img, other, nil, []*clusterv1.Command{reversal}, &adminv1.ReverseMirrorResponse{Mirror: m})
	if err != nil {
		t.Fatal(err)
	}
	if got := commands[0].GetAdoptMirrorEntries().GetEntries(); len(got) != 1 || got[0] != other.Entries[1] {
		t.Errorf("the failback adopts %v, want only %v", got, other.Entries[1])
	}
}
