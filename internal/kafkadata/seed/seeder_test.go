package seed

import (
	"context"
	"log/slog"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func TestUnrelatedMetadataLogsStopTheImport(t *testing.T) {
	image := func(voters []int32, topics map[byte]string) *metadata.Image {
		records := []*metadata.Record{metadata.KafkaOriginRecord(&metadatav1.KafkaOrigin{Voters: voters})}
		for id, name := range topics {
			records = append(records, metadata.TopicRecord(metadata.ID{id}, name))
		}
		img, _ := metadata.Empty().Apply(1, records)
		return img
	}
	hello := func(node int32) *clusterv1.Hello {
		return &clusterv1.Hello{NodeId: node, Kafka: &clusterv1.KafkaData{MetadataEnd: &clusterv1.KafkaPosition{Epoch: node, Offset: 50}}}
	}
	all := []int32{1, 2, 3}
	newest := image(all, map[byte]string{1: "orders"})
	for name, c := range map[string]struct {
		earlier *metadata.Image
		stops   bool
	}{
		"scaled out":          {image([]int32{1}, map[byte]string{2: "orders"}), true},
		"formatted again":     {image(all, map[byte]string{2: "orders", 3: metadata.OffsetsTopic}), true},
		"missed new voters":   {image([]int32{1}, map[byte]string{1: "orders", 3: metadata.OffsetsTopic}), false},
		"missed a recreation": {image(all, map[byte]string{2: "orders"}), false},
		"without topics":      {image([]int32{1}, nil), false},
	} {
		fetch := func(_ context.Context, node int32) (*metadata.Image, error) {
			if node == 1 {
				return c.earlier, nil
			}
			return newest, nil
		}
		s := NewSeeder(1, hello(1).GetKafka(), slog.New(slog.DiscardHandler))
		_, _, err := s.Choose(t.Context(), []*clusterv1.Hello{hello(1), hello(2), hello(3)}, fetch)
		if (err != nil) != c.stops {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}
