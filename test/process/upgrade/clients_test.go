package upgrade

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func clientsOf(t *testing.T, cluster *proctest.Cluster) clients {
	return func(opts ...kgo.Opt) *kgo.Client {
		k, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(cluster.Bootstrap()...)}, opts...)...)
		must(t, err)
		return k
	}
}

// runCommand runs a command of a binary against a cluster. It must succeed.
func runCommand(t *testing.T, bin string, cluster *proctest.Cluster, args ...string) {
	t.Helper()
	args = slices.Concat(args, []string{"-b", strings.Join(cluster.Bootstrap(), ",")})
	if out, err := exec.CommandContext(t.Context(), bin, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// produce appends records to partition 0, each in its own batch.
func produce(t *testing.T, connect clients, topic string, values ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	k := connect(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer k.Close()
	for _, value := range values {
		must(t, k.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
	}
}

// awaitView returns the view of a cluster as soon as all its partitions are readable.
func awaitView(t *testing.T, connect clients) (lines []string) {
	t.Helper()
	wait.For(t, "a view of the cluster", func() (err error) {
		ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
		defer cancel()
		lines, err = view(ctx, connect)
		return err
	})
	return lines
}

// recordsOf returns the records of a topic in a view, without the topic's name. There must be some.
func recordsOf(t *testing.T, lines []string, topic string) (records []string) {
	t.Helper()
	for _, line := range lines {
		if record, ok := strings.CutPrefix(line, "record "+topic+"-"); ok {
			records = append(records, record)
		}
	}
	if len(records) == 0 {
		t.Fatalf("%s has no records", topic)
	}
	return records
}

// wantAppended checks that a topic of one partition has its earlier records, followed by one value.
func wantAppended(t *testing.T, before, after []string, topic, value string) {
	t.Helper()
	records := recordsOf(t, after, topic)
	last := len(records) - 1
	compare(t, "the earlier records of "+topic, recordsOf(t, before, topic), records[:last])
	if !strings.HasSuffix(records[last], `"`+value+`"`) {
		t.Errorf("the last record of %s is %s, want the value %q", topic, records[last], value)
	}
}
