package clients

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// These clients write wrong greatest timestamps into the headers of their batches: sarama before 1.45.1 none, kafka-go's Conn the last record's,
// kafkajs that of the records which were given one. Each writes batches of mixed ages; then retention, searches by time and the reset of a group must
// be right for the records.

// earlierData is what 7361e5c stored of it, when headers were still believed. It was made by
//
//	git worktree add /tmp/old 7361e5c && (cd /tmp/old && CGO_ENABLED=0 go build -o /tmp/old/chronik ./cmd/chronik-server)
//	TEST_BIN=/tmp/old/chronik TEST_KEEP_DATA=testdata/7361e5c.tar.gz go test -run TestTimesOfClients .
const earlierData = "testdata/7361e5c.tar.gz"

const (
	// longAgo is the time of the old records, in 2001.
	longAgo = 1_000_000_000_000
	// tenYears is how long records are kept: those of 2001 are too old, those that were written when earlierData was made are not until 2036.
	tenYears = 10 * 365 * 24 * time.Hour
	now      = 0 // a record that is given no timestamp
)

// youngToo are batches in which there is always one that must be kept, oldOnly others. The first batch keeps the segment.
var (
	youngToo = [][]int64{{now, now}, {longAgo}, {now, longAgo + 1}, {longAgo + 2, now, longAgo + 3}, {longAgo + 5, longAgo + 4}, {longAgo + 7, now}, {now}}
	oldOnly  = [][]int64{{longAgo}, {longAgo + 2, longAgo + 1}}
)

// timeClients write batches for partition 0 of a topic.
var timeClients = []struct {
	name  string
	write func(ctx context.Context, t *testing.T, broker, topic, codec string, batches [][]int64)
}{
	{"sarama-1.45.0", func(ctx context.Context, t *testing.T, broker, topic, codec string, batches [][]int64) {
		bin := filepath.Join(binFolder(t), "oldsarama")
		build := exec.CommandContext(ctx, "go", "build", "-o", bin, ".")
		build.Dir = "oldsarama"
		if said, err := build.CombinedOutput(); err != nil {
			t.Fatalf("go build: %v\n%s", err, said)
		}
		writeBatches(t, exec.CommandContext(ctx, bin, broker, topic, codec), batches)
	}},
	{"kafkajs", func(ctx context.Context, t *testing.T, broker, topic, codec string, batches [][]int64) {
		dir := installKafkaJS(t)
		cmd := exec.CommandContext(ctx, "node", "write.js", broker, topic, codec)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "KAFKAJS_NO_PARTITIONER_WARNING=1")
		writeBatches(t, cmd, batches)
	}},
	{"kafka-go", func(ctx context.Context, t *testing.T, broker, topic, codec string, batches [][]int64) {
		c, err := kafka.DialLeader(ctx, "tcp", broker, topic, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for _, batch := range batches {
			var ms []kafka.Message
			for _, ts := range batch {
				m := kafka.Message{Value: []byte("value")}
				if ts != now {
					m.Time = time.UnixMilli(ts)
				}
				ms = append(ms, m)
			}
			if codec == "gzip" {
				_, err = c.WriteCompressedMessages(kafka.Gzip.Codec(), ms...)
			} else {
				_, err = c.WriteMessages(ms...)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}},
}

// writeBatches runs a program that writes what it reads.
func writeBatches(t *testing.T, cmd *exec.Cmd, batches [][]int64) {
	t.Helper()
	var in strings.Builder
	for _, b := range batches {
		fmt.Fprintln(&in, strings.ReplaceAll(fmt.Sprint(b), " ", ","))
	}
	cmd.Stdin = strings.NewReader(in.String())
	if said, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, said)
	}
}

// binFolder is where the repository keeps what its tests build.
func binFolder(t *testing.T) string {
	t.Helper()
	top, err := proctest.Top()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(top, "bin")
}

// kafkaJS serializes the installation, which parallel tests share.
var kafkaJS struct {
	sync.Mutex
	installed bool
}

// installKafkaJS installs what kafkajs/package.json names, unless it is there, and returns the folder.
func installKafkaJS(t *testing.T) string {
	t.Helper()
	kafkaJS.Lock()
	defer kafkaJS.Unlock()
	dir := filepath.Join(binFolder(t), "kafkajs")
	if kafkaJS.installed {
		return dir
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"package.json", "package-lock.json", "write.js", "transactions.js"} {
		p, err := os.ReadFile(filepath.Join("kafkajs", name))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), p, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "node_modules", "typescript")); err != nil {
		install := exec.CommandContext(t.Context(), "npm", "ci", "--no-audit", "--no-fund")
		install.Dir = dir
		if out, err := install.CombinedOutput(); err != nil {
			t.Fatalf("npm ci: %v\n%s", err, out)
		}
	}
	kafkaJS.installed = true
	return dir
}

// timeTopics are the topics of a client: those that keep their records, and the one whose records are too old.
func timeTopics(client string) (kept []string, expired string) {
	return []string{client + "-none", client + "-gzip"}, client + "-old"
}

func TestTimesOfClients(t *testing.T) {
	t.Parallel()
	ctx := patient(t)
	cl := proctest.Run(t, proctest.Config{Nodes: 1})
	wrote := map[string]bool{}
	for _, c := range timeClients {
		t.Run(c.name+" writes", func(t *testing.T) {
			kept, expired := timeTopics(c.name)
			createTimeTopics(ctx, t, cl, append(kept, expired)...)
			c.write(ctx, t, cl.Bootstrap()[0], kept[0], "none", youngToo)
			c.write(ctx, t, cl.Bootstrap()[0], kept[1], "gzip", credible(c.name, youngToo))
			c.write(ctx, t, cl.Bootstrap()[0], expired, "none", oldOnly)
			wrote[c.name] = true
		})
	}
	if err := cl.Nodes[0].Stop(); err != nil {
		t.Fatal(err)
	}
	if to := os.Getenv("TEST_KEEP_DATA"); to != "" {
		packFolder(t, to, cl.Nodes[0].DataDir)
		return
	}
	checkTimes(ctx, t, cl.Nodes[0].DataDir, wrote)
}

