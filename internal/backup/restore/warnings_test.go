package restore

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestAnotherSchemaRegistryCausesAWarning(t *testing.T) {
	withRegistry := func(id byte) *metadata.Image {
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.TopicRecord(metadata.ID{id}, metadata.SchemaRegistryTopic)})
		return img
	}
	for name, test := range map[string]struct {
		source, cluster *metadata.Image
		warnings        int
	}{
		"none in the point":   {metadata.Empty(), withRegistry(1), 0},
		"the same":            {withRegistry(1), withRegistry(1), 0},
		"another":             {withRegistry(1), withRegistry(2), 1},
		"none in the cluster": {withRegistry(1), metadata.Empty(), 1},
	} {
		if got := schemaWarnings(test.source, test.cluster); len(got) != test.warnings {
			t.Errorf("%s: the warnings are %q", name, got)
		}
	}
}
