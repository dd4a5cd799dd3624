package follower

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAFailureNamesTheMirrorThatReadsTheSchemas(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby),
		metadata.FeatureRecord(metadata.RegistryVersion, metadata.LevelUnparsedSchemas),
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "a", SourceClusterId: "source"}),
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "b", SourceClusterId: "source"}),
	})
	f := New(Options{NodeID: 1, Node: func(*metadata.Image) int32 { return 1 }, Selects: func(*clusterv1.Mirror) bool { return true }})
	f.image.Store(img)
	f.workers["source"] = &worker{mirror: img.Mirror("a")}
	f.workers["source"].progress.Store(&progress{failure: "denied"})
	for name, want := range map[string]bool{"a": false, "b": true} {
		if reason := string(f.Status(name).GetReason()); strings.Contains(reason, "mirror a reads") != want {
			t.Errorf("mirror %s has the reason %q", name, reason)
		}
	}
}

func TestSchemasThatNoBrokerServesAreNoted(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby),
		metadata.FeatureRecord(metadata.RegistryVersion, metadata.LevelUnparsedSchemas),
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "a", SourceClusterId: "source"}),
	})
	f := New(Options{NodeID: 1, Node: func(*metadata.Image) int32 { return 1 }, Selects: func(*clusterv1.Mirror) bool { return true }})
	f.image.Store(img)
	f.workers["source"] = &worker{mirror: img.Mirror("a")}
	for topic, want := range map[string]int{"": 0, state.Topic: 1} {
		f.workers["source"].progress.Store(&progress{topic: topic})
		if notes := f.Status("a").GetNotes(); len(notes) != want {
			t.Errorf("the source's topic %q has the notes %q", topic, notes)
		}
	}
}

func TestTwoStandbysOfOneSourceStartAtDifferentIDs(t *testing.T) {
	starts := map[int32]bool{}
	for i, cluster := range []string{"a", "b", "preset", "preset"} {
		img, directory := metadata.Empty(), metadata.ID{byte(i + 1)}
		records, _ := controller.Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_FormCluster{
			FormCluster: &clusterv1.FormCluster{ClusterId: cluster, Founders: []*clusterv1.Founder{{NodeId: 1, DirectoryId: directory[:]}}},
		}}, controller.Env{Intn: func(int) int { return 0 }})
		img, _ = img.Apply(1, append(records, metadata.MirrorRecord(&clusterv1.Mirror{Name: "m", SourceClusterId: "source"})))
		f := New(Options{})
		f.image.Store(img)
		floor := f.IDFloor(state.Empty(""), 0)
		if starts[floor] || floor < 30_000 || floor >= 40_000 || f.IDFloor(state.Empty(""), floor+1) != floor+1 {
			t.Errorf("cluster %s starts at %d, and the others at %v", cluster, floor, starts)
		}
		starts[floor] = true
	}
}

func TestAnEarlierMirrorDoesNotMoveNewIDsIntoTheRangeOfTheStandby(t *testing.T) {
	const cluster, retired, standby = "m", "a", "z"
	directory := metadata.ID{1}
	records, answer := controller.Decide(metadata.Empty(), &clusterv1.Command{Kind: &clusterv1.Command_FormCluster{
		FormCluster: &clusterv1.FormCluster{ClusterId: cluster, Founders: []*clusterv1.Founder{{NodeId: 1, DirectoryId: directory[:]}}},
	}}, controller.Env{Intn: func(int) int { return 0 }})
	if err := metadata.AnswerError(answer); err != nil {
		t.Fatal(err)
	}
	img, _ := metadata.Empty().Apply(1, append(records, metadata.MirrorRecord(&clusterv1.Mirror{Name: "kafka", SourceClusterId: retired})))
	current := state.Empty("") // it keeps the floor of the failback's mirror, which was deleted since
	merge, err := current.Merge(state.Empty(""), relation(img, standby))
	if err == nil {
		current, err = current.Apply(merge.Records...)
	}
	if err != nil {
		t.Fatal(err)
	}
	f := New(Options{})
	f.image.Store(img)
	if floor := f.IDFloor(current, 0); floor < 30_000 || floor >= 40_000 {
		t.Errorf("new IDs follow %d, want the lower range", floor)
	}
}

