package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

const (
	// revokedWithin is how long a right may last on a broker that the controller reaches.
	revokedWithin = time.Second
	// caughtUpWithin is how long it may last after a broker is back.
	caughtUpWithin = 15 * time.Second
)

// TestRightsEndAtOnce: rights are given and taken away, and a user is deleted, at random nodes and under faults. When that is answered, the node that
// was asked allows nothing by it any more, and those that the controller reaches follow within a second. One that was cut off or dead follows when it is back.
func TestRightsEndAtOnce(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 14))
				c := testcluster.New(t, testcluster.Options{
					Nodes: 3, Rand: rand.New(rand.NewPCG(seed, 15)), Flush: time.Millisecond, RaftWrite: time.Duration(rng.IntN(5000)) * time.Microsecond,
					Latency: time.Duration(50+rng.IntN(5000)) * time.Microsecond,
					Properties: map[string]string{
						"kafka.port": "", "bind.addr": "", "advertised.addr": "", "listeners": "SASL_PLAINTEXT://:9092", "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
						"plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret";`,
						"authorizer.class.name":  config.StandardAuthorizer, "super.users": "User:admin",
					},
				})
				defer c.Close()
				c.Start()
				awaitAll(t, c, "the start")
				w := &revocation{t: t, c: c, rng: rng, alice: map[*testcluster.Node]*kgo.Client{}}
				defer w.close()
				w.run()
			})
		})
	}
}

// revocation is a cluster whose user alice gets rights and loses them.
type revocation struct {
	t     *testing.T
	c     *testcluster.Cluster
	rng   *rand.Rand
	alice map[*testcluster.Node]*kgo.Client // each with its connection to one node
}

func (w *revocation) close() {
	for _, k := range w.alice {
		k.Close()
	}
}

func (w *revocation) run() {
	for round := range 8 {
		deletesUser := round%4 == 3
		w.must("a user", w.setPassword)
		pattern, name := kadm.ACLPatternLiteral, "orders"
		if w.rng.IntN(2) == 0 {
			pattern, name = kadm.ACLPatternPrefixed, "ord"
		}
		right := func() *kadm.ACLBuilder {
			return kadm.NewACLs().Topics(name).ResourcePatternType(pattern).Allow("User:alice").AllowHosts("*").Operations(kadm.OpRead)
		}
		w.must("an ACL", func(ctx context.Context, adm *kadm.Client) error {
			results, err := adm.CreateACLs(ctx, right())
			for _, r := range results {
				err = firstError(err, r.Err)
			}
			return err
		})
		for _, n := range w.c.Nodes {
			w.await(n, true, caughtUpWithin, "a right was given")
		}

		away := w.fault()
		asked := w.takeAway(away, deletesUser, right)
		answered := time.Now()
		if w.allowed(asked) {
			w.t.Fatalf("round %d: %s has answered and still allows it", round, asked.Name)
		}
		for _, n := range w.c.Nodes {
			if n != away {
				w.await(n, false, revokedWithin-time.Since(answered), "the right was taken away")
			}
		}
		w.c.Heal()
		w.c.Start()
		awaitAll(w.t, w.c, "the fault")
		if away != nil {
			w.await(away, false, caughtUpWithin, "it is back")
		}
		if deletesUser { // the ACL is still there, for whoever gets the name
			w.must("no ACL", func(ctx context.Context, adm *kadm.Client) error { return deleteACLs(ctx, adm, right()) })
		}
	}
}

// fault takes a node away, or makes the network slow. The node may still serve clients.
func (w *revocation) fault() (away *testcluster.Node) {
	n := w.c.Nodes[w.rng.IntN(len(w.c.Nodes))]
	switch w.rng.IntN(4) {
	case 0:
		for _, other := range w.c.Nodes {
			if other != n {
				w.c.Net.Between(n.Name, other.Name, vnet.Cut)
			}
		}
		return n
	case 1:
		n.Kill()
		return n
	case 2:
		for _, other := range w.c.Nodes {
			if other != n {
				w.c.Slow(n.Name, other.Name, 50*time.Millisecond)
			}
		}
	}
	return nil
}

// takeAway takes the right from alice, or deletes her, and returns the node that has said so.
func (w *revocation) takeAway(away *testcluster.Node, deletesUser bool, right func() *kadm.ACLBuilder) *testcluster.Node {
	for {
		n := w.c.Nodes[w.rng.IntN(len(w.c.Nodes))]
		if n == away {
			continue
		}
		err := w.ask(n, func(ctx context.Context, adm *kadm.Client) error {
			if deletesUser {
				results, err := adm.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha256}}, nil)
				return firstError(err, results.Error())
			}
			return deleteACLs(ctx, adm, right())
		})
		if err == nil {
			return n
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func deleteACLs(ctx context.Context, adm *kadm.Client, which *kadm.ACLBuilder) error {
	results, err := adm.DeleteACLs(ctx, which)
	for _, r := range results {
		err = firstError(err, r.Err)
	}
	return err
}

func firstError(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

func (w *revocation) setPassword(ctx context.Context, adm *kadm.Client) error {
	results, err := adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
	return firstError(err, results.Error())
}

// must has a change made by any node.
func (w *revocation) must(what string, change func(context.Context, *kadm.Client) error) {
	w.t.Helper()
	err := error(nil)
	for range 200 {
		if err = w.ask(w.c.Nodes[w.rng.IntN(len(w.c.Nodes))], change); err == nil {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	w.t.Fatalf("%s: %v", what, err)
}

// ask asks one node as the administrator.
func (w *revocation) ask(n *testcluster.Node, change func(context.Context, *kadm.Client) error) error {
	k := w.client(n, plain.Auth{User: "admin", Pass: "secret"}.AsMechanism())
	defer k.Close()
	ctx, cancel := withTimeout(10 * time.Second)
	defer cancel()
	return change(ctx, kadm.NewClient(k))
}

func (w *revocation) client(n *testcluster.Node, m sasl.Mechanism) *kgo.Client {
	return w.c.Client(clientHost, kgo.SeedBrokers(n.Addr()), kgo.SASL(m), kgo.RequestRetries(0))
}

// allowed asks a node for a topic as alice, on the connection that she has there, if it is still open.
func (w *revocation) allowed(n *testcluster.Node) bool {
	if w.alice[n] == nil {
		w.alice[n] = w.client(n, scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism())
	}
	ctx, cancel := withTimeout(time.Second)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = kmsg.StringPtr("orders")
	req.Topics = append(req.Topics, topic)
	resp, err := w.alice[n].SeedBrokers()[0].Request(ctx, req)
	const topicAuthorizationFailed = 29
	return err == nil && resp.(*kmsg.MetadataResponse).Topics[0].ErrorCode != topicAuthorizationFailed
}

func (w *revocation) await(n *testcluster.Node, want bool, within time.Duration, since string) {
	w.t.Helper()
	for began := time.Now(); w.allowed(n) != want; time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > within {
			w.t.Fatalf("%v after %s, %s allows it: %v", time.Since(began), since, n.Name, !want)
		}
	}
}
