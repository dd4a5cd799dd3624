package records

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/schema"
)

func TestAnInterruptedWaitForASchemaKeepsTheRecord(t *testing.T) {
	t.Parallel()
	t.Run("consumer group", func(t *testing.T) { interruptWaitForSchema(t, "--share=false") })
	t.Run("share group", func(t *testing.T) { interruptWaitForSchema(t, "--share") })
}

func interruptWaitForSchema(t *testing.T, flag string) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.SetGroupConfigs("g", map[string]string{"share.auto.offset.reset": "earliest"})
	interrupted, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var available atomic.Bool
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		body := `{"schema":"\"int\""}`
		if !available.Load() {
			interrupt()
			w.WriteHeader(http.StatusServiceUnavailable)
			body = `{"error_code":50003,"message":"no leader"}`
		}
		_, _ = w.Write([]byte(body))
	}))
	defer registry.Close()

	var out, log bytes.Buffer
	env := command.Env{In: strings.NewReader("plain\n\x00\x00\x00\x00\x01\x54\n"), Out: &out, Err: &log}
	if code := produce(t.Context(), env, "orders", "-b", cluster.ListenAddrs()[0]); code != 0 {
		t.Fatalf("exit code %d: %s", code, &log)
	}
	consume := func(ctx context.Context, want string, wantCode int) {
		t.Helper()
		out.Reset()
		_, code := env.Execute(ctx, ConsumeCommand(&command.Globals{Env: &env}), []string{
			"orders", "--group", "g", flag, "--schema-registry", registry.URL, "--timeout", "1h", "-b", cluster.ListenAddrs()[0],
		})
		if code != wantCode || out.String() != want {
			t.Fatalf("got %q with exit code %d, want %q with %d: %s", &out, code, want, wantCode, &log)
		}
	}
	consume(interrupted, "plain\n", 1)
	available.Store(true)
	consume(t.Context(), "42\n", 0)
}

func TestAGroupDoesNotSkipRecordsThatItCannotFilter(t *testing.T) {
	t.Parallel()
	t.Run("error status", func(t *testing.T) { filterDuringOutage(t, http.StatusBadGateway, "") })
	t.Run("web page", func(t *testing.T) { filterDuringOutage(t, http.StatusOK, "<html>Maintenance</html>") })
	t.Run("other JSON", func(t *testing.T) { filterDuringOutage(t, http.StatusOK, `{"status":"down"}`) })
}

func filterDuringOutage(t *testing.T, status int, page string) {
	t.Parallel()
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	defer cluster.Close()
	var available atomic.Bool
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		body := `{"schema":"\"int\""}`
		if !available.Load() {
			w.WriteHeader(status)
			body = page
		}
		_, _ = w.Write([]byte(body))
	}))
	defer registry.Close()

	var out, log bytes.Buffer
	env := command.Env{In: strings.NewReader("plain 42\n\x00\x00\x00\x00\x01\x54\n"), Out: &out, Err: &log}
	if code := produce(t.Context(), env, "orders", "-b", cluster.ListenAddrs()[0]); code != 0 {
		t.Fatalf("exit code %d: %s", code, &log)
	}
	for wantCode, want := range slices.Backward([]string{"42\n", "plain 42\n"}) {
		out.Reset()
		_, code := env.Execute(t.Context(), ConsumeCommand(&command.Globals{Env: &env}), []string{
			"orders", "--group", "g", "--contains", "42", "--schema-registry", registry.URL, "-b", cluster.ListenAddrs()[0],
		})
		if code != wantCode || out.String() != want {
			t.Fatalf("got %q with exit code %d, want %q with %d: %s", &out, code, want, wantCode, &log)
		}
		available.Store(true)
	}
}

func TestAReplayDoesNotSkipRecordsThatItCannotFilter(t *testing.T) {
	t.Parallel()
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "copies"))
	defer cluster.Close()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer registry.Close()

	var out, log bytes.Buffer
	env := command.Env{In: strings.NewReader("\x00\x00\x00\x00\x01\x54\n"), Out: &out, Err: &log}
	if code := produce(t.Context(), env, "orders", "-b", cluster.ListenAddrs()[0]); code != 0 {
		t.Fatalf("exit code %d: %s", code, &log)
	}
	_, code := env.Execute(t.Context(), ReplayCommand(&command.Globals{Env: &env}), []string{
		"orders", "--to", "copies", "--yes", "--contains", "42", "--schema-registry", registry.URL, "-b", cluster.ListenAddrs()[0],
	})
	if code != 1 || !strings.Contains(log.String(), "cannot filter orders-0@0") {
		t.Errorf("exit code %d: %s", code, &log)
	}
}

