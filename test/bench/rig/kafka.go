package rig

import (
	"context"
	_ "embed" // the source of the library
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// Kafka is a cluster of Apache Kafka, each node broker and controller in one.
type Kafka struct {
	*Broker
	Version   string
	Bootstrap []string
	Processes []*KafkaNode // in the order of their ids, from 1 on

	log  *os.File
	slow string // a file: while it is there, flushes take longer
}

// KafkaNode is a process, running or not.
type KafkaNode struct {
	args, env []string
	log       *os.File
	cmd       *exec.Cmd
}

var kafkaJar = regexp.MustCompile(`kafka-server-([\d.]+)\.jar`)

// kafkaJVM is what Kafka's own start scripts set.
var kafkaJVM = []string{
	"-Xmx1G", "-Xms1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", "-Djava.awt.headless=true", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
}

// KafkaJVM returns the arguments of java that precede the main class.
func KafkaJVM(jars string) []string { return append([]string{"-cp", jars}, kafkaJVM...) }

// KafkaClassPath returns the class path and the version of the Kafka that `make java` has fetched.
func KafkaClassPath() (string, string, error) {
	jars, err := os.ReadFile("../../bin/java/kafka/classpath")
	if err != nil {
		return "", "", fmt.Errorf("%w; make java fetches Kafka", err)
	}
	version := kafkaJar.FindSubmatch(jars)
	if version == nil {
		return "", "", errors.New("the class path has no Kafka; run make java")
	}
	return string(jars), string(version[1]), nil
}

// Kafka starts nodes of the Apache Kafka that `make java` has fetched, and waits until they serve. It gives the files of a deleted topic back after a
// second, and looks every 100 ms for topics whose flush.ms has passed: by default none has one. After SlowDown every flush of theirs takes flush longer, unless that is 0.
// Each setting is a further line of server.properties.
func (r *Rig) Kafka(ctx context.Context, nodes int, flush time.Duration, settings ...string) (*Kafka, error) {
	jars, version, err := KafkaClassPath()
	if err != nil {
		return nil, err
	}
	dir := r.newDir("kafka")
	k := &Kafka{Version: version, slow: filepath.Join(dir, "slow")}
	k.Broker = &Broker{Name: "kafka", dir: dir, data: filepath.Join(dir, "data-*"), stop: k.kill, pids: func() []int { return running(k.Processes) }}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	if k.log, err = os.Create(filepath.Join(dir, "log")); err != nil {
		return nil, err
	}
	if err = k.layOut(ctx, nodes, jars, flush, settings); err == nil {
		err = k.start(ctx)
	}
	if err != nil {
		said, _ := os.ReadFile(k.log.Name())
		k.Stop()
		return nil, fmt.Errorf("%w\n%s", err, said[max(0, len(said)-2000):])
	}
	return k, nil
}

// layOut writes the nodes' properties and formats their directories.
func (k *Kafka) layOut(ctx context.Context, nodes int, jars string, flush time.Duration, settings []string) error {
	ports, err := proctest.FreePorts(2 * nodes)
	if err != nil {
		return err
	}
	var env []string
	if flush > 0 {
		library, err := slowFlushes(ctx, k.dir)
		if err != nil {
			return err
		}
		env = []string{"LD_PRELOAD=" + library, "SLOW_WHILE=" + k.slow, fmt.Sprintf("SLOW_US=%d", flush.Microseconds())}
	}
	var voters []string
	for i := range nodes {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", i+1, ports[2*i+1]))
		k.Bootstrap = append(k.Bootstrap, fmt.Sprintf("127.0.0.1:%d", ports[2*i]))
	}
	k.Addr = strings.Join(k.Bootstrap, ",")
	for i := range nodes {
		properties := filepath.Join(k.dir, fmt.Sprintf("%d.properties", i+1))
		text := fmt.Sprintf(`process.roles=broker,controller
node.id=%d
listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d
controller.listener.names=CONTROLLER
controller.quorum.voters=%s
log.dirs=%s
log.segment.delete.delay.ms=1000
log.flush.scheduler.interval.ms=100
log.flush.interval.ms=9223372036854775807
offsets.topic.replication.factor=1
initial.broker.registration.timeout.ms=600000
`, i+1, ports[2*i], ports[2*i+1], strings.Join(voters, ","), filepath.Join(k.dir, fmt.Sprintf("data-%d", i+1)))
		if err := os.WriteFile(properties, []byte(text+strings.Join(settings, "\n")), 0o600); err != nil {
			return err
		}
		format := exec.CommandContext(ctx, "java", "-cp", jars, "kafka.tools.StorageTool", "format", "-t", "MkU3OEVBNTcwNTJENDM2Qg", "-c", properties)
		if out, err := format.CombinedOutput(); err != nil {
			return fmt.Errorf("format Kafka's directory: %w\n%s", err, out)
		}
		args := append(KafkaJVM(jars), "kafka.Kafka", properties)
		k.Processes = append(k.Processes, &KafkaNode{args: args, env: env, log: k.log})
	}
	return nil
}

// start starts all nodes and waits until they know each other as brokers.
func (k *Kafka) start(ctx context.Context) error {
	for _, n := range k.Processes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	client, err := Client(k.Bootstrap)
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		m, err := kadm.NewClient(client).BrokerMetadata(anew(ctx))
		if err == nil && len(m.Brokers) == len(k.Processes) {
			return nil
		}
		if serr := Sleep(ctx, 50*time.Millisecond); serr != nil {
			return errors.Join(fmt.Errorf("kafka at %s is not ready: %w", k.Addr, serr), err)
		}
	}
}

