package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// steps are the examples of a section of a page in docs: what nodes or programs are set to, and what is typed.
func steps(t *testing.T, name, section string) (settings []string, commands []string) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	_, text, found := strings.Cut(string(page), "\n## "+section+"\n")
	if !found {
		t.Fatalf("docs/%s has no section %q", name, section)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	for _, m := range regexp.MustCompile("(?s)```(yaml|properties|sh)\n(.*?)```").FindAllStringSubmatch(text, -1) {
		if m[1] == "sh" {
			commands = append(commands, strings.Split(strings.TrimSpace(m[2]), "\n")...)
		} else {
			settings = append(settings, m[2])
		}
	}
	return settings, commands
}

// application has a producer and a member of a group, which work all the time. They are restarted once, to log in from then on: then they use another topic.
type application struct {
	name  string
	open  func(secure bool) testClient
	acked [2]atomic.Int64
	seen  [2]seen
	stop  func() error
	reads member
}

func (a *application) topic(i int) string {
	return "orders-" + a.name + []string{"-open", "-secured"}[i]
}

func (a *application) start(ctx context.Context, i int) (err error) {
	c := a.open(i == 1)
	if a.stop, err = c.(streamer).stream(ctx, a.topic(i), steady, &a.acked[i]); err == nil {
		a.reads, err = c.join(ctx, "shop-"+a.name, a.topic(i), a.seen[i].add)
	}
	return err
}

// end stops the producer, which tells of an error that it has met, and the member when it has read everything.
func (a *application) end(ctx context.Context, i int) error {
	err := a.stop()
	for err == nil && a.seen[i].distinct() < int(a.acked[i].Load()) {
		if time.Sleep(5 * time.Millisecond); ctx.Err() != nil {
			err = fmt.Errorf("%d of %d records are read", a.seen[i].distinct(), a.acked[i].Load())
		}
	}
	err = errors.Join(err, a.reads.leave())
	if m, ok := a.reads.(troubled); ok {
		err = errors.Join(err, m.trouble())
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", a.topic(i), err)
	}
	return err
}

// more waits until more is acknowledged and read.
func (a *application) more(ctx context.Context, t *testing.T, i int) {
	t.Helper()
	for want := a.acked[i].Load() + 50; min(a.acked[i].Load(), int64(a.seen[i].distinct())) < want; time.Sleep(5 * time.Millisecond) {
		if ctx.Err() != nil {
			stopped := make(chan error, 1)
			go func() { stopped <- a.stop() }()
			err := errors.New("it does not stop")
			select {
			case err = <-stopped:
			case <-time.After(10 * time.Second):
			}
			t.Fatalf("%s: %d records are acknowledged and %d are read, and no more; the producer's error: %v",
				a.topic(i), a.acked[i].Load(), a.seen[i].distinct(), err)
		}
	}
}

