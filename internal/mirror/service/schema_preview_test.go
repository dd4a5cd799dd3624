package service

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestAFailbackBelowTheStandbyLevelAdvisesTheUpgrade(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby-1)})
	plan := &adminv1.ReverseMirrorResponse{Topics: []*adminv1.ReverseMirrorResponse_Topic{{Name: "orders"}}}
	new(Service).addSchemaChanges(t.Context(), nil, img, nil, plan)
	if got := plan.GetSchemaChanges(); len(got) != 1 || !strings.Contains(string(got[0]), "'chronik-server cluster upgrade' before --accept") {
		t.Errorf("the schema changes are %q, want the advice to upgrade", got)
	}
}
