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

func TestTwoStandbysOfOneSourceStartAtDifferentIDs(t *testing.T) {
	starts := map[int32]bool{}
	for _, cluster := range []string{"a", "b", "c"} {
		img := metadata.Empty()
		records, _ := controller.Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_FormCluster{
			FormCluster: &clusterv1.FormCluster{ClusterId: cluster},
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

func TestSubjectsStaySharedAfterTheDeletionOfAPromotedTopic(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "m", SourceClusterId: "source"}),
		metadata.MirrorClaimRecord("m", metadata.TopicEntry("orders", nil), metadata.ClaimShared),
	})
	if claim := relation(img, "source").Claim("orders-value"); claim != state.SharedClaim {
		t.Errorf("the claim is %d", claim)
	}
	if claim := relation(img, "source", "other").Claim("orders-value"); claim != state.Unclaimed {
		t.Errorf("the claim in an undo is %d", claim)
	}
}
