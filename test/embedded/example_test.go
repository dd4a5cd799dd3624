package embedded

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/chroniktest"
)

func TestOrders(t *testing.T) {
	cluster := chroniktest.Start(t, chroniktest.WithNodes(3), chroniktest.WithTopic("orders", 3))
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	cluster.Restart(2)
	record := &kgo.Record{Topic: "orders", Value: []byte("paid")}
	if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
		t.Fatal(err)
	}
}
