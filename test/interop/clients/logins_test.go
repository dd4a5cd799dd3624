package clients

import (
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	kafkagosasl "github.com/segmentio/kafka-go/sasl"
	kafkagoplain "github.com/segmentio/kafka-go/sasl/plain"
	kafkagoscram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// login is how a client proves who it is, and what it knows of certificates.
type login struct {
	mechanism, user, password string            // no mechanism: it does not log in
	keys                      *keys             // nil: without TLS
	provider                  *identityProvider // for OAUTHBEARER
}

// secured is a client that can log in.
type secured interface{ as(login) }

func (f *franz) as(l login) {
	if l.keys != nil {
		f.secure = append(f.secure, kgo.DialTLSConfig(l.keys.config))
	}
	if l.mechanism == "" {
		return
	}
	f.secure = append(f.secure, kgo.SASL(map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: l.user, Pass: l.password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: l.user, Pass: l.password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: l.user, Pass: l.password}.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Oauth(l.provider.franz),
	}[l.mechanism]))
}

func (s *saramaClient) as(l login) {
	s.secure = func(c *sarama.Config) {
		if l.keys != nil {
			c.Net.TLS.Enable, c.Net.TLS.Config = true, l.keys.config
		}
		c.Net.SASL.Enable, c.Net.SASL.User, c.Net.SASL.Password = l.mechanism != "", l.user, l.password
		c.Net.SASL.Mechanism = sarama.SASLMechanism(l.mechanism)
		c.Net.SASL.TokenProvider = l.provider
		c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaScram{sha512: l.mechanism == "SCRAM-SHA-512"} }
	}
}

// saramaScram is what sarama has its users write.
type saramaScram struct {
	*xdg.ClientConversation
	sha512 bool
}

func (s *saramaScram) Begin(user, password, as string) error {
	h := xdg.HashGeneratorFcn(sha256.New)
	if s.sha512 {
		h = sha512.New
	}
	c, err := h.NewClient(user, password, as)
	if err == nil {
		s.ClientConversation = c.NewConversation()
	}
	return err
}

func (k *kafkaGo) as(l login) {
	m := kafkagosasl.Mechanism(kafkagoplain.Mechanism{Username: l.user, Password: l.password})
	if algorithm, ok := map[string]kafkagoscram.Algorithm{"SCRAM-SHA-256": kafkagoscram.SHA256, "SCRAM-SHA-512": kafkagoscram.SHA512}[l.mechanism]; ok {
		m, _ = kafkagoscram.Mechanism(algorithm, l.user, l.password)
	}
	switch l.mechanism {
	case "":
		m = nil
	case "OAUTHBEARER":
		m = bearer{l.provider}
	}
	k.transport.SASL, k.dialer = m, &kafka.Dialer{SASLMechanism: m, DualStack: true}
	if l.keys != nil {
		k.transport.TLS, k.dialer.TLS = l.keys.config, l.keys.config
	}
}

// librdkafkaLogin are librdkafka's settings.
func librdkafkaLogin(l login) map[string]string {
	c := map[string]string{"security.protocol": l.protocol()}
	if l.provider != nil {
		maps.Copy(c, l.provider.librdkafka())
	} else if l.mechanism != "" {
		c["sasl.mechanisms"], c["sasl.username"], c["sasl.password"] = l.mechanism, l.user, l.password
	}
	if l.keys != nil {
		c["ssl.ca.location"] = l.keys.ca
		if l.keys.own != "" {
			c["ssl.certificate.location"], c["ssl.key.location"] = l.keys.own, l.keys.own
		}
	}
	return c
}

func (k *kcat) as(l login) {
	for name, value := range librdkafkaLogin(l) {
		k.secure = append(k.secure, "-X", name+"="+value)
	}
}