func TestTypeNamesNeedASchema(t *testing.T) {
	t.Parallel()
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	defer cluster.Close()
	registry := httptest.NewServer(http.NotFoundHandler())
	defer registry.Close()
	file := filepath.Join(t.TempDir(), "order.avsc")
	if err := os.WriteFile(file, []byte(`"int"`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		flags    []string
		rejected bool
	}{
		{nil, true},
		{[]string{"--schema-registry", registry.URL}, false},
		{[]string{"--schema-registry", registry.URL, "--key-as", "int"}, false},
		{[]string{"--schema-registry", registry.URL, "--key-as", "int", "--value-as", "hex"}, true},
		{[]string{"--key-schema", file}, false},
		{[]string{"--value-schema", file, "--value-as", "auto"}, false},
		{[]string{"--value-schema", file, "--value-as", "hex"}, true},
	} {
		var log bytes.Buffer
		env := command.Env{Out: &log, Err: &log}
		args := append([]string{"orders", "--type-names", "-b", cluster.ListenAddrs()[0]}, c.flags...)
		_, code := env.Execute(t.Context(), ConsumeCommand(&command.Globals{Env: &env}), args)
		if (code != 0) != c.rejected || strings.Contains(log.String(), "--type-names needs") != c.rejected {
			t.Errorf("%q: exit code %d: %s", c.flags, code, &log)
		}
	}
}

func TestAPipeKeepsTheSchemaOfAKeyInItsHeader(t *testing.T) {
	t.Parallel()
	guid := schema.GUID{1, 2, 3}
	for kind, c := range map[string]struct{ text, key string }{"AVRO": {`"string"`, "\x02a"}, "JSON": {`{}`, `"a"`}} {
		cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "copy", "prefixed", "plain"))
		defer cluster.Close()
		registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintf(w, `{"version":1,"id":7,"guid":"%s","schemaType":%q,"schema":%q}`, guid, kind, c.text)
		}))
		defer registry.Close()
		run := func(newCommand func(*command.Globals) *cobra.Command, in string, args ...string) string {
			t.Helper()
			var out, log bytes.Buffer
			env := command.Env{In: strings.NewReader(in), Out: &out, Err: &log}
			if _, code := env.Execute(t.Context(), newCommand(&command.Globals{Env: &env}), append(args, "-b", cluster.ListenAddrs()[0])); code != 0 {
				t.Fatalf("%q: exit code %d: %s", args, code, &log)
			}
			return out.String()
		}
		keys := func(topic string) string { return run(ConsumeCommand, "", topic, "-f", `%k %h\n`) }
		prefixed := string(schema.AppendPrefix(nil, 7)) + c.key
		var input bytes.Buffer
		for _, r := range []*kgo.Record{
			{Key: []byte(c.key), Headers: []kgo.RecordHeader{{Key: schema.KeyHeader, Value: schema.AppendGUID(nil, guid)}}},
			{Key: []byte(prefixed)},
		} {
			_ = json.NewEncoder(&input).Encode(messages.JSON(r))
		}
		run(ProduceCommand, input.String(), "orders", "--json")
		decoded := run(ConsumeCommand, "", "orders", "--format", "json", "--schema-registry", registry.URL)

		run(ProduceCommand, decoded, "copy", "--json", "--key-subject", "k", "--schema-registry", registry.URL)
		if got, want := keys("copy"), keys("orders"); got != want {
			t.Errorf("%s: the copy has %q, want %q", kind, got, want)
		}
		run(ProduceCommand, decoded, "prefixed", "--json", "--key-subject", "k", "--key-schema-header=false", "--schema-registry", registry.URL)
		if got, want := keys("prefixed"), strings.Repeat(prefixed+" \n", 2); got != want {
			t.Errorf("%s: without headers, the copy has %q, want %q", kind, got, want)
		}
		run(ProduceCommand, decoded, "plain", "--json")
		if got := keys("plain"); kind == "AVRO" && got != strings.Repeat("\"a\" \n", 2) {
			t.Errorf("without a subject, the copy has %q", got)
		}
	}
}
