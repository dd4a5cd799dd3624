package external

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAnIDIsWithheldWhileMirroredRecordsMayNeedIt(t *testing.T) {
	topic := []*metadata.Record{
		metadata.TopicRecord(metadata.ID{7}, "logs"),
		metadata.MirrorTopicRecord(metadata.ID{7}, &clusterv1.MirrorTopic{
			Mirror: "m", SourceClusterId: "source", State: clusterv1.MirrorState_MIRROR_STATE_PROMOTED,
		}),
	}
	mirror := func(excluded ...string) []*metadata.Record {
		return append([]*metadata.Record{metadata.MirrorRecord(&clusterv1.Mirror{Name: "m", SourceClusterId: "source", ExcludeTopics: excluded})}, topic...)
	}
	for name, c := range map[string]struct {
		records []*metadata.Record
		want    string
	}{
		"a running mirror":          {mirror(), "add __schema_registry to the excluded topics of mirror m"},
		"a mirror without schemas":  {mirror(metadata.SchemaRegistryTopic), "<nil>"},
		"the topic of a former one": {topic, "set registry.external.topic="},
		"another mirror without schemas": {append([]*metadata.Record{
			metadata.MirrorRecord(&clusterv1.Mirror{Name: "other", SourceClusterId: "source", ExcludeTopics: []string{metadata.SchemaRegistryTopic}}),
		}, topic...), "set registry.external.topic="},
		"nothing of the source": {nil, "<nil>"},
	} {
		g := New(Options{Selects: func(m *clusterv1.Mirror) bool { return len(m.GetExcludeTopics()) == 0 }})
		img, _ := metadata.Empty().Apply(1, c.records)
		g.image.Store(img)
		if got := fmt.Sprint(g.checkWithheld(&metadata.Topic{Name: "_schemas"}, 1, "source")); !strings.Contains(got, c.want) {
			t.Errorf("%s: the import returns %s, want %s", name, got, c.want)
		}
	}
}
