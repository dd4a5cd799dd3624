package clients

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/kdc"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

func TestKerberos(t *testing.T) {
	k := startKerberized(t, kdc.Enctypes[0])
	k.testClients(t, "franz-go", "kcat")
	t.Run("reauthentication", k.testReauthentication)
	t.Run("commands", k.testCommands)
	t.Run("rejections", k.testRejections)
	t.Run("rotation", k.testRotation)
	t.Run("lost key of a cached ticket", k.testCachedTicketWithLostKey)
	t.Run("lost key of a running command", k.testRunningCommandWithLostKey)
}

// Each node has its own host name, and its ticket takes longer than "cluster status" waits for a node.
func TestKerberosWithASlowKDC(t *testing.T) {
	const listener = "SASL_PLAINTEXT"
	k := &kerberized{ctx: t.Context(), kdc: kdc.Start(t, kdc.Config{})}
	k.kdc.Add("Alice")
	var places []proctest.Place
	for _, host := range []string{"localhost", "127.0.0.1"} {
		ports, err := proctest.FreePorts(2)
		if err != nil {
			t.Fatal(err)
		}
		k.kdc.Add("kafka/" + host)
		places = append(places, proctest.Place{KafkaPort: ports[0], Ports: map[string]int{listener: ports[1]}, Args: []string{
			"-o", fmt.Sprintf("advertised.listeners=PLAINTEXT://127.0.0.1:%d,%s://%s:%d", ports[0], listener, host, ports[1]),
			"-o", "gssapi.sasl.jaas.config=" + k.kdc.LoginModule("kafka/"+host), "-o", "kerberos.config.file=" + k.kdc.ConfigFile(),
		}})
	}
	k.cluster = proctest.Run(t, proctest.Config{Nodes: len(places), Listeners: []string{listener}, Places: places})
	config := k.kdc.SlowConfigFile(2500 * time.Millisecond)
	wait.For(t, "a healthy status", func() error {
		return k.command(k.address(listener), "cluster", "status", "--timeout", "1m", "-X", "security.protocol="+listener,
			"-X", "sasl.kerberos.keytab="+k.kdc.Keytab("Alice"), "-X", "kerberos.config.file="+config)
	})
}

// .ci/release runs this test, which starts twelve JVMs.
func TestKerberosWithEveryEnctype(t *testing.T) {
	for _, enctype := range kdc.Enctypes {
		t.Run(enctype, func(t *testing.T) {
			k := startKerberized(t, enctype)
			k.testClients(t, "franz-go", "kcat", "java")
			t.Run("reauthentication", k.testReauthentication)
			t.Run("commands", k.testCommands)
		})
	}
}

// startReader produces to a new topic, and reads it in a group.
func (k *kerberized) startReader(t *testing.T, family, listener string) *reader {
	r := &reader{name: family + "-" + listener, c: k.client(t, family, listener), seen: &seen{}}
	k.administer(t, "topic", "create", r.name)
	err := r.c.produce(k.ctx, r.name, records(r.name, 20), produceOptions{codec: "none", acks: -1})
	if err == nil {
		r.member, err = r.c.join(k.ctx, r.name, r.name, r.seen.add)
	}
	if err != nil {
		t.Fatal(err)
	}
	r.seen.wait(k.ctx, t, 20)
	return r
}

