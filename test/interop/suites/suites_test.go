//go:build linux

package suites

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

var (
	update = flag.Bool("update", false, "add what passes for the first time to testdata and write compatibility.md")
	only   = flag.String("only", "", "run only the top-level tests of a suite that match this regular expression")
)

// selected reports whether -only includes a test or subtest.
func selected(name string) bool {
	top, _, _ := strings.Cut(name, "/")
	return regexp.MustCompile(*only).MatchString(top)
}

// suite is the tests of one module.
type suite struct {
	name, module, pkg string
	how               string   // where it runs, for compatibility.md
	flags             []string // of the build
	patch             []patch
	without           []leftOut // beside those in its file, where it runs in another way
}

// patch is a change to a fixture of a suite.
type patch struct{ file, old, new, why string }

var (
	franzGo = suite{
		name: "franz-go", module: "github.com/twmb/franz-go", pkg: "github.com/twmb/franz-go/pkg/kgo",
		how: "three nodes and three replicas; `KGO_TEST_RECORDS=5000` with and without TLS, and `KGO_TEST_RECORDS=100000` with a restart every 30 s until each node has restarted twice",
	}
	kafkaGo = suite{
		name: "kafka-go", module: "github.com/segmentio/kafka-go", pkg: "github.com/segmentio/kafka-go",
		how: "one node in a network namespace, because the tests expect all partitions on broker 1; `message.max.bytes=200000000`, `group.initial.rebalance.delay.ms=0`; open access on localhost:9092 unless an ACL matches, " +
			"and the fixture's users on localhost:9093; `KAFKA_VERSION=4.0.0`",
		patch: []patch{
			{"reader_test.go", `ConfigName:  "segment.bytes"`, `ConfigName:  "segment.ms"`, "like Kafka 4.0 and later, Chronik rejects segments smaller than 1 MiB"},
			{"reader_test.go", `ConfigValue: "200"`, `ConfigValue: "1"`, "same reason"},
			{"reader_test.go", "\t\tpartitions = 2\n", "\t\tpartitions = 3\n", "the topic has three partitions; with records in only two, the test also fails against Kafka 4.3.1"},
			{"reader_test.go", "conn, err := cg.coordinator()", "cg.config.Topics = []string{config.Topic}; _ = cg.config.Validate(); conn, err := cg.coordinator()", "without its defaults a ConsumerGroup has no dial function, and panics"},
		},
	}
	kafkaGoSASL = suite{
		name: "kafka-go-sasl", module: "github.com/segmentio/kafka-go", pkg: "github.com/segmentio/kafka-go/sasl", how: "the same node",
	}
	saramaFunctional = suite{
		name: "sarama", module: "github.com/IBM/sarama", pkg: "github.com/IBM/sarama", flags: []string{"-tags", "functional"},
		how: "five nodes with the fixture's settings, behind proxies, in a network namespace; `KAFKA_VERSION=4.3.1`; " +
			"a [stand-in](../../test/interop/suites/testdata/docker) for docker controls the nodes and runs Kafka's tools",
	}
	suites = []suite{franzGo, kafkaGo, kafkaGoSASL, saramaFunctional}
)

func TestFranzGo(t *testing.T) {
	bin, dir := franzGo.build(t)
	ca := certstest.New(t, "ca")
	trust, keys := filepath.Join(t.TempDir(), "ca.pem"), filepath.Join(t.TempDir(), "node.pem")
	own := ca.Server("node")
	writeFile(t, trust, string(ca.PEM))
	writeFile(t, keys, string(own.Key)+string(own.Cert))
	run := func(t *testing.T, s suite, cl *proctest.Cluster, records int, env ...string) {
		s.run(t, bin, dir, append([]string{
			"KGO_SEEDS=" + strings.Join(cl.Bootstrap(), ","), "KGO_TEST_RF=3", fmt.Sprintf("KGO_TEST_RECORDS=%d", records), "KGO_LOG_LEVEL=none",
			"KGO_TEST_SCRAM_SEEDS=" + strings.Join(cl.BootstrapOf(logins), ","), "KGO_TEST_SCRAM=admin:secret",
		}, env...)...)
	}
	c := withUsers(proctest.Config{Nodes: 3, Listeners: []string{"SSL"}, Args: []string{"-o", "ssl.keystore.location=" + keys}}, "SCRAM-SHA-256=[name=admin,password=secret]")
	t.Run("Quiet", func(t *testing.T) { run(t, franzGo, proctest.Run(t, c), 5_000) })
	t.Run("TLS", func(t *testing.T) {
		cl := proctest.Run(t, c)
		s := franzGo
		s.without = []leftOut{{"^TestIssue769$", "it has a dialer of its own, which excludes the client's TLS"}}
		run(t, s, cl, 5_000, "KGO_SEEDS="+strings.Join(cl.BootstrapOf("SSL"), ","), "KGO_TEST_TLS=ca:"+trust)
	})
	t.Run("Restarts", func(t *testing.T) {
		cl := proctest.Run(t, c)
		restarts := restartInTurn(t, cl, 30*time.Second)
		for restarts.Load() < 2*int32(len(cl.Nodes)) {
			run(t, franzGo, cl, 100_000)
		}
	})
}

