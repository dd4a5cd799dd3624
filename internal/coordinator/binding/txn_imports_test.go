package binding

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestAnImportedCommitIgnoresARecreatedTopic(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.TopicRecord(metadata.ID{1}, txn.Topic, 1),
		metadata.TopicRecord(metadata.ID{2}, "imported", 1),
		metadata.TopicRecord(metadata.ID{3}, "recreated"),
	})
	if importedTopic(img, "imported") == nil || importedTopic(img, "recreated") != nil {
		t.Error("a commit must check the imported topic, and no other")
	}
	img, _ = metadata.Empty().Apply(1, []*metadata.Record{metadata.TopicRecord(metadata.ID{2}, "imported")})
	if importedTopic(img, "imported") == nil {
		t.Error("a commit must check every topic after an import that has recorded no epochs")
	}
}
