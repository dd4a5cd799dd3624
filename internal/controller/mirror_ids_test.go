package controller

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestWhenACopyKeepsItsSourcesID(t *testing.T) {
	free, used, deleted := metadata.ID{1}, metadata.ID{2}, metadata.ID{3}
	earlier, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.FeatureRecord(metadata.MirrorVersion, 1), metadata.TopicRecord(used, "other")})
	img, _ := earlier.Apply(2, []*metadata.Record{
		metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby),
		(&metadata.RetiredTopic{ID: deleted, Name: "t", Partitions: 2}).Record(),
	})
	for name, c := range map[string]struct {
		img        *metadata.Image
		id         metadata.ID
		topic      string
		partitions int
		want       bool
	}{
		"free":                          {img, free, "t", 1, true},
		"while a rollback is possible":  {earlier, free, "t", 1, false},
		"no ID at the source":           {img, metadata.ID{}, "t", 1, false},
		"reserved":                      {img, metadata.ID{15: 1}, "t", 1, false},
		"in use":                        {img, used, "t", 1, false},
		"deleted":                       {img, deleted, "t", 2, true},
		"deleted with another name":     {img, deleted, "u", 2, false},
		"deleted with more partitions":  {img, deleted, "t", 1, false},
		"deleted with fewer partitions": {img, deleted, "t", 3, true},
	} {
		if got := CanKeepTopicID(c.img, c.id, c.topic, c.partitions); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}

func TestAFailbackLimitsTheTier(t *testing.T) {
	id, uploaded := metadata.ID{1}, metadata.TierPointer{Version: 1, Start: 10, End: 50, LastEpoch: 3}
	const none = -1
	for name, c := range map[string]struct {
		pointer        metadata.TierPointer
		point, stable  int64
		epoch          int32
		limit, wantEnd int64
	}{
		"at the tiered end":            {uploaded, 50, 50, 3, none, 50},
		"below the tiered end":         {uploaded, 49, 49, 3, 49, 50},
		"an uploaded transaction":      {uploaded, 60, 45, 3, 45, 50},
		"a later epoch":                {uploaded, 60, 60, 2, 60, 50},
		"below the log start":          {uploaded, 10, 10, 3, 10, 0},
		"all expired, below the point": {uploaded.Cleared(50), 60, 45, 3, none, 50},
		"all expired, above the point": {uploaded.Cleared(50), 40, 40, 3, 40, 0},
	} {
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby), metadata.MirrorRecord(&clusterv1.Mirror{Name: "m"}),
			metadata.TopicRecord(id, "t"), metadata.ConfigRecord("t", map[string]string{"remote.storage.enable": "true"}),
			metadata.PartitionRecord(id, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, Directories: make([]metadata.ID, 1)}),
			metadata.TierRecord(id, 0, c.pointer),
		})
		records, answer := Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_ReverseMirrorTopic{ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{
			Mirror: "m", TopicId: id[:], Points: []*clusterv1.MirrorPoint{{Offset: c.point, LeaderEpoch: c.epoch}}, StableOffsets: []int64{c.stable},
		}}}, Env{})
		if err := metadata.AnswerError(answer); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		img, _ = img.Apply(2, records)
		p, limit := img.Partition(id, 0), int64(none)
		if p.Mirror().TierLimit != nil {
			limit = p.Mirror().GetTierLimit()
		}
		if limit != c.limit || p.Tier().End != c.wantEnd || p.CutsTier() != (c.limit != none && c.wantEnd > 0) {
			t.Errorf("%s: the limit is %d and the tiered end %d, want %d and %d; cut pending: %t", name, limit, p.Tier().End, c.limit, c.wantEnd, p.CutsTier())
		}
	}
}

func TestAFailoverWaitsForATruncation(t *testing.T) {
	id := metadata.ID{1}
	for name, c := range map[string]struct {
		leader      int32
		unconfirmed []int32
		tierLimit   *int64
		waits       bool
	}{
		"the leader":       {1, []int32{1}, nil, true},
		"the next leader":  {metadata.NoLeader, []int32{2}, nil, true},
		"the object store": {metadata.NoLeader, nil, new(int64(40)), true},
		"nothing":          {metadata.NoLeader, nil, nil, false},
		"only a follower":  {1, []int32{2}, new(int64(50)), false},
	} {
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby), metadata.MirrorRecord(&clusterv1.Mirror{Name: "m"}),
			metadata.TopicRecord(id, "t"), metadata.ConfigRecord("t", map[string]string{"remote.storage.enable": "true"}),
			metadata.PartitionRecord(id, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1, 2}, Directories: make([]metadata.ID, 2)}),
			metadata.TierRecord(id, 0, metadata.TierPointer{Version: 1, End: 50}),
			metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "m", State: mirroring}),
			metadata.MirrorPartitionRecord(id, 0, &clusterv1.MirrorPartition{
				Phase: clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING, Point: &clusterv1.MirrorPoint{Offset: 50},
				Unconfirmed: c.unconfirmed, TierLimit: c.tierLimit,
			}),
		})
		if c.leader != metadata.NoLeader { // the image has no brokers that could lead
			led := *img.Partition(id, 0)
			led.Leader = c.leader
			if keepsDiscarded(&led) != c.waits {
				t.Errorf("%s: the failover waits: %t", name, !c.waits)
			}
			continue
		}
		for _, topics := range [][]string{nil, {"t"}} {
			records, answer := Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_ChangeMirror{ChangeMirror: &clusterv1.ChangeMirror{
				Mirror: "m", Action: clusterv1.ChangeMirror_ACTION_FAILOVER, Topics: topics,
			}}}, Env{})
			after, _ := img.Apply(2, records)
			err := metadata.AnswerError(answer)
			if waits := after.TopicByID(id).Mirroring(); waits != c.waits || (err != nil) != (c.waits && topics != nil) {
				t.Errorf("%s, topics %v: the failover waits: %t, with the error %v", name, topics, waits, err)
			}
		}
	}
}
