package records

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// produce runs the command with the given arguments.
func produce(ctx context.Context, env command.Env, args ...string) int {
	_, code := env.Execute(ctx, ProduceCommand(&command.Globals{Env: &env}), args)
	return code
}

// What the broker says about a write is told, also where it is an error that a client tries again, and at last
// gives up at: a disk that fails would else look like a cluster that does not answer.
func TestProduceTellsTheBrokersError(t *testing.T) {
	for _, want := range []*kerr.Error{kerr.KafkaStorageError, kerr.NotEnoughReplicas, kerr.InvalidRecord} {
		t.Run(want.Message, func(t *testing.T) {
			t.Parallel()
			cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
			if err != nil {
				t.Fatal(err)
			}
			defer cluster.Close()
			cluster.ControlKey(0, func(req kmsg.Request) (kmsg.Response, error, bool) {
				cluster.KeepControl()
				resp := req.ResponseKind().(*kmsg.ProduceResponse)
				for _, rt := range req.(*kmsg.ProduceRequest).Topics {
					st := kmsg.NewProduceResponseTopic()
					st.Topic, st.TopicID = rt.Topic, rt.TopicID
					for _, rp := range rt.Partitions {
						sp := kmsg.NewProduceResponseTopicPartition()
						sp.Partition, sp.ErrorCode = rp.Partition, want.Code
						st.Partitions = append(st.Partitions, sp)
					}
					resp.Topics = append(resp.Topics, st)
				}
				return resp, nil, true
			})
			var out, log bytes.Buffer
			env := command.Env{In: strings.NewReader(""), Out: &out, Err: &log}
			code := produce(t.Context(), env, "orders", "x", "--timeout", "15s", "-b", cluster.ListenAddrs()[0])
			if code != command.ExitFailed || !strings.Contains(log.String(), want.Message) {
				t.Errorf("exit code %d: %s%s", code, &out, &log)
			}
			if want == kerr.KafkaStorageError && !strings.Contains(log.String(), "check 'chronik-server cluster status' and 'chronik-server cluster disk'") {
				t.Errorf("it does not say what to do: %s", &log)
			}
		})
	}
}

// A producer ends when nobody acknowledges any more: by itself, and sooner when it is told to.
func TestProduceEndsWithoutABroker(t *testing.T) {
	for _, how := range []string{"the input has ended", "interrupted"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
			if err != nil {
				t.Fatal(err)
			}
			written := make(chan struct{})
			cluster.ControlKey(0, func(kmsg.Request) (kmsg.Response, error, bool) {
				close(written)
				return nil, nil, true // it never answers
			})
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			in, lines := io.Pipe()
			var out, log bytes.Buffer
			env := command.Env{In: in, Out: &out, Err: &log}
			timeout := "5s"
			if how == "interrupted" {
				timeout = "1h"
			}
			code := make(chan int, 1)
			go func() {
				code <- produce(ctx, env, "orders", "--timeout", timeout, "-b", cluster.ListenAddrs()[0])
				in.Close() // who still writes lines is told
			}()
			fmt.Fprintln(lines, "one")
			select {
			case <-written:
			case got := <-code:
				t.Fatalf("exit code %d before a record was written: %s%s", got, &out, &log)
			}
			cluster.Close()
			fmt.Fprintln(lines, "two")
			if how == "interrupted" {
				interrupt()
			} else {
				lines.Close()
			}
			if got := <-code; got != command.ExitFailed || !strings.Contains(log.String(), "after the acknowledged ones may or may not have been written") {
				t.Errorf("exit code %d: %s%s", got, &out, &log)
			}
			lines.Close() // the reader of an input ends with it
		})
	}
}

// Records go where a layout says, unless -p is given.
func TestProduceToThePartitionOfTheInput(t *testing.T) {
	for _, tt := range []struct {
		args []string
		want string
	}{
		{nil, "wrote 2 records to orders\n  partition 1: offset 0\n  partition 3: offset 0\n"},
		{[]string{"-p", "2"}, "wrote 2 records to orders\n  partition 2: offsets 0 to 1\n"},
	} {
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, "orders"))
		if err != nil {
			t.Fatal(err)
		}
		defer cluster.Close()
		var out, log bytes.Buffer
		env := command.Env{In: strings.NewReader("3 k a\n1 k b\n"), Out: &out, Err: &log}
		code := produce(t.Context(), env, append([]string{"orders", "-f", `%p %k %s\n`, "-b", cluster.ListenAddrs()[0]}, tt.args...)...)
		if code != 0 || out.String() != tt.want {
			t.Errorf("%v: exit code %d: %s%s", tt.args, code, &out, &log)
		}
	}
}

// counted counts what is read.
type counted struct {
	io.Reader
	n atomic.Int64
}

func (c *counted) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n.Add(int64(n))
	return n, err
}

// An input is not read into memory while the cluster acknowledges nothing.
func TestProduceReadsNoFurtherThanItCanWrite(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(0, func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return nil, nil, true // it never answers
	})
	const line = 900_000
	lines := make([]io.Reader, 200)
	for i := range lines {
		lines[i] = strings.NewReader(strings.Repeat("x", line-1) + "\n")
	}
	in := &counted{Reader: io.MultiReader(lines...)}
	var out, log bytes.Buffer
	code := produce(t.Context(), command.Env{In: in, Out: &out, Err: &log}, "orders", "--timeout", "2s", "-b", cluster.ListenAddrs()[0])
	if most := int64(requestBytes + readAhead + 4*line); code != command.ExitFailed || in.n.Load() > most {
		t.Errorf("exit code %d, %d bytes were read, want %d at most: %s%s", code, in.n.Load(), most, &out, &log)
	}
}

func TestProduceWaitsForItsCoordinator(t *testing.T) {
	t.Parallel()
	const failures = 50 // the client library's default is 20 retries
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	var attempts atomic.Int32
	cluster.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if attempts.Add(1) > failures {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ErrorCode = kerr.CoordinatorNotAvailable.Code
		return resp, nil, true
	})
	var out, log bytes.Buffer
	env := command.Env{In: strings.NewReader(""), Out: &out, Err: &log}
	code := produce(t.Context(), env, "orders", "x", "--transactional-id", "till", "--timeout", "5m", "-b", cluster.ListenAddrs()[0])
	if code != 0 {
		t.Errorf("exit code %d after %d attempts: %s%s", code, attempts.Load(), &out, &log)
	}
}

func TestProduceWaitsForARegistryWithoutALeader(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	var requests atomic.Int32
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		body := `{"subject":"orders-value","version":1,"id":1,"schema":"\"int\""}`
		if requests.Add(1) <= 2 {
			w.WriteHeader(http.StatusServiceUnavailable)
			body = `{"error_code":50003,"message":"no leader"}`
		}
		_, _ = io.WriteString(w, body)
	}))
	defer registry.Close()

	var out, log bytes.Buffer
	env := command.Env{In: strings.NewReader("42\n"), Out: &out, Err: &log}
	code := produce(t.Context(), env, "orders", "--schema-registry", registry.URL, "--value-subject", "orders-value", "-b", cluster.ListenAddrs()[0])
	if code != 0 {
		t.Errorf("exit code %d: %s", code, &log)
	}
}