// TestAnOpenClusterIsSecured takes the steps of docs/operations/security.md with three open nodes, while idempotent producers and groups work. None of them has an error.
func TestAnOpenClusterIsSecured(t *testing.T) {
	t.Parallel()
	ctx := patient(t)
	cl := proctest.Run(t, proctest.Config{Nodes: 3})
	ca := certstest.New(t, "ca")
	ports, err := proctest.FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	settings, commands := steps(t, "operations/security.md", "Secure a running cluster")
	restart := func(i int, settings string) {
		t.Helper()
		n := cl.Nodes[i]
		file := filepath.Join(t.TempDir(), "chronik.yaml")
		for from, to := range map[string]string{"//:9092": "//" + n.Addr(), "//:9093": fmt.Sprint("//127.0.0.1:", ports[i])} {
			settings = strings.ReplaceAll(settings, from, to)
		}
		if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}
		n.With(append(serverKeys(t, ca), "--config", file)...)
		if err := errors.Join(n.Stop(), n.Start(), n.WaitReady(ctx)); err != nil {
			t.Fatal(err)
		}
	}
	var addrs []string
	for _, p := range ports {
		addrs = append(addrs, "127.0.0.1:"+strconv.Itoa(p))
	}
	shop := login{mechanism: "SCRAM-SHA-256", user: "shop", password: "secret", keys: newKeys(t, ca, "")}
	var all []*application
	for _, f := range families() {
		if f.name != "franz-go" && f.name != "librdkafka" && f.name != "java-4.4.0" {
			continue
		}
		a := &application{name: f.name}
		a.open = func(secure bool) testClient {
			switch {
			case !secure:
				return f.new(t, cl.Bootstrap())
			case strings.HasPrefix(f.name, "java"):
				return startJava(t, kafka.Server, addrs, javaLogin(shop)...)
			}
			c := f.new(t, addrs)
			c.(secured).as(shop)
			return c
		}
		all = append(all, a)
	}
	each := func(do func(a *application)) {
		for _, a := range all {
			do(a)
		}
	}
	k, err := kgo.NewClient(kgo.SeedBrokers(cl.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	each(func(a *application) {
		if _, err := kadm.NewClient(k).CreateTopics(ctx, 3, 3, nil, a.topic(0), a.topic(1)); err != nil {
			t.Fatal(err)
		}
		awaitLeaders(ctx, t, cl.Bootstrap(), a.topic(0))
		if err := a.start(ctx, 0); err != nil {
			t.Fatal(err)
		}
	})
	for i := range cl.Nodes {
		each(func(a *application) { a.more(ctx, t, 0) })
		restart(i, settings[0])
	}
	bin, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	path := t.TempDir()
	if err := os.Symlink(bin, filepath.Join(path, "chronik-server")); err != nil {
		t.Fatal(err)
	}
	for _, line := range commands {
		c := exec.CommandContext(ctx, "sh", "-c", line)
		c.Env = append(os.Environ(), "PATH="+path+":"+os.Getenv("PATH"), "CHRONIK_BOOTSTRAP_SERVER="+cl.Bootstrap()[0])
		c.Stdin = strings.NewReader("secret\n")
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	each(func(a *application) {
		a.more(ctx, t, 0)
		if err := errors.Join(a.end(ctx, 0), a.start(ctx, 1)); err != nil {
			t.Fatal(err)
		}
	})
	for i := range cl.Nodes {
		each(func(a *application) { a.more(ctx, t, 1) })
		restart(i, settings[1])
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.DialTLSConfig(shop.keys.config), kgo.SASL(scram.Auth{User: shop.user, Pass: shop.password}.AsSha256Mechanism()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	each(func(a *application) {
		a.more(ctx, t, 1)
		if err := a.end(ctx, 1); err != nil {
			t.Fatal(err)
		}
		for i := range 2 {
			whole := orderly{last: map[string]int64{}}
			for reader.AddConsumeTopics(a.topic(i)); whole.total < a.acked[i].Load(); {
				fetched := reader.PollFetches(ctx)
				if err := fetched.Err(); err != nil {
					t.Fatalf("%s: %d of %d records are there: %v", a.topic(i), whole.total, a.acked[i].Load(), err)
				}
				fetched.EachRecord(func(r *kgo.Record) { whole.add(t, string(r.Key), string(r.Value)) })
			}
			t.Logf("%s: %d records", a.topic(i), whole.total)
		}
	})

	plain, err := kgo.NewClient(kgo.SeedBrokers(append(cl.Bootstrap(), addrs...)...))
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	if err := plain.Ping(ctx); err == nil {
		t.Error("a client without TLS is served")
	}
	stranger := cl.Nodes[2]
	stranger.With("--kafka-port", strconv.Itoa(stranger.KafkaPort), "--advertised-addr", stranger.Host, "--bind-addr", stranger.Host)
	if err := errors.Join(stranger.Stop(), stranger.Start()); err != nil {
		t.Fatal(err)
	}
	for !strings.Contains(cl.Nodes[0].LogTail(1000), "rejected caller on the Raft port") {
		if time.Sleep(50 * time.Millisecond); ctx.Err() != nil {
			t.Fatal("a node without a certificate is not refused")
		}
	}
	if err := stranger.WaitReady(short(t, time.Second)); err == nil {
		t.Error("a node without a certificate is ready")
	}
}

func short(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}
