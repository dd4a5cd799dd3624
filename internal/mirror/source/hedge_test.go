package source

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// noTicket fails for one broker, as Kerberos does if the KDC lacks that broker's principal.
type noTicket struct {
	sasl.Mechanism
	address  string
	failures atomic.Int32
}

func (m *noTicket) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	if address == m.address {
		m.failures.Add(1)
		return nil, nil, errors.New("unknown service principal")
	}
	return m.Mechanism.Authenticate(ctx, address)
}

func TestRequestsSkipABrokerWithoutATicket(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.EnableSASL(), kfake.Superuser("PLAIN", "mirror", "secret"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	brokers := cluster.ListenAddrs()
	login := &noTicket{Mechanism: plain.Auth{User: "mirror", Pass: "secret"}.AsMechanism(), address: brokers[1]}
	c := &Client{observer: &observer{}, kerberos: newKerberosState(nil), reached: &reached{}}
	c.Client, err = kgo.NewClient(kgo.SeedBrokers(brokers[0]), kgo.SASL(markedLogin{login}), kgo.WithHooks(hooks{c.observer}),
		kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 12 {
		if _, err := c.Request(t.Context(), kmsg.NewPtrMetadataRequest()); err != nil {
			t.Fatal(err)
		}
	}
	for range 12 {
		if shards := c.RequestSharded(t.Context(), kmsg.NewPtrListGroupsRequest()); len(shards) != len(brokers) {
			t.Fatalf("got %+v, want a result for each broker", shards)
		}
	}
	if login.failures.Load() == 0 {
		t.Error("no request has selected the broker without a ticket")
	}
}
