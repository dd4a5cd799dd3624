package mirror

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestTheRemedyForACollisionNamesTheLocalTopic(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.TopicRecord(metadata.ID{1}, "a_b")})
	got := ConflictRemedy(img, &clusterv1.Mirror{SourceClusterId: "source"}, "a.b", metadata.ID{2})
	if want := "delete a_b here"; !strings.Contains(got, want) {
		t.Errorf("the remedy is %q, want one with %q", got, want)
	}
}

func TestTheRemedyForARestoredTopicIsNotOnlyAFailback(t *testing.T) {
	id := metadata.ID{1}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.TopicRecord(id, "orders"), metadata.RestoreRecord(id, metadata.Restore{Source: id, WholeCluster: true, Finished: 1}),
	})
	got := ConflictRemedy(img, &clusterv1.Mirror{SourceClusterId: "standby"}, "orders", id)
	if want := "save any records that the source lacks, and delete it here"; !strings.Contains(got, want) {
		t.Errorf("the remedy is %q, want one with %q", got, want)
	}
}
