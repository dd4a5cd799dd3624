package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// chronik mirrors the backlog into a new cluster with default settings.
func (b *bench) chronik(ctx context.Context) (cost, error) {
	file := filepath.Join(b.rig.Dir, "source.properties")
	if err := os.WriteFile(file, []byte("bootstrap.servers="+b.source.Addr), 0o600); err != nil {
		return cost{}, err
	}
	destination, err := b.rig.Cluster(ctx, 3, "mirror.source.kafka.config="+file)
	if err != nil {
		return cost{}, err
	}
	defer destination.Stop()
	create := exec.CommandContext(ctx, b.rig.Bin, "mirror", "create", "kafka", "--topics", topic, "--producers-restarted", "--bootstrap-server", destination.Addr)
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
	jars, err := os.ReadFile("../../bin/java/mirror/classpath")
	if err != nil {
		return nil, fmt.Errorf("%w; make java fetches MirrorMaker", err)
	}
	version := regexp.MustCompile(`connect-mirror-([\d.]+)\.jar`).FindSubmatch(jars)
	if version == nil {
		return nil, errors.New("the class path has no MirrorMaker; run make java")
	}
	m := &mirrorMaker{bench: b, jars: string(jars), version: string(version[1])}
	m.destination, err = b.rig.Kafka(ctx, 3, 0)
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
	alias, file := fmt.Sprint("from", m.rounds), filepath.Join(m.rig.Dir, "mm2.properties")
	if err := os.WriteFile(file, fmt.Appendf(nil, makerProperties, alias, m.source.Addr, m.destination.Addr, topic), 0o600); err != nil {
		return cost{}, err
	}
	var output strings.Builder
	cmd := exec.CommandContext(ctx, "java", append(rig.KafkaJVM(m.jars), "org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "to")...)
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
	client, err := rig.Client(m.destination.Bootstrap)
	if err != nil {
		return cost{}, err
	}
	defer client.Close()
	_, err = kadm.NewClient(client).DeleteTopic(ctx, copied) // so that its writeback does not slow the next round
	return c, errors.Join(err, rig.Sleep(ctx, 3*time.Second))
}
