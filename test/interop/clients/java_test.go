package clients

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

// classPath returns the jars of a profile, and the programs that use them. The programs in the directory java run
// with the current and the previous client. A subdirectory has those of one profile.
func classPath(t *testing.T, profile string) string {
	t.Helper()
	jars, err := kafka.Jars(profile)
	if err != nil {
		t.Fatal(err)
	}
	sources := []string{"java/" + profile + "/*.java"}
	if profile == kafka.Server || profile == kafka.PreviousClients {
		sources = append(sources, "java/*.java")
	}
	path, err := jvm.Compile(jars, filepath.Join(binFolder(t), "java", profile), []string{"-Xlint:-removal", "-proc:none"}, sources...)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// TestClassPaths downloads and compiles what the other tests need of Java.
func TestClassPaths(t *testing.T) {
	for _, profile := range []string{kafka.Server, kafka.Streams, kafka.Clients, kafka.MirrorMaker, kafka.TieredPlugin, kafka.PreviousClients} {
		t.Run(profile, func(t *testing.T) {
			for _, jar := range strings.Split(classPath(t, profile), string(os.PathListSeparator)) {
				if _, err := os.Stat(jar); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// javaCommand returns a Java program that ends with ctx at the latest. Its arguments may start with flags of the JVM.
func javaCommand(ctx context.Context, t *testing.T, profile string, args ...string) *exec.Cmd {
	t.Helper()
	flags := []string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classPath(t, profile)}
	return exec.CommandContext(ctx, "java", slices.Concat(jvm.Flags, flags, args)...)
}

// onlyErrors is a flag for programs whose requests are meant to fail.
const onlyErrors = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"

// startProgram runs a Java program until it is stopped or the test ends.
func startProgram(t *testing.T, profile, class string, args ...string) *proctest.Process {
	t.Helper()
	return proctest.Start(t, class, javaCommand(context.Background(), t, profile, append([]string{class}, args...)...))
}

// javaClient is the Java client in a process of its own: see java/Client.java for what is said.
type javaClient struct {
	cmd   *exec.Cmd
	stdin io.WriteCloser
	errs  bytes.Buffer

	asking  sync.Mutex // held from a command to its answer
	answers chan string

	mu      sync.Mutex
	members map[string]func(record)
	joined  int
}

func newJava(profile string) func(t *testing.T, bootstrap []string) testClient {
	return func(t *testing.T, bootstrap []string) testClient {
		return startJava(t, profile, bootstrap)
	}
}

func startJava(t *testing.T, profile string, bootstrap []string, settings ...string) *javaClient {
	t.Helper()
	j := &javaClient{answers: make(chan string, 1), members: map[string]func(record){}}
	flags := []string{onlyErrors}
	for _, setting := range settings {
		if url, ok := strings.CutPrefix(setting, "sasl.oauthbearer.token.endpoint.url="); ok {
			flags = append(flags, "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+url)
		}
	}
	j.cmd = javaCommand(context.Background(), t, profile, slices.Concat(flags, []string{"Client", strings.Join(bootstrap, ",")}, settings)...)
	j.cmd.Stderr = &j.errs
	out, err := j.cmd.StdoutPipe()
	if err == nil {
		j.stdin, err = j.cmd.StdinPipe()
	}
	if err == nil {
		err = j.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	read := make(chan struct{})
	go func() {
		defer close(read)
		j.read(out)
	}()
	t.Cleanup(func() {
		_ = j.cmd.Process.Kill()
		<-read
		_ = j.cmd.Wait()
		if t.Failed() {
			t.Logf("the Java client said:\n%s", j.errs.String())
		}
	})
	return j
}

// read passes on what the process writes until it ends.
func (j *javaClient) read(out io.Reader) {
	defer close(j.answers)
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		words := strings.SplitN(lines.Text(), "\t", 4)
		if words[0] != "rec" {
			j.answers <- lines.Text()
			continue
		}
		j.mu.Lock()
		got := j.members[words[1]]
		j.mu.Unlock()
		got(record{words[2], words[3]})
	}
}

// ask gives a command, and lines that belong to it, and waits for its answer.
func (j *javaClient) ask(ctx context.Context, lines []string, words ...string) error {
	j.asking.Lock()
	defer j.asking.Unlock()
	lines = append([]string{strings.Join(words, "\t")}, lines...)
	if _, err := io.WriteString(j.stdin, strings.Join(lines, "\n")+"\n"); err != nil {
		return err
	}
	select {
	case answer, ok := <-j.answers:
		if !ok {
			return errors.New("the Java client has ended")
		}
		if answer != "ok" {
			return fmt.Errorf("%s: %s", strings.Join(words, " "), strings.TrimPrefix(answer, "error\t"))
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (j *javaClient) createTopic(ctx context.Context, topic string, partitions int) error {
	return j.ask(ctx, nil, "create", topic, fmt.Sprint(partitions))
}

func (j *javaClient) produce(ctx context.Context, topic string, recs []record, o produceOptions) error {
	var lines []string
	for _, r := range recs {
		lines = append(lines, r.key+"\t"+r.value)
	}
	return j.ask(ctx, lines, "produce", topic, o.codec, fmt.Sprint(o.acks), fmt.Sprint(o.idempotent), fmt.Sprint(len(recs)))
}

// readAll reads a topic from start to end, with check.crcs=true.
func (j *javaClient) readAll(ctx context.Context, topic string, got func(record)) error {
	j.mu.Lock()
	j.members[topic] = got
	j.mu.Unlock()
	return j.ask(ctx, nil, "read", topic)
}

// readKept reads a topic from start to end, with check.crcs=true.
func (j *javaClient) readKept(ctx context.Context, topic string, got func(kept)) error {
	var wrong error
	j.mu.Lock()
	j.members[topic] = func(r record) {
		var k kept
		if _, err := fmt.Sscanf(r.key, "%d %d %s", &k.partition, &k.offset, &k.key); err != nil {
			wrong = err
		}
		k.value, k.tombstone = strings.TrimPrefix(r.value, "="), r.value == ""
		got(k)
	}
	j.mu.Unlock()
	return errors.Join(j.ask(ctx, nil, "kept", topic), wrong)
}

// stream produces record after record until it is told to stop.
func (j *javaClient) stream(ctx context.Context, topic string, at pace, acked *atomic.Int64) (stop func() error, err error) {
	j.mu.Lock()
	j.members[topic] = func(r record) {
		if n, err := strconv.ParseInt(r.value, 10, 64); err == nil {
			acked.Store(n)
		}
	}
	j.mu.Unlock()
	return func() error { return j.ask(ctx, nil, "stop", topic) }, j.ask(ctx, nil, "stream", topic, fmt.Sprint(at.ahead), fmt.Sprint(at.pause.Milliseconds()))
}

func (j *javaClient) join(ctx context.Context, group, topic string, got func(record)) (member, error) {
	j.mu.Lock()
	j.joined++
	m := javaMember{j, fmt.Sprintf("member-%d", j.joined)}
	j.members[m.name] = got
	j.mu.Unlock()
	return m, j.ask(ctx, nil, "join", m.name, group, topic)
}

type javaMember struct {
	j    *javaClient
	name string
}

func (m javaMember) leave() error {
	ctx, cancel := context.WithTimeout(context.Background(), proctest.Patience)
	defer cancel()
	return m.j.ask(ctx, nil, "leave", m.name)
}

// TestJavaChecks runs java/AdminChecks.java and java/ClientChecks.java with the client of either release.
func TestJavaChecks(t *testing.T) {
	t.Parallel()
	cl := proctest.Run(t, proctest.Config{Nodes: 3, Args: []string{"-o", "group.initial.rebalance.delay.ms=0"}})
	for _, profile := range []string{kafka.Server, kafka.PreviousClients} {
		for _, program := range []string{"AdminChecks", "ClientChecks"} {
			t.Run(profile+"/"+program, func(t *testing.T) {
				runChecks(t, profile, program, strings.Join(cl.Bootstrap(), ","), profile+"-"+program+"-")
			})
		}
	}
}

// runChecks runs one program, each of whose lines is the outcome of a check.
func runChecks(t *testing.T, profile, program string, args ...string) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*proctest.Patience)
	defer cancel()
	cmd := javaCommand(ctx, t, profile, append([]string{onlyErrors, program}, args...)...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	for _, line := range lines {
		outcome, rest, _ := strings.Cut(line, "\t")
		name, wrong, _ := strings.Cut(rest, "\t")
		t.Run(name, func(t *testing.T) {
			if outcome != "ok" {
				t.Error(wrong)
			}
		})
	}
	if err != nil || len(lines) < 10 {
		t.Errorf("%s: %v after %d checks", program, err, len(lines))
	}
	if t.Failed() {
		t.Logf("it said:\n%s", errs.String())
	}
}