// FlushEveryRecord sets or removes flush.messages=1 on topics of Kafka.
func FlushEveryRecord(ctx context.Context, admin *kadm.Client, flush bool, topics ...string) error {
	change := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: "flush.messages"}
	if flush {
		change.Op, change.Value = kadm.SetConfig, new("1")
	}
	responses, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, topics...)
	for _, r := range responses {
		err = errors.Join(err, r.Err)
	}
	return errors.Join(err, Sleep(ctx, time.Second)) // brokers apply the change asynchronously
}

// kill kills the nodes.
func (k *Kafka) kill() {
	for _, n := range k.Processes {
		n.Kill9()
	}
	k.log.Close()
}

// SlowDown makes the flushes slow from now on.
func (k *Kafka) SlowDown() error { return os.WriteFile(k.slow, nil, 0o600) }

// Start runs the process.
func (n *KafkaNode) Start() error {
	n.cmd = exec.Command("java", n.args...)
	n.cmd.Env = append(os.Environ(), n.env...)
	n.cmd.Stdout, n.cmd.Stderr = n.log, n.log
	err := n.cmd.Start()
	if err != nil {
		n.cmd = nil
	}
	return err
}

// Kill9 ends the process with SIGKILL and waits for its end.
func (n *KafkaNode) Kill9() {
	if n.cmd != nil {
		_ = n.cmd.Process.Kill()
		_ = n.cmd.Wait()
		n.cmd = nil
	}
}

// Pid returns the process id, 0 if it does not run.
func (n *KafkaNode) Pid() int {
	if n.cmd == nil {
		return 0
	}
	return n.cmd.Process.Pid
}

//go:embed slow_flushes.c
var slowFlushesSource []byte

// slowFlushes compiles the library that makes a process's flushes slow. Kafka's threads make too many other calls for strace, which stops them at each.
func slowFlushes(ctx context.Context, dir string) (string, error) {
	source, library := filepath.Join(dir, "slow_flushes.c"), filepath.Join(dir, "slow_flushes.so")
	if err := os.WriteFile(source, slowFlushesSource, 0o600); err != nil {
		return "", err
	}
	if out, err := exec.CommandContext(ctx, "gcc", "-shared", "-fPIC", "-O2", "-o", library, source, "-ldl").CombinedOutput(); err != nil {
		return "", fmt.Errorf("compile %s: %w\n%s", source, err, out)
	}
	return library, nil
}
