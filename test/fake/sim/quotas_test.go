package sim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// setQuota sets a quota of one entity and waits until every running node knows it.
func setQuota(ctx context.Context, t *testing.T, c *testcluster.Cluster, admin *kadm.Client, kind, name, key string, value float64) {
	t.Helper()
	of := kadm.ClientQuotaEntityComponent{Type: kind}
	if name != "" {
		of.Name = &name
	}
	changed, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{of}, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value}},
	}})
	if err == nil {
		err = changed[0].Err
	}
	if err != nil {
		t.Fatal(err)
	}
	newInvariants(c).settled(t)
}

// The quota for changes of partitions applies to the whole cluster, whichever node gets the request. Requests beyond it are refused until
// there are new tokens. The quota survives a restart of all nodes.
func TestQuotaOfMutations(t *testing.T) {
	scenario(t, 3, func(t *testing.T, c *testcluster.Cluster) {
		k := c.Client(clientHost, kgo.ClientID("ops"))
		defer k.Close()
		ctx, cancel := withTimeout(10 * time.Minute)
		defer cancel()
		admin := kadm.NewClient(k)
		setQuota(ctx, t, c, admin, "client-id", "ops", "controller_mutation_rate", 2)
		c.PowerLoss()
		c.Start()
		awaitAll(t, c, "the second start")
		create := func(n *testcluster.Node, topic string, partitions int32) error {
			one := c.Client(clientHost, kgo.ClientID("ops"), kgo.SeedBrokers(n.Addr()))
			defer one.Close()
			_, err := kadm.NewClient(one).CreateTopic(ctx, partitions, 1, nil, topic)
			return err
		}
		if err := create(c.Nodes[0], "large", 32); err != nil { // 22 are free, the last command takes what it needs
			t.Fatal(err)
		}
		for i, n := range c.Nodes {
			if err := create(n, fmt.Sprint("refused-", i), 1); !errors.Is(err, kerr.ThrottlingQuotaExceeded) {
				t.Errorf("asked for one more, %s answers %v", n.Name, err)
			}
		}
		time.Sleep(5 * time.Second)
		if err := create(c.Nodes[1], "later", 1); err != nil {
			t.Errorf("when the quota allows it again: %v", err)
		}
		others := c.Client(clientHost)
		defer others.Close()
		if _, err := kadm.NewClient(others).CreateTopic(ctx, 50, 1, nil, "free"); err != nil {
			t.Errorf("a client without a quota: %v", err)
		}
	})
}

// Each broker throttles a client to its quota, and every record arrives.
func TestQuotaOfBytes(t *testing.T) {
	scenario(t, 2, func(t *testing.T, c *testcluster.Cluster) {
		k := c.Client(clientHost, kgo.ClientID("slow"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(10_000), kgo.ConsumeTopics("t"))
		defer k.Close()
		ctx, cancel := withTimeout(10 * time.Minute)
		defer cancel()
		admin := kadm.NewClient(k)
		if _, err := admin.CreateTopic(ctx, 2, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		setQuota(ctx, t, c, admin, "user", "", "producer_byte_rate", 10_000)
		began := time.Now()
		const records, size = 800, 1000 // 400 kB to each broker, 100 of which are free
		for i := range records {
			k.Produce(ctx, &kgo.Record{Topic: "t", Value: fmt.Appendf(nil, "%0*d", size, i)}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
		}
		if err := k.Flush(ctx); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < 20*time.Second || took > 80*time.Second {
			t.Errorf("%d records of %d bytes at 10 kB a second a broker took %s", records, size, took)
		}
		for n := 0; n < records; {
			f := k.PollFetches(ctx)
			if err := f.Err(); err != nil {
				t.Fatal(err)
			}
			n += f.NumRecords()
		}
	})
}

// Connections of an address beyond its quota are closed; those of other addresses are not.
func TestQuotaOfConnections(t *testing.T) {
	scenario(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		k := clientWithoutRetries(c)
		defer k.Close()
		ctx, cancel := withTimeout(time.Minute)
		defer cancel()
		// served opens connections and returns how many of them are answered.
		served := func(host string, n int) (answered int, address string) {
			for range n {
				conn, err := c.Net.Host(host).DialContext(ctx, "tcp", c.Nodes[0].Addr())
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				address, _, _ = net.SplitHostPort(conn.LocalAddr().String())
				versions := []byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff} // ApiVersions
				if _, err := conn.Write(versions); err != nil {
					continue
				}
				if _, err := conn.Read(make([]byte, 4)); err == nil {
					answered++
				}
			}
			return answered, address
		}
		_, crowd := served("crowd", 1)
		admin := kadm.NewClient(k)
		setQuota(ctx, t, c, admin, "ip", "", "connection_creation_rate", 1000)
		setQuota(ctx, t, c, admin, "ip", crowd, "connection_creation_rate", 1)
		time.Sleep(time.Second)
		began := time.Now()
		if n, _ := served("crowd", 10); n != 1+int(time.Since(began)/time.Second) {
			t.Errorf("%d connections in %s at one a second", n, time.Since(began))
		}
		if n, _ := served(clientHost, 100); n != 100 {
			t.Errorf("%d of 100 connections of another address are answered", n)
		}
	})
}