// credible leaves out a batch whose header nobody can doubt unless he unpacks it: that of kafka-go with the greatest timestamp in the middle.
func credible(client string, batches [][]int64) (left [][]int64) {
	for _, b := range batches {
		if client != "kafka-go" || len(b) < 3 {
			left = append(left, b)
		}
	}
	return left
}

// TestTimesOfEarlierData is the same for what was stored by a version that believed the headers.
func TestTimesOfEarlierData(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "node-1")
	unpackFolder(t, earlierData, dir)
	checkTimes(patient(t), t, dir, map[string]bool{"sarama-1.45.0": true, "kafkajs": true, "kafka-go": true})
}

func createTimeTopics(ctx context.Context, t *testing.T, cl *proctest.Cluster, topics ...string) {
	t.Helper()
	config := map[string]*string{"retention.ms": kadm.StringPtr(fmt.Sprint(tenYears.Milliseconds()))}
	if _, err := kadm.NewClient(timeReader(t, cl)).CreateTopics(ctx, 1, 1, config, topics...); err != nil {
		t.Fatal(err)
	}
}

// timeReader is a client that reads topics from the beginning.
func timeReader(t *testing.T, cl *proctest.Cluster, topics ...string) *kgo.Client {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(cl.Bootstrap()...), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return k
}

// checkTimes starts a node on a data directory, whose retention is in a hurry, and looks at the topics of the clients.
func checkTimes(ctx context.Context, t *testing.T, dataDir string, clients map[string]bool) {
	cl := proctest.Run(t, proctest.Config{Nodes: 1, Dir: filepath.Dir(dataDir), Args: []string{"-o", "log.retention.check.interval.ms=100"}})
	adm := kadm.NewClient(timeReader(t, cl))
	for _, c := range timeClients {
		if !clients[c.name] {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			kept, expired := timeTopics(c.name)
			for { // the logs are gone through in the order of their names: -old is the last
				starts, err := adm.ListStartOffsets(ctx, expired)
				if err != nil {
					t.Fatal(err)
				}
				if o, _ := starts.Lookup(expired, 0); o.Offset == 3 {
					break
				}
				time.Sleep(10 * time.Millisecond)
			}
			for i, topic := range kept {
				want := 0
				for _, b := range [][][]int64{youngToo, credible(c.name, youngToo)}[i] {
					want += len(b)
				}
				checkTimesOf(ctx, t, cl, adm, topic, want)
			}
		})
	}
}

// checkTimesOf reads a topic, and compares with it what is found by time.
func checkTimesOf(ctx context.Context, t *testing.T, cl *proctest.Cluster, adm *kadm.Client, topic string, records int) {
	t.Helper()
	k := timeReader(t, cl, topic)
	var times []int64
	for len(times) < records {
		f := k.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("%s: %d of %d records: %v", topic, len(times), records, err)
		}
		f.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(len(times)) {
				t.Fatalf("%s: offset %d after %d records", topic, r.Offset, len(times))
			}
			times = append(times, r.Timestamp.UnixMilli())
		})
	}
	for _, ts := range append([]int64{1, longAgo + 1, longAgo + 6, longAgo + 8, time.Now().UnixMilli()}, times...) {
		want := int64(0)
		for want < int64(records) && times[want] < ts {
			want++
		}
		found, err := adm.ListOffsetsAfterMilli(ctx, ts, topic)
		if err != nil {
			t.Fatal(err)
		}
		if o, _ := found.Lookup(topic, 0); o.Offset != want {
			t.Errorf("%s: the first record of %d or later has offset %d, want %d of %v", topic, ts, o.Offset, want, times)
		}
	}
	last := times[records-1]
	bin, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	reset := exec.CommandContext(ctx, bin, "group", "reset", "readers-of-"+topic, "-t", topic, "--to-datetime", fmt.Sprint(last), "--execute", "-b", cl.Bootstrap()[0])
	if said, err := reset.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", reset, err, said)
	}
	want := int64(0)
	for times[want] < last {
		want++
	}
	committed, err := adm.FetchOffsets(ctx, "readers-of-"+topic)
	if err != nil {
		t.Fatal(err)
	}
	if o, _ := committed.Lookup(topic, 0); o.At != want {
		t.Errorf("%s: a group that was reset to %d reads on at %d, want %d of %v", topic, last, o.At, want, times)
	}
}

// packFolder writes the files of a folder into an archive, but for the lock and its owner.
func packFolder(t *testing.T, archive, dir string) {
	t.Helper()
	f, err := os.Create(archive)
	if err != nil {
		t.Fatal(err)
	}
	z, _ := gzip.NewWriterLevel(f, gzip.BestCompression)
	w := tar.NewWriter(z)
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == ".lock" || d.Name() == ".pid" {
			return err
		}
		p, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name, _ := filepath.Rel(dir, path)
		if err := w.WriteHeader(&tar.Header{Name: filepath.ToSlash(name), Mode: 0o600, Size: int64(len(p))}); err != nil {
			return err
		}
		_, err = w.Write(p)
		return err
	})
	if err = errors.Join(err, w.Close(), z.Close(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

func unpackFolder(t *testing.T, archive, dir string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		var p []byte
		if err == nil {
			p, err = io.ReadAll(r)
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if err == nil {
			err = os.MkdirAll(filepath.Dir(path), 0o755)
		}
		if err == nil {
			err = os.WriteFile(path, p, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
