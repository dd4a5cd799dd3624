package node

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestTheCheckReportsAnotherAdvertisedHost(t *testing.T) {
	machine := config.Machine{
		Hostname: func() (string, error) { return "kafka-1", nil },
		Resolves: func(context.Context, string) bool { return true },
	}
	for _, c := range []struct{ bound, kafka, want string }{
		{"", "kafka-1.example.com", "PLAINTEXT://kafka-1.example.com:9092"},
		{"127.0.0.1", "127.0.0.1", "localhost instead of 127.0.0.1"},
		{"", "KAFKA-1", "[]"},
		{"10.0.0.1", "10.0.0.1", "[]"},
	} {
		cfg, err := config.Load(config.Sources{Flags: []config.Setting{
			{Name: "node.id", Value: "1"}, {Name: "listeners", Value: "PLAINTEXT://" + c.bound + ":9092"},
		}})
		if err != nil {
			t.Fatal(err)
		}
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.BrokerRecord(&metadata.Broker{
			ID: 1, Incarnation: metadata.ID{1}, Directories: []metadata.ID{{1, 1}},
			Listeners: []metadata.Listener{{Name: "PLAINTEXT", Host: c.kafka, Port: 9092}},
		})})
		if got := fmt.Sprint(changedHosts(t.Context(), cfg, machine, img)); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