func (k *kerberized) testClients(t *testing.T, families ...string) {
	for _, family := range families {
		for _, listener := range []string{"SASL_PLAINTEXT", "SASL_SSL"} {
			t.Run(family+"-"+listener, func(t *testing.T) {
				if err := k.startReader(t, family, listener).member.leave(); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// Debian's kcat is left out, because its librdkafka predates reauthentication.
func (k *kerberized) testReauthentication(t *testing.T) {
	// A client that is late on a busy machine reconnects instead, and each reconnection follows an expiry.
	renewals := func(t *testing.T) int {
		accepted := sum(k.ctx, t, k.cluster, "chronik_logins_total", `listener="RENEWING",mechanism="GSSAPI",result="accepted"`)
		return accepted - sum(k.ctx, t, k.cluster, "chronik_expired_logins_closed_total", "")
	}
	for _, family := range []string{"franz-go", "java"} {
		t.Run(family, func(t *testing.T) {
			r := k.startReader(t, family, renewingListener)
			before := renewals(t)
			wait.For(t, "reauthentications", func() error {
				if n := renewals(t) - before; n < 4 {
					return fmt.Errorf("there were %d", n)
				}
				return nil
			})
			if err := r.goOn(k.ctx); err != nil {
				t.Error(err)
			}
		})
	}
}

func (k *kerberized) testCommands(t *testing.T) {
	k.administer(t, "topic", "create", "commands")
	produce := func(properties string) error {
		file := keep(t, "client.properties", []byte("security.protocol=SASL_SSL\nssl.ca.location="+k.trust.ca+"\n"+properties))
		return k.command(k.address("SASL_SSL"), "produce", "commands", "a record", "--command-config", file)
	}
	k.kdc.Add("bob", "carol/admin", "stale")
	stale := keep(t, "stale.keytab", k.kdc.ReadKeytab("stale"))
	k.kdc.Rotate("stale")
	for properties, want := range map[string]string{
		"sasl.jaas.config=" + k.kdc.LoginModule("Alice"):                                              "",
		"sasl.kerberos.principal=Alice\nsasl.kerberos.keytab=" + k.kdc.Keytab("Alice"):                "",
		"sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true;": "",

		"sasl.kerberos.keytab=" + k.kdc.Keytab("bob"):         "TOPIC_AUTHORIZATION_FAILED",
		"sasl.kerberos.keytab=" + k.kdc.Keytab("carol/admin"): "rejected the Kerberos ticket",
		"sasl.kerberos.keytab=" + stale:                       "export the keytab again",
		"sasl.kerberos.service.name=other":                    "the KDC does not know this service",
	} {
		if err := produce(properties); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", properties, err, want)
		}
	}
}

func (k *kerberized) testCachedTicketWithLostKey(t *testing.T) {
	k.kdc.CacheTicket("Alice", servicePrincipal)
	k.kdc.Replace(servicePrincipal)
	if err := k.command(k.address("SASL_PLAINTEXT"), "topic", "list", "-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=GSSAPI"); err != nil {
		t.Error(err)
	}
}

// The command presents its ticket again when it reauthenticates.
func (k *kerberized) testRunningCommandWithLostKey(t *testing.T) {
	k.administer(t, "topic", "create", "running")
	bin, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(k.ctx, bin, "consume", "running", "--follow", "-b", k.address(renewingListener),
		"-X", "security.protocol=SASL_SSL", "-X", "ssl.ca.location="+k.trust.ca, "-X", "sasl.kerberos.keytab="+k.kdc.Keytab("Alice"))
	consumer := proctest.Start(t, "consume", cmd)
	deliver := func(record string) {
		k.administer(t, "produce", "running", record)
		wait.For(t, record, func() error {
			if !consumer.Running() {
				t.Fatal("the command has exited")
			}
			if log := consumer.Log(); !strings.Contains(log, record) {
				return fmt.Errorf("the command has printed %q", log)
			}
			return nil
		})
	}
	deliver("the first record")
	rejections := func() int { return sum(k.ctx, t, k.cluster, "chronik_logins_total", `result="refused"`) }
	before := rejections()
	k.kdc.Replace(servicePrincipal)
	wait.For(t, "a rejection", func() error {
		if rejections() == before {
			return errors.New("there is none")
		}
		return nil
	})
	deliver("the second record")
}

// repeating sends the same first token on every connection.
type repeating struct {
	sasl.Mechanism
	session sasl.Session
	token   []byte
}

func (r *repeating) Authenticate(ctx context.Context, host string) (_ sasl.Session, _ []byte, err error) {
	if r.token == nil {
		r.session, r.token, err = r.Mechanism.Authenticate(ctx, host)
	}
	return r.session, r.token, err
}

func (k *kerberized) testRejections(t *testing.T) {
	k.kdc.Add("HTTP/localhost", "dave/admin")
	unmapped := k.mechanism(t, "dave/admin", "kafka")
	for cause, m := range map[string]sasl.Mechanism{
		"the ticket is for the service":                     k.mechanism(t, "Alice", "HTTP"),
		"no rule in sasl.kerberos.principal.to.local.rules": unmapped,
	} {
		if err := k.connect(m); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%s: %v", cause, err)
		}
		k.awaitLog(t, cause)
	}

	replay := &repeating{Mechanism: k.mechanism(t, "Alice", "kafka")}
	if err := k.connect(replay); err != nil {
		t.Fatal(err)
	}
	if err := k.connect(replay); err == nil || errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a replay must close the connection, but the result is %v", err)
	}
	k.awaitLog(t, "is a replay")

	err := k.command(k.cluster.Bootstrap()[0], "config", "set", "sasl.kerberos.principal.to.local.rules=RULE:[2:alice]", "--broker", "1")
	if !strings.Contains(fmt.Sprint(err), "is read only at startup") {
		t.Errorf("dynamic rules: %v", err)
	}
}

// The key changes while a client produces and reauthenticates. Then 500 connections open concurrently, with tickets
// under the old and the new key.
func (k *kerberized) testRotation(t *testing.T) {
	k.administer(t, "topic", "create", "rotation")
	rejected := func() int { return sum(k.ctx, t, k.cluster, "chronik_logins_total", `result="refused"`) }
	rejectedBefore, old := rejected(), k.mechanism(t, "Alice", "kafka")
	producer, err := kgo.NewClient(kgo.SeedBrokers(k.address(renewingListener)), kgo.SASL(old), kgo.DialTLSConfig(k.trust.config))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	produce := func() {
		if err := producer.ProduceSync(k.ctx, &kgo.Record{Topic: "rotation"}).FirstErr(); err != nil {
			t.Error(err)
		}
	}
	produce()
	load, stop := context.WithCancel(k.ctx)
	var loading, connecting sync.WaitGroup
	defer loading.Wait()
	defer stop()
	loading.Go(func() {
		for load.Err() == nil {
			produce()
		}
	})

	k.kdc.Rotate(servicePrincipal)
	mechanisms := []sasl.Mechanism{old, k.mechanism(t, "Alice", "kafka")}
	if err := k.connect(mechanisms[1]); err != nil { // gets the ticket, so that the KDC is not flooded
		t.Fatal(err)
	}
	for i := range 500 {
		connecting.Go(func() {
			if err := k.connect(mechanisms[i%2]); err != nil {
				t.Errorf("connection %d: %v", i, err)
			}
		})
	}
	connecting.Wait()
	k.awaitLog(t, "reloaded keytab")
	if n := rejected() - rejectedBefore; n > 0 {
		t.Errorf("%d authentications were rejected", n)
	}
}
