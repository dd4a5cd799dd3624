package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	topic       = "events"
	partitions  = 200
	recordBytes = 1024
)

// node is a data directory and its configuration, on which Kafka and Chronik take turns.
type node struct {
	bin, dir string
	mib      int64

	jars, version string
	addr          string
	adminPort     int
}

// start is the cost of a start.
type start struct {
	seconds       float64
	read, written int64
}

func (n *node) properties() string { return filepath.Join(n.dir, "server.properties") }

func (n *node) kafka(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "java", slices.Concat(rig.KafkaJVM(n.jars), args, []string{n.properties()})...)
}

func (n *node) client() (*kgo.Client, error) {
	return kgo.NewClient(kgo.SeedBrokers(n.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(16<<10), // the defaults of the Java client
		kgo.MetadataMinAge(20*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
}

// prepare has Kafka write the records, unless an earlier run has.
func (n *node) prepare(ctx context.Context) (err error) {
	if n.jars, n.version, err = rig.KafkaClassPath(); err != nil {
		return err
	}
	ports, err := proctest.FreePorts(3)
	if err != nil {
		return err
	}
	n.addr, n.adminPort = fmt.Sprint("127.0.0.1:", ports[0]), ports[2]
	properties := fmt.Sprintf(`process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://%s,CONTROLLER://127.0.0.1:%d
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:%[2]d
log.dirs=%s/data
`, n.addr, ports[1], n.dir)
	if err := errors.Join(os.MkdirAll(n.dir, 0o755), os.WriteFile(n.properties(), []byte(properties), 0o600)); err != nil {
		return err
	}
	marker := filepath.Join(n.dir, fmt.Sprint("prepared-", n.mib))
	if _, err := os.Stat(marker); err == nil {
		return nil
	}
	if out, err := n.kafka(ctx, "kafka.tools.StorageTool", "format", "-t", "MkU3OEVBNTcwNTJENDM2Qg", "-c").CombinedOutput(); err != nil {
		return fmt.Errorf("format Kafka's directory: %w\n%s", err, out)
	}
	if err := n.while(ctx, n.kafka(ctx, "kafka.Kafka"), n.fill); err != nil {
		return err
	}
	return os.WriteFile(marker, nil, 0o600)
}

func (n *node) records() int64 { return n.mib << 20 / recordBytes }

func (n *node) fill(ctx context.Context, client *kgo.Client) error {
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		return err
	}
	// Kafka creates the logs after it has responded, and can reorder a producer's first batches meanwhile.
	for ctx.Err() == nil {
		if ends, err := admin.ListEndOffsets(ctx, topic); err == nil && ends.Error() == nil && len(ends[topic]) == partitions {
			break
		}
		time.Sleep(time.Second)
	}
	value, result := make([]byte, recordBytes), kgo.AbortingFirstErrPromise(client)
	for i := range n.records() {
		client.Produce(ctx, &kgo.Record{Partition: int32(i % partitions), Value: value}, result.Promise())
	}
	return result.Err()
}

// while starts a server, does some work once it responds, and shuts it down cleanly.
func (n *node) while(ctx context.Context, server *exec.Cmd, work func(context.Context, *kgo.Client) error) error {
	client, err := n.client()
	if err != nil {
		return err
	}
	var log strings.Builder
	server.Stdout, server.Stderr = &log, &log
	if err := server.Start(); err != nil {
		client.Close()
		return err
	}
	running, exited := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		_ = server.Wait() // the JVM's exit code reports the signal
		exited()
		close(done)
	}()
	for client.Ping(running) != nil && running.Err() == nil {
		time.Sleep(20 * time.Millisecond)
	}
	err = work(running, client)
	client.Close()
	_ = server.Process.Signal(syscall.SIGTERM) // it may have exited
	if <-done; err != nil {
		return fmt.Errorf("%s: %w\n%s", server.Path, err, &log)
	}
	return nil
}

func (n *node) importAndUndo(ctx context.Context) (start, error) {
	s, err := n.measure(ctx, exec.CommandContext(ctx, n.bin, "--config", n.properties(), "-o", "kafka.import=true", "-o", fmt.Sprint("admin.addr=127.0.0.1:", n.adminPort)))
	if out, undoErr := exec.CommandContext(ctx, n.bin, "kafka", "undo", "--accept", "--config", n.properties()).CombinedOutput(); undoErr != nil {
		err = errors.Join(err, fmt.Errorf("undo: %w\n%s", undoErr, out))
	}
	return s, err
}

// measure starts a server on uncached logs.
func (n *node) measure(ctx context.Context, server *exec.Cmd) (s start, err error) {
	if _, err := os.Stat(filepath.Join(n.dir, "data", ".kafka_cleanshutdown")); err != nil {
		return s, fmt.Errorf("the last shutdown was not clean: %w", err)
	}
	syscall.Sync()
	files, _ := filepath.Glob(filepath.Join(n.dir, "data", topic+"-*", "*"))
	for _, name := range files {
		f, err := vfs.OS{}.Open(name)
		if err != nil {
			return s, err
		}
		size, err := f.Size()
		if err := errors.Join(err, vfs.DropCache(f, 0, size), f.Close()); err != nil {
			return s, err
		}
	}
	began := time.Now()
	err = n.while(ctx, server, func(ctx context.Context, client *kgo.Client) error {
		err := n.useAllPartitions(ctx, client)
		s.seconds = time.Since(began).Seconds()
		return errors.Join(err, s.countIO(server.Process.Pid))
	})
	return s, err
}

// useAllPartitions appends a record to each partition, and reads it together with the last old one.
func (n *node) useAllPartitions(ctx context.Context, client *kgo.Client) error {
	if _, err := rig.InSync(ctx, kadm.NewClient(client), topic, partitions, 1); err != nil {
		return err
	}
	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Partition: p})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	from := map[int32]kgo.Offset{}
	for _, r := range records {
		if from[r.Partition] = kgo.NewOffset().At(r.Offset - 1); r.Offset < n.records()/partitions {
			return fmt.Errorf("partition %d ends at offset %d, and has lost records", r.Partition, r.Offset)
		}
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: from})
	for left := 2 * partitions; left > 0; {
		fetches := client.PollFetches(ctx)
		if left -= fetches.NumRecords(); fetches.Err() != nil {
			return fetches.Err()
		}
	}
	return nil
}

// countIO takes the larger of what a process has requested and what reached the device.
func (s *start) countIO(pid int) error {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return err
	}
	var read, written, calls int64
	_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d\nsyscr: %d\nsyscw: %d\nread_bytes: %d\nwrite_bytes: %d\n",
		&s.read, &s.written, &calls, &calls, &read, &written)
	s.read, s.written = max(s.read, read), max(s.written, written)
	return err
}
