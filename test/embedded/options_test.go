package embedded

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/chroniktest"
)

func TestSecuredListener(t *testing.T) {
	cluster := chroniktest.Start(t, chroniktest.WithNodes(3), chroniktest.WithTopic("orders", 5),
		chroniktest.WithProperty("listener.security.protocol.map", "CLIENT:SASL_PLAINTEXT"),
		chroniktest.WithProperty("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
		chroniktest.WithProperty("initial.users", "SCRAM-SHA-256=[name=app,password=secret]"))
	admin := kadm.NewClient(connect(t, cluster, kgo.SASL(scram.Auth{User: "app", Pass: "secret"}.AsSha256Mechanism())))
	topics, err := admin.ListTopics(patient(t))
	must(t, err)
	if partitions := topics["orders"].Partitions; len(partitions) != 5 || len(partitions[0].ISR) != 3 {
		t.Errorf("got %+v, want 5 partitions with 3 replicas in sync", partitions)
	}
}

// recorder is a test whose failure does not fail the real one.
type recorder struct {
	testing.TB
	output   strings.Builder
	failed   bool
	cleanups []func()
}

func (r *recorder) Failed() bool                      { return r.failed }
func (r *recorder) Cleanup(f func())                  { r.cleanups = append(r.cleanups, f) }
func (r *recorder) Logf(format string, args ...any)   { fmt.Fprintf(&r.output, format, args...) }
func (r *recorder) Errorf(format string, args ...any) { r.Logf(format, args...); r.failed = true }
func (r *recorder) Fatalf(format string, args ...any) { r.Errorf(format, args...); runtime.Goexit() }

// outputOf runs a test with its cleanups, and returns what it prints.
func outputOf(t *testing.T, test func(testing.TB)) string {
	r := &recorder{TB: t}
	var done sync.WaitGroup
	done.Go(func() { test(r) })
	done.Wait()
	for _, cleanup := range slices.Backward(r.cleanups) {
		cleanup()
	}
	return r.output.String()
}

func TestLogAppearsOnlyAfterAFailure(t *testing.T) {
	if got := outputOf(t, func(t testing.TB) { chroniktest.Start(t) }); got != "" {
		t.Errorf("a passing test printed:\n%s", got)
	}
	got := outputOf(t, func(t testing.TB) { chroniktest.Start(t).Stop(0) })
	if !strings.Contains(got, "node 0 does not exist") || !strings.Contains(got, "msg=ready on_node=1") {
		t.Errorf("a failing test printed:\n%s", got)
	}
}

func TestInvalidOptions(t *testing.T) {
	for want, option := range map[string]chroniktest.Option{
		"at least one node":           chroniktest.WithNodes(0),
		"did you mean num.partitions": chroniktest.WithProperty("num.partition", "1"),
		"manages data.dir":            chroniktest.WithProperty("data.dir", t.TempDir()),
		"node 1 failed":               chroniktest.WithProperty("initial.users.file", t.TempDir()+"/missing"),
		"number of partitions":        chroniktest.WithTopic("orders", 0),
		`create topic "a b"`:          chroniktest.WithTopic("a b", 1),
	} {
		if got := outputOf(t, func(t testing.TB) { chroniktest.Start(t, option) }); !strings.Contains(got, want) {
			t.Errorf("%q is missing from:\n%s", want, got)
		}
	}
}
