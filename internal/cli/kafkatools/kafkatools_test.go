package kafkatools

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// run runs a command line, and returns its exit code and standard output. Its input follows " <<< ".
func run(t *testing.T, stderr io.Writer, line string, environ ...string) (int, string) {
	var stdout strings.Builder
	line, input, _ := strings.Cut(line, " <<< ")
	env := &command.Env{In: strings.NewReader(input), Out: &stdout, Err: stderr, Environ: environ}
	args := strings.Fields(line)
	cmd := Command(&command.Globals{Env: env}, args[0])
	_, code := env.Execute(t.Context(), cmd, Normalize(cmd, args[1:]))
	return code, stdout.String()
}

func TestTools(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID("c1"), kfake.DefaultNumPartitions(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	for _, step := range []struct{ line, stdout, failure string }{
		{line: "kafka-topics --list", stdout: `\n`},
		{line: "kafka-topics --describe"},
		{line: "/opt/kafka/bin/kafka-topics.sh --create --topic a --partitions 2 --replication-factor 1 --config retention.ms=5", stdout: `Created topic a\.\n`},
		{line: "kafka-topics --create --topic a", failure: "TOPIC_ALREADY_EXISTS"},
		{line: "kafka-topics --create --topic a --if-not-exists"},
		{line: "kafka-topics --create --topic=ab", stdout: `Created topic ab\.\n`},
		{line: "kafka-topics --create --topic b", stdout: `Created topic b\.\n`},
		{line: "kafka-topics --list", stdout: `a\nab\nb\n`},
		{line: "kafka-topics --list --topic a.*", stdout: `a\nab\n`},
		{
			line: "kafka-topics --describe --topic a",
			stdout: `Topic: a\tTopicId: \S{22}\tPartitionCount: 2\tReplicationFactor: 1\tConfigs: \S*retention.ms=5\S*\n` +
				`\tTopic: a\tPartition: 0\tLeader: 0\tReplicas: 0\tIsr: 0\tElr: \tLastKnownElr: \n\tTopic: a\tPartition: 1\t.*\n`,
		},
		{line: "kafka-topics --describe --topic c", failure: `topic "c" does not exist`},
		{line: "kafka-topics --delete", failure: "need --topic"},
		{line: "kafka-topics --delete --topic c", failure: `topic "c" does not exist`},
		{line: "kafka-topics --delete --topic c --if-exists"},
		{line: "kafka-topics --delete --topic a --partitions 1", failure: "--partitions needs --create or --alter"},
		{line: "kafka-topics --delete --topic a,b"},
		{line: "kafka-topics --list", stdout: `ab\n`},
		{line: "kafka-topics --list --topic [", failure: "not a regular expression"},
		{line: "kafka-topics --create --topic c --config retention.ms", failure: "expected key=value"},
		{line: "kafka-topics --list --delete --topic ab", failure: "exactly one of"},
		{line: "kafka-topics --alter --topic ab", failure: "use 'chronik-server topic'"},
		{line: "kafka-topics --list --format json", failure: "use 'chronik-server topic'"},
		{line: "kafka-cluster cluster-id", stdout: `Cluster ID: c1\n`},
		{line: "kafka-cluster cluster-id --config missing.properties", failure: "missing.properties"},
		{line: "kafka-cluster unregister", failure: "use 'chronik-server cluster'"},
		{
			line:   "kafka-broker-api-versions.sh",
			stdout: `127.0.0.1:\d+ \(id: 0 rack: \S+ isFenced: false\) -> \(\n\tProduce\(0\): \d to \d+ \[usable: \d+\],\n(?s:.*)\]\n\)\n`,
		},
	} {
		var stderr strings.Builder
		code, stdout := run(t, &stderr, step.line+" --bootstrap-server "+cluster.ListenAddrs()[0])
		if (code != 0) != (step.failure != "") || !strings.Contains(stderr.String(), step.failure) || !regexp.MustCompile("^"+step.stdout+"$").MatchString(stdout) {
			t.Errorf("%s: exit code %d, output %q, error %q; want output %q, error %q", step.line, code, stdout, &stderr, step.stdout, step.failure)
		}
	}
}

func TestOtherNamesAreNoTools(t *testing.T) {
	if cmd := Command(&command.Globals{Env: &command.Env{}}, "/opt/kafka-topics/chronik-server"); cmd != nil {
		t.Errorf("chronik-server acts as %s", cmd.Name())
	}
}

func TestToolsWaitForTheBroker(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() { // a node that is starting drops its clients
		for range 2 { // the first attempt, and its check for TLS
			if conn, err := l.Accept(); err == nil {
				conn.Close()
			}
		}
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID("late"),
			kfake.ListenFn(func(string, string) (net.Listener, error) { return l, nil }))
		if err != nil {
			t.Error(err)
			return
		}
		t.Cleanup(cluster.Close)
	}()
	var stderr strings.Builder
	code, stdout := run(t, &stderr, "kafka-cluster cluster-id -b "+l.Addr().String())
	if code != 0 || stdout != "Cluster ID: late\n" || !strings.Contains(stderr.String(), "waiting up to 1m0s") {
		t.Errorf("exit code %d, output %q, error %q", code, stdout, &stderr)
	}
}

func TestCubWaitsForTheRegistry(t *testing.T) {
	var requests atomic.Int32
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer registry.Close()
	host, port, _ := net.SplitHostPort(registry.Listener.Addr().String())
	if code, _ := run(t, t.Output(), "cub sr-ready "+host+" "+port+" 60"); code != 0 || requests.Load() != 2 {
		t.Errorf("exit code %d after %d requests", code, requests.Load())
	}
}
