package clients

import (
	"context"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// sum adds up the series of a metric at all nodes that have a label.
func sum(ctx context.Context, t *testing.T, cl *proctest.Cluster, name, label string) (n int) {
	t.Helper()
	for _, node := range cl.Nodes {
		page, err := node.Metrics(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(?m)^`+name+`(\{.*\})? (\d+)$`).FindAllStringSubmatch(page, -1) {
			if strings.Contains(m[1], label) {
				v, _ := strconv.Atoi(m[2])
				n += v
			}
		}
	}
	return n
}

// TestReauthentication: logins end every two seconds, and clients that log in again on the same connection have no error and lose none. They work for
// a minute, and in any case until each has logged in ten times after it has begun to work.
func TestReauthentication(t *testing.T) {
	t.Parallel()
	ctx := patient(t)
	ca := certstest.New(t, "ca")
	cl := proctest.Run(t, proctest.Config{Nodes: 3, Listeners: []string{"SASL_SSL"}, Args: append(
		serverKeys(t, ca), "-o", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "-o", "connections.max.reauth.ms=2000")})
	k, err := kgo.NewClient(kgo.SeedBrokers(cl.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	const user, password = "alice", "secret"
	admin := kadm.NewClient(k)
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		altered, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: m, Iterations: 4096, Password: password}})
		if err := errors.Join(err, altered.Error()); err != nil {
			t.Fatal(err)
		}
	}
	all := map[string]*application{} // by mechanisms, by which their logins are counted
	for _, f := range families() {
		mechanism := map[string]string{"franz-go": "SCRAM-SHA-256", "librdkafka": "SCRAM-SHA-512", "java-4.4.0": "PLAIN"}[f.name]
		if mechanism == "" {
			continue
		}
		l := login{mechanism: mechanism, user: user, password: password, keys: newKeys(t, ca, "")}
		a := &application{name: f.name, open: func(bool) testClient {
			if strings.HasPrefix(f.name, "java") {
				return startJava(t, kafka.Server, cl.BootstrapOf("SASL_SSL"), javaLogin(l)...)
			}
			c := f.new(t, cl.BootstrapOf("SASL_SSL"))
			c.(secured).as(l)
			return c
		}}
		if _, err := admin.CreateTopic(ctx, 3, 3, nil, a.topic(1)); err != nil {
			t.Fatal(err)
		}
		awaitLeaders(ctx, t, cl.Bootstrap(), a.topic(1))
		if err := a.start(ctx, 1); err != nil {
			t.Fatal(err)
		}
		all[mechanism] = a
	}
	logins := func(mechanism string) int {
		return sum(ctx, t, cl, "chronik_logins_total", `mechanism="`+mechanism+`",result="accepted"`)
	}
	first := map[string]int{}
	for mechanism, a := range all {
		a.more(ctx, t, 1)
		first[mechanism] = logins(mechanism)
	}
	time.Sleep(time.Minute)
	for mechanism, a := range all {
		for logins(mechanism) < first[mechanism]+10 {
			if time.Sleep(50 * time.Millisecond); ctx.Err() != nil {
				t.Fatalf("%s does not log in again", a.name)
			}
		}
		a.more(ctx, t, 1)
		if err := a.end(ctx, 1); err != nil {
			t.Error(err)
		}
	}
	// librdkafka logs in again a tenth of the time before the end: on a busy machine it is late now and then. Without renewals
	// each login would end so.
	accepted := sum(ctx, t, cl, "chronik_logins_total", `result="accepted"`)
	if n := sum(ctx, t, cl, "chronik_expired_logins_closed_total", ""); n > accepted/5 {
		t.Errorf("%d connections were closed at the end of a login, of %d logins", n, accepted)
	}
}