// logins is the listener of clients that log in.
const logins = "SASL_PLAINTEXT"

// withUsers adds that listener to a configuration, and users as kafka-storage --add-scram takes them.
func withUsers(c proctest.Config, users string) proctest.Config {
	c.Listeners = append(c.Listeners, logins)
	c.Args = append(c.Args, "-o", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512")
	c.Env = append(c.Env, "CHRONIK_INITIAL_USERS="+users)
	return c
}

// restartInTurn restarts a node every so often, as an operator does, one after the other, until the test ends. It counts them.
func restartInTurn(t *testing.T, cl *proctest.Cluster, every time.Duration) *atomic.Int32 {
	ctx, cancel := context.WithCancel(context.Background())
	done, restarts := make(chan struct{}), new(atomic.Int32)
	t.Cleanup(func() {
		cancel()
		<-done
	})
	go func() {
		defer close(done)
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			n := cl.Nodes[int(restarts.Load())%len(cl.Nodes)]
			ready, cancel := context.WithTimeout(context.Background(), proctest.Patience)
			if err := errors.Join(n.Stop(), n.Start(), n.WaitReady(ready)); err != nil {
				t.Errorf("restart of node %d: %v", n.ID, err)
			}
			cancel()
			restarts.Add(1)
		}
	}()
	return restarts
}

func TestKafkaGo(t *testing.T) {
	bin, dir := kafkaGo.build(t)
	binSASL, dirSASL := kafkaGoSASL.build(t)
	inNamespace(t, func(t *testing.T) {
		proctest.Run(t, withUsers(proctest.Config{ // as in its own fixture
			Nodes:  1,
			Places: []proctest.Place{{KafkaPort: 9092, Ports: map[string]int{logins: 9093}}},
			Args: []string{
				"-o", "message.max.bytes=200000000", "-o", "group.initial.rebalance.delay.ms=0",
				"-o", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "-o", "allow.everyone.if.no.acl.found=true",
			},
		}, "SCRAM-SHA-256=[name=adminplain,password=admin-secret] SCRAM-SHA-256=[name=adminscram256,password=admin-secret-256] SCRAM-SHA-512=[name=adminscram512,password=admin-secret-512]"))
		kafkaGo.run(t, bin, dir, "KAFKA_VERSION=4.0.0") // it makes the topic that the other needs
		kafkaGoSASL.run(t, binSASL, dirSASL, "KAFKA_VERSION=4.0.0")
	})
}

func TestSarama(t *testing.T) {
	tools := kafkaTools(t) // Maven cannot download them inside the namespace
	bin, dir := saramaFunctional.build(t)
	inNamespace(t, func(t *testing.T) {
		c := proctest.Config{Nodes: 5}
		for _, property := range []string{ // as in its own fixture
			"default.replication.factor=2", "offsets.topic.replication.factor=2", "transaction.state.log.replication.factor=2",
			"auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0",
			"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
		} {
			c.Args = append(c.Args, "-o", property)
		}
		upstream := map[string][2]string{}
		for i := 1; i <= c.Nodes; i++ {
			port := 29090 + i
			c.Places = append(c.Places, proctest.Place{Addr: "127.0.0.2", Advertised: "127.0.0.1", KafkaPort: port, Args: []string{"-o", fmt.Sprintf("broker.rack=%d", i)}})
			upstream[fmt.Sprintf("kafka%d", i)] = [2]string{fmt.Sprintf("127.0.0.1:%d", port), fmt.Sprintf("127.0.0.2:%d", port)}
		}
		cl := proctest.Run(t, c)
		serveProxies(t, "127.0.0.1:8474", upstream)
		saramaFunctional.run(t, bin, dir, "KAFKA_VERSION=4.3.1", "TEST_CONTAINERS="+serveContainers(t, cl), "PATH="+tools+":"+os.Getenv("PATH"))
	})
}

