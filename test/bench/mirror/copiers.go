package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/kafka"
)

// chronik mirrors the backlog into a new cluster with default settings.
func (b *bench) chronik(ctx context.Context) (cost, error) {
	file := filepath.Join(b.Dir, "source.properties")
	if err := os.WriteFile(file, []byte("bootstrap.servers="+b.source.Addr), 0o600); err != nil {
		return cost{}, err
	}
	destination, err := b.Cluster(ctx, 3, "mirror.source.kafka.config="+file)
	if err != nil {
		return cost{}, err
	}
	defer destination.Stop()
	create := exec.CommandContext(ctx, b.Bin, "mirror", "create", "kafka", "--topics", topic, "--producers-restarted", "--bootstrap-server", destination.Addr)
	if out, err := create.CombinedOutput(); err != nil {
		return cost{}, fmt.Errorf("mirror create: %w: %s", err, out)
	}
	return b.measure(ctx, destination, topic, destination.Pids())
}

// mirrorMaker starts a process for each round. Its destination keeps running, so that it stays compiled.
type mirrorMaker struct {
	*bench
	jars, version string
	destination   *rig.Kafka
	rounds        int
}

func (b *bench) startMirrorMaker(ctx context.Context) (*mirrorMaker, error) {
	jars, err := kafka.Jars(kafka.MirrorMaker)
	if err != nil {
		return nil, err
	}
	version := regexp.MustCompile(`connect-mirror-([\d.]+)\.jar`).FindStringSubmatch(jars)
	if version == nil {
		return nil, errors.New("the class path has no MirrorMaker")
	}
	m := &mirrorMaker{bench: b, jars: jars, version: version[1]}
	m.destination, err = b.Kafka(ctx, 3, 0)
	return m, err
}

// makerProperties tune MirrorMaker for throughput. Each round has a new alias for the source, and so starts from the beginning.
const makerProperties = `clusters=%[1]s,to
%[1]s.bootstrap.servers=%[2]s
to.bootstrap.servers=%[3]s
%[1]s->to.enabled=true
%[1]s->to.topics=%[4]s
tasks.max=2
replication.factor=3
emit.heartbeats.enabled=false
groups.exclude=.*
sync.topic.acls.enabled=false
offset-syncs.topic.replication.factor=1
offset.storage.partitions=1
status.storage.partitions=1
plugin.discovery=service_load
to.producer.compression.type=lz4
to.producer.batch.size=262144
to.producer.linger.ms=20
%[1]s.consumer.max.poll.records=5000
`

func (m *mirrorMaker) round(ctx context.Context) (cost, error) {
	m.rounds++
	alias, file := fmt.Sprint("from", m.rounds), filepath.Join(m.Dir, "mm2.properties")
	if err := os.WriteFile(file, fmt.Appendf(nil, makerProperties, alias, m.source.Addr, m.destination.Addr, topic), 0o600); err != nil {
		return cost{}, err
	}
	var output strings.Builder
	main := []string{"-cp", m.jars, "org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "to"}
	cmd := exec.CommandContext(ctx, "java", slices.Concat(kafka.ProductionJVM, main)...)
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		return cost{}, err
	}
	copied := alias + "." + topic
	c, err := m.measure(ctx, m.destination.Broker, copied, append(m.destination.Pids(), cmd.Process.Pid))
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	if err != nil {
		return cost{}, fmt.Errorf("%w\n%s", err, output.String()[max(0, output.Len()-2000):])
	}
	client, err := rig.Client(m.destination.Cluster.Bootstrap())
	if err != nil {
		return cost{}, err
	}
	defer client.Close()
	_, err = kadm.NewClient(client).DeleteTopic(ctx, copied) // so that its writeback does not slow the next round
	return c, errors.Join(err, rig.Sleep(ctx, 3*time.Second))
}