func TestSubjectsStaySharedAfterTheDeletionOfAPromotedTopic(t *testing.T) {
	records := []*metadata.Record{
		metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby),
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "m", SourceClusterId: "source", Closed: true}),
	}
	ids := map[string]metadata.ID{"a": {1}, "b": {2}, "c": {3}}
	for name, id := range ids {
		records = append(records, metadata.TopicRecord(id, name),
			metadata.PartitionRecord(id, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, Directories: make([]metadata.ID, 1)}),
			metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{
				Mirror: "m", SourceClusterId: "source", State: clusterv1.MirrorState_MIRROR_STATE_PROMOTED,
			}))
	}
	img, _ := metadata.Empty().Apply(1, records)
	decide := func(cmd *clusterv1.Command) {
		t.Helper()
		records, answer := controller.Decide(img, cmd, controller.Env{})
		if err := metadata.AnswerError(answer); err != nil {
			t.Fatal(err)
		}
		img, _ = img.Apply(img.Index()+1, records)
	}
	deleteTopic := func(name string) {
		decide(&clusterv1.Command{Kind: &clusterv1.Command_DeleteTopics{DeleteTopics: &clusterv1.DeleteTopics{
			Topics: []*clusterv1.DeleteTopics_Topic{{Name: name}},
		}}})
	}
	undo := func(name string) {
		id := ids[name]
		decide(&clusterv1.Command{Kind: &clusterv1.Command_ReverseMirrorTopic{
			ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{Mirror: "m", TopicId: id[:]},
		}})
	}
	expect := func(when string, want state.Claim, reversed ...string) {
		t.Helper()
		o := relation(img, "source")
		if len(reversed) > 0 {
			o = relationAfterReversal(img, "source", reversed...)
		}
		if claim := o.Claim("com.example.Order"); claim != want {
			t.Errorf("%s, the claim is %d, want %d", when, claim, want)
		}
	}

	undo("a")
	deleteTopic("b")
	expect("in the preview of an undo", state.Unclaimed, "c")
	before := img
	undo("c")
	expect("after that undo", state.Unclaimed)
	if notes := deletionNotes(img, "source"); notes != nil {
		t.Errorf("after that undo, the notes are %q", notes)
	}

	img = before
	deleteTopic("c")
	if !relation(img, "source").Failback {
		t.Fatal("the first undo has left no trace")
	}
	expect("after the deletion of the last promoted topic", state.SharedClaim)
	if deletionNotes(img, "source") == nil {
		t.Error("no note explains why the subjects stay writable")
	}
}

func TestRelationOfLocalAndFutureTopics(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "m", SourceClusterId: "source"}),
		metadata.TopicRecord(metadata.ID{1}, "moved"),
		metadata.PartitionRecord(metadata.ID{1}, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, Directories: make([]metadata.ID, 1)}),
		metadata.MirrorTopicRecord(metadata.ID{1}, &clusterv1.MirrorTopic{
			Mirror: "deleted", SourceClusterId: "earlier", State: clusterv1.MirrorState_MIRROR_STATE_PROMOTED,
		}),
	})
	o := relationAfterReversal(img, "source", "new")
	if claim := o.Claim("new-value"); claim != state.SourceClaim {
		t.Errorf("the subject of a topic that will be copied has the claim %d", claim)
	}
	if !o.OfOtherTopic("moved-value") || o.OfOtherTopic("new-value") || relation(img, "earlier").OfOtherTopic("moved-value") {
		t.Error("only a topic of another origin must release its subjects")
	}
	if o.Replaced("source") || o.Replaced("earlier") || !o.Replaced("lost") {
		t.Error("only a source without mirrors and topics must count as replaced")
	}
}