// kafkaTools makes a directory with testdata/docker and the tools of Kafka that sarama's tests run through docker.
func kafkaTools(t *testing.T) string {
	t.Helper()
	jars, err := kafka.Jars(kafka.Server)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	scripts := map[string]string{"docker": readFile(t, "testdata/docker")}
	for tool, class := range map[string]string{
		"kafka-console-producer": "ConsoleProducer", "kafka-console-consumer": "consumer.ConsoleConsumer", "kafka-verifiable-consumer": "VerifiableConsumer",
	} {
		scripts[tool+".sh"] = fmt.Sprintf("#!/bin/sh\nexec java %s -cp '%s' org.apache.kafka.tools.%s \"$@\"\n", strings.Join(jvm.Flags, " "), jars, class)
	}
	for name, text := range scripts {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// build compiles the tests of the suite as its module ships them, but for the patches, and returns the
// binary and the directory to run it in.
func (s suite) build(t *testing.T) (bin, dir string) {
	t.Helper()
	if testing.Short() {
		t.Skip("other people's suites take minutes")
	}
	top, err := proctest.Top()
	if err != nil {
		t.Fatal(err)
	}
	bin = filepath.Join(top, "bin", "suites", s.name+".test")
	if os.Getenv(namespaceMark) == "" {
		if err := os.MkdirAll(filepath.Dir(bin), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(strings.TrimSuffix(bin, ".test") + ".out"); err != nil {
			t.Fatal(err)
		}
	}
	shipped := strings.TrimSpace(command(t, "go", "list", "-m", "-f", "{{.Dir}}", s.module))
	rel := strings.TrimPrefix(strings.TrimPrefix(s.pkg, s.module), "/")
	if s.patch == nil {
		if os.Getenv(namespaceMark) == "" {
			command(t, "go", append(append([]string{"test", "-c", "-o", bin}, s.flags...), s.pkg)...)
		}
		return bin, filepath.Join(shipped, rel)
	}
	patched := filepath.Join(top, "bin", "suites", s.name)
	if os.Getenv(namespaceMark) != "" {
		return bin, filepath.Join(patched, rel)
	}
	s.copyPatched(t, shipped, patched)
	mod := filepath.Join(top, "bin", "suites", s.name+".mod")
	text := strings.ReplaceAll(readFile(t, "go.mod"), "=> ../../..", "=> "+top) + "\nreplace " + s.module + " => " + patched + "\n"
	writeFile(t, mod, text)
	writeFile(t, strings.TrimSuffix(mod, ".mod")+".sum", readFile(t, "go.sum"))
	command(t, "go", append(append([]string{"test", "-c", "-mod=mod", "-modfile=" + mod, "-o", bin}, s.flags...), s.pkg)...)
	return bin, filepath.Join(patched, rel)
}

// copyPatched copies the module's files and applies the patches.
func (s suite) copyPatched(t *testing.T, from, to string) {
	t.Helper()
	if err := os.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	err := filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(from, path)
		if d.IsDir() {
			return os.MkdirAll(filepath.Join(to, rel), 0o755)
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, rel), data, 0o644)
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range s.patch {
		text := readFile(t, filepath.Join(to, p.file))
		if !strings.Contains(text, p.old) {
			t.Fatalf("%s has no %q to patch", p.file, p.old)
		}
		writeFile(t, filepath.Join(to, p.file), strings.ReplaceAll(text, p.old, p.new))
	}
}

var result = regexp.MustCompile(`^\s*--- (PASS|FAIL|SKIP): (\S+)`)

// outcomes are the names of tests and subtests.
type outcomes struct{ passed, failed, skipped map[string]bool }

// run runs the suite and holds what passes against its list, and what does not against the reasons to leave
// it out: every test is in one of the two. What fails is run a second time: these tests are written for a
// machine of their own, and some bound a wait tightly.
func (s suite) run(t *testing.T, bin, dir string, env ...string) {
	t.Helper()
	var patterns []string
	for _, l := range s.leftOut(t) {
		patterns = append(patterns, l.pattern)
	}
	skip := "-test.skip=" + strings.Join(patterns, "|") // nothing, if there are none
	got := s.execute(t, bin, dir, env, skip, "-test.run="+*only)
	if len(got.failed) > 0 {
		again := map[string]bool{}
		for name := range got.failed {
			top, _, _ := strings.Cut(name, "/")
			again["^"+top+"$"] = true
		}
		t.Logf("run again: %s", slices.Sorted(maps.Keys(got.failed)))
		second := s.execute(t, bin, dir, env, skip, "-test.run="+strings.Join(slices.Sorted(maps.Keys(again)), "|"))
		maps.Copy(got.passed, second.passed)
	}
	s.compare(t, got)
}

// compare holds what was seen against the lists, and writes the list of those that pass with -update.
func (s suite) compare(t *testing.T, all outcomes) {
	t.Helper()
	for name := range all.failed {
		if !all.passed[name] {
			t.Errorf("%s of %s fails (see bin/suites/%s.out)", name, s.name, s.name)
		}
	}
	for name := range all.skipped {
		if !all.passed[name] {
			t.Errorf("%s of %s skips itself, and %s has no reason", name, s.name, s.file("leftout"))
		}
	}
	for _, name := range s.names(t) {
		seen := all.passed[name] || all.failed[name] || all.skipped[name]
		if !seen && selected(name) && !matches(s.leftOut(t), name) {
			t.Errorf("%s of %s was not run, and %s has no reason", name, s.name, s.file("leftout"))
		}
	}
	list := s.list(t)
	for _, name := range list {
		if !all.passed[name] && selected(name) && !matches(s.without, name) {
			t.Errorf("%s of %s no longer passes (see bin/suites/%s.out)", name, s.name, s.name)
		}
	}
	var grown []string
	for name := range all.passed {
		if !slices.Contains(list, name) && !covered(name, all.passed, list) {
			grown = append(grown, name)
		}
	}
	sort.Strings(grown)
	t.Logf("%s: %d tests in the list, %d more pass", s.name, len(list), len(grown))
	switch {
	case len(grown) > 0 && !*update:
		t.Errorf("these pass now; run with -update: %s", strings.Join(grown, " "))
	case len(grown) > 0:
		list = append(list, grown...)
		sort.Strings(list)
		writeFile(t, s.file("passes"), strings.Join(list, "\n")+"\n")
	}
}

var declared = regexp.MustCompile(`(?m)^func (Test[A-Z0-9_]\w*)\(\w+ \*testing\.T\)`)

// names are all tests of the suite.
func (s suite) names(t *testing.T) (names []string) {
	t.Helper()
	const files = "{{range .TestGoFiles}}{{$.Dir}}/{{.}}\n{{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{.}}\n{{end}}"
	for _, file := range strings.Fields(command(t, "go", append(append([]string{"list"}, s.flags...), "-f", files, s.pkg)...)) {
		for _, m := range declared.FindAllStringSubmatch(readFile(t, file), -1) {
			names = append(names, m[1])
		}
	}
	if len(names) == 0 {
		t.Fatalf("%s has no tests: are they found in the right way?", s.pkg)
	}
	return names
}

// execute runs the binary, keeps what it prints in a file, and returns how the tests ended.
func (s suite) execute(t *testing.T, bin, dir string, env []string, args ...string) outcomes {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, bin, append([]string{"-test.v", "-test.timeout=14m"}, args...)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	t.Logf("%s: %v", filepath.Base(bin), err)
	log, openErr := os.OpenFile(strings.TrimSuffix(bin, ".test")+".out", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if openErr != nil {
		t.Fatal(openErr)
	}
	defer log.Close()
	if _, err := log.Write(out); err != nil {
		t.Fatal(err)
	}
	got := outcomes{map[string]bool{}, map[string]bool{}, map[string]bool{}}
	for _, line := range strings.Split(string(out), "\n") {
		if m := result.FindStringSubmatch(line); m != nil {
			map[string]map[string]bool{"PASS": got.passed, "FAIL": got.failed, "SKIP": got.skipped}[m[1]][m[2]] = true
		}
	}
	return got
}

// covered tells whether an ancestor of a subtest stands for it. The name of a subtest may have slashes of its own.
func covered(name string, passed map[string]bool, list []string) bool {
	for i := range len(name) {
		if name[i] == '/' && (passed[name[:i]] || slices.Contains(list, name[:i])) {
			return true
		}
	}
	return false
}

func (s suite) file(kind string) string { return filepath.Join("testdata", s.name+"."+kind) }

func (s suite) list(t *testing.T) []string {
	data, err := os.ReadFile(s.file("passes"))
	if err != nil && !*update {
		t.Fatal(err)
	}
	return strings.Fields(string(data))
}

// leftOut is a pattern of go test's -skip, and why.
type leftOut struct{ pattern, why string }

func matches(all []leftOut, name string) bool {
	return slices.ContainsFunc(all, func(l leftOut) bool { return regexp.MustCompile(l.pattern).MatchString(name) })
}

func (s suite) leftOut(t *testing.T) []leftOut {
	t.Helper()
	var all []leftOut
	for line := range strings.Lines(readFile(t, s.file("leftout"))) {
		pattern, why, ok := strings.Cut(strings.TrimSpace(line), "\t")
		if !ok {
			t.Fatalf("%s: %q has no reason", s.file("leftout"), line)
		}
		all = append(all, leftOut{pattern, why})
	}
	return append(all, s.without...)
}

const namespaceMark = "TEST_IN_NAMESPACE"

// inNamespace runs the body in a network namespace of its own, where every port is free, by running
// this test alone in a child process. It needs root.
func inNamespace(t *testing.T, body func(t *testing.T)) {
	t.Helper()
	if os.Getenv(namespaceMark) != "" {
		command(t, "ip", "link", "set", "lo", "up")
		body(t)
		return
	}
	if _, err := proctest.Binary(); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=16m", fmt.Sprintf("-update=%v", *update), "-only="+*only)
	cmd.Env = append(os.Environ(), namespaceMark+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatalf("the test in a new network namespace, which needs root: %v", err)
	}
}

func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, out, errs.String())
	}
	return string(out)
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
