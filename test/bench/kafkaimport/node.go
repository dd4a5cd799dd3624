package kafkaimport

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/kafka"
)

const (
	topic       = "events"
	partitions  = 200
	recordBytes = 1024
)

// node is a data directory and its configuration, on which Kafka and Chronik take turns.
type node struct {
	*kafka.Node
	bin string
	mib int64
}

// start is the cost of a start.
type start struct {
	seconds       float64
	read, written int64
}

func (n *node) client() (*kgo.Client, error) {
	return kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(16<<10), // the defaults of the Java client
		kgo.MetadataMinAge(20*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
}

// prepare has Kafka write the records in dir, unless an earlier run has.
func (n *node) prepare(ctx context.Context, dir string) error {
	defaults := []string{"initial.broker.registration.timeout.ms"} // a name alone removes the harness's value
	cluster, err := kafka.New(kafka.Config{Dir: dir, Nodes: 1, JVM: kafka.ProductionJVM, Settings: defaults})
	if err != nil {
		return err
	}
	n.Node = cluster.Nodes[0]
	marker := filepath.Join(n.Dir, fmt.Sprint("prepared-", n.mib))
	_, err = os.Stat(marker)
	if err == nil {
		return nil
	}
	err = n.Format()
	if err != nil {
		return err
	}
	server, err := n.kafkaServer()
	if err != nil {
		return err
	}
	err = n.while(ctx, server, n.fill)
	if err != nil {
		return err
	}
	return os.WriteFile(marker, nil, 0o600)
}

func (n *node) kafkaServer() (*exec.Cmd, error) { return n.Java("kafka.Kafka", n.PropertiesFile()) }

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
	err = n.Launch(server)
	if err != nil {
		client.Close()
		return err
	}
	running, exited := context.WithCancel(ctx)
	go func() {
		_ = n.Wait()
		exited()
	}()
	for client.Ping(running) != nil && running.Err() == nil {
		time.Sleep(20 * time.Millisecond)
	}
	err = work(running, client)
	client.Close()
	defer context.AfterFunc(ctx, n.Kill9)() // an interrupt does not wait for the shutdown
	_ = n.Stop()                            // the JVM's exit code reports the signal
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", server.Path, err, n.LogTail(50))
	}
	return nil
}

func (n *node) restartKafka(ctx context.Context) (start, error) {
	server, err := n.kafkaServer()
	if err != nil {
		return start{}, err
	}
	return n.measure(ctx, server)
}

func (n *node) importAndUndo(ctx context.Context) (start, error) {
	s, err := n.measure(ctx, n.Command(n.bin, "--config", n.PropertiesFile(), "-o", "kafka.import=true", "-o", "admin.addr="+n.SpareAddr))
	if out, undoErr := exec.CommandContext(ctx, n.bin, "kafka", "undo", "--accept", "--config", n.PropertiesFile()).CombinedOutput(); undoErr != nil {
		err = errors.Join(err, fmt.Errorf("undo: %w\n%s", undoErr, out))
	}
	return s, err
}

// measure starts a server on uncached logs.
func (n *node) measure(ctx context.Context, server *exec.Cmd) (s start, err error) {
	if _, err := os.Stat(filepath.Join(n.DataDir(), ".kafka_cleanshutdown")); err != nil {
		return s, fmt.Errorf("the last shutdown was not clean: %w", err)
	}
	syscall.Sync()
	files, _ := filepath.Glob(filepath.Join(n.DataDir(), topic+"-*", "*"))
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
		from[r.Partition] = kgo.NewOffset().At(r.Offset - 1)
		if r.Offset < n.records()/partitions {
			return fmt.Errorf("partition %d ends at offset %d, and has lost records", r.Partition, r.Offset)
		}
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: from})
	for left := 2 * partitions; left > 0; {
		fetches := client.PollFetches(ctx)
		left -= fetches.NumRecords()
		if fetches.Err() != nil {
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