// javaLogin are the settings of Java's clients.
func javaLogin(l login) []string {
	settings := []string{"security.protocol=" + l.protocol()}
	if l.keys != nil {
		settings = append(settings, "ssl.truststore.type=PEM", "ssl.truststore.location="+l.keys.ca)
		if l.keys.own != "" {
			settings = append(settings, "ssl.keystore.type=PEM", "ssl.keystore.location="+l.keys.own)
		}
	}
	if l.provider != nil {
		return append(settings, l.provider.java()...)
	}
	if l.mechanism == "" {
		return settings
	}
	module := "scram.ScramLoginModule"
	if l.mechanism == "PLAIN" {
		module = "plain.PlainLoginModule"
	}
	return append(settings, "sasl.mechanism="+l.mechanism,
		fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.%s required username=%q password=%q;", module, l.user, l.password))
}

// reader is a client that reads a topic of its own in a group.
type reader struct {
	name   string
	c      testClient
	seen   *seen
	member member
}

// goOn produces again, waits until all is read, and leaves the group.
func (r *reader) goOn(ctx context.Context) error {
	if err := r.c.produce(ctx, r.name, records(r.name+"-again", 20), produceOptions{codec: "none", acks: -1}); err != nil {
		return fmt.Errorf("%s: produce: %w", r.name, err)
	}
	for r.seen.distinct() < 40 {
		if ctx.Err() != nil {
			return fmt.Errorf("%s was given %d of 40 records", r.name, r.seen.distinct())
		}
		time.Sleep(5 * time.Millisecond)
	}
	return r.member.leave()
}

// TestLogins: each client logs in with each mechanism, or uses TLS with and without a certificate of its own, produces, and reads in a group while
// every node is killed once.
func TestLogins(t *testing.T) {
	// Not parallel: its subtests share a deadline, and would wait for their turn behind all other parallel tests.
	ca := certstest.New(t, "ca")
	provider := startIdentityProvider(t)
	known, shown := newKeys(t, ca, ""), newKeys(t, ca, "alice")
	cl := proctest.Run(t, proctest.Config{
		Nodes: 3, Listeners: []string{"SASL_PLAINTEXT", "SASL_SSL", "SSL", "MUTUAL"},
		Args: append(
			append(serverKeys(t, ca), provider.server()...), "-o", "listener.name.ssl.ssl.client.auth=requested",
			"-o", "listener.security.protocol.map=MUTUAL:SSL", "-o", "listener.name.mutual.ssl.client.auth=required",
			"-o", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER", "-o", "group.initial.rebalance.delay.ms=0",
		),
	})
	ctx := patient(t)
	k, err := kgo.NewClient(kgo.SeedBrokers(cl.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	const user, password = "alice", "a, b = c"
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		altered, err := kadm.NewClient(k).AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: m, Iterations: 4096, Password: password}})
		if err := errors.Join(err, altered.Error()); err != nil {
			t.Fatal(err)
		}
	}
	createTopic(ctx, t, cl.Bootstrap(), "first", nil) // when every node has heard of it, each knows the users too
	open := func(f family, l login) testClient {      // closed when the whole test ends
		bootstrap := cl.BootstrapOf(l.protocol())
		if l.keys == shown {
			bootstrap = cl.BootstrapOf("MUTUAL") // a client that keeps its certificate to itself does not get in there
		}
		if profile, ok := javaProfiles[f.name]; ok {
			return startJava(t, profile, bootstrap, javaLogin(l)...)
		}
		c := f.new(t, bootstrap)
		c.(secured).as(l)
		return c
	}
	var mu sync.Mutex
	var readers []*reader
	t.Run("log in", func(t *testing.T) {
		for _, f := range families() {
			for way, l := range map[string]login{
				"PLAIN": {"PLAIN", user, password, known, nil}, "SCRAM-SHA-256": {"SCRAM-SHA-256", user, password, nil, nil}, "SCRAM-SHA-512": {"SCRAM-SHA-512", user, password, known, nil},
				"OAUTHBEARER": {mechanism: "OAUTHBEARER", keys: known, provider: provider}, "TLS": {keys: known}, "certificate": {keys: shown},
			} {
				if f.name == "java-4.3.1" && way != "certificate" {
					continue // each is a process that needs a processor for seconds
				}
				if f.name == "kcat" && way == "OAUTHBEARER" {
					continue // the library that it comes with is built without what asks for tokens
				}
				t.Run(f.name+"-"+way, func(t *testing.T) {
					t.Parallel()
					r := &reader{name: f.name + "-" + way, c: open(f, l), seen: &seen{}}
					if err := r.c.createTopic(ctx, r.name, 3); err != nil {
						t.Fatal(err)
					}
					awaitLeaders(ctx, t, cl.Bootstrap(), r.name)
					if err := r.c.produce(ctx, r.name, records(r.name, 20), produceOptions{codec: "none", acks: -1}); err != nil {
						t.Fatal(err)
					}
					var err error
					if r.member, err = r.c.join(ctx, "g-"+r.name, r.name, r.seen.add); err != nil {
						t.Fatal(err)
					}
					r.seen.wait(ctx, t, 20)
					mu.Lock()
					defer mu.Unlock()
					readers = append(readers, r)
				})
			}
		}
	})
	for _, n := range cl.Nodes {
		n.Kill9()
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if err := n.WaitReady(ctx); err != nil {
			t.Fatal(err)
		}
	}
	ended := make(chan error)
	for _, r := range readers {
		go func() { ended <- r.goOn(ctx) }()
	}
	for range readers {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}

	f := &franz{bootstrap: cl.BootstrapOf("SASL_PLAINTEXT")}
	f.as(login{"SCRAM-SHA-256", user, "wrong", nil, nil})
	if err := f.createTopic(ctx, "nobody", 1); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a wrong password: %v", err)
	}
	f = &franz{bootstrap: cl.BootstrapOf("SASL_PLAINTEXT"), secure: []kgo.Opt{kgo.SASL(oauth.Auth{Token: provider.token("others")}.AsMechanism())}}
	if err := f.createTopic(ctx, "nobody", 1); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a token for others: %v", err)
	}
	f = &franz{bootstrap: cl.BootstrapOf("SSL")}
	stranger := newKeys(t, certstest.New(t, "ca"), "alice") // with the same name: a client shows no certificate of an authority that was not asked for
	stranger.config.RootCAs = known.config.RootCAs
	f.as(login{keys: stranger})
	short, cancel := context.WithTimeout(ctx, 2*time.Second) // franz-go tries again until then
	defer cancel()
	if err := f.createTopic(short, "nobody", 1); err == nil {
		t.Error("a certificate of a stranger is accepted")
	}
	conn, err := tls.Dial("tcp", cl.BootstrapOf("MUTUAL")[0], known.config)
	if err == nil { // a client of TLS 1.3 learns of a refusal when it reads
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(proctest.Patience))
		_, err = conn.Read(make([]byte, 1))
	}
	if !strings.Contains(fmt.Sprint(err), "certificate required") {
		t.Errorf("no certificate where one is required: %v", err)
	}
}
