//go:build migration && linux

package migration

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// process is a program that runs until it is stopped or the test ends.
type process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when cmd has exited
}

// start runs cmd with its output in a file, whose end a failed test prints.
func start(t *testing.T, name string, cmd *exec.Cmd) *process {
	t.Helper()
	log, err := os.CreateTemp(t.ArtifactDir(), name+"-*.log")
	check(t, err)
	defer log.Close()
	if cmd.Stderr = log; cmd.Stdout == nil {
		cmd.Stdout = log
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, cmd.Start())
	p := &process{cmd: cmd, done: make(chan struct{})}
	go func() {
		_ = cmd.Wait()
		close(p.done)
	}()
	t.Cleanup(func() {
		p.signal(os.Kill)
		<-p.done
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("end of the log of %s:\n%s", name, text[max(0, len(text)-4<<10):])
		}
	})
	return p
}

func (p *process) signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// run returns the output of a command that must succeed.
func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%.100q: %v\n%s", cmd.Args, err, out)
	}
	return string(out)
}

func copyTree(t *testing.T, from, to string) {
	t.Helper()
	run(t, exec.Command("cp", "--archive", "--sparse=always", "--no-target-directory", from, to))
}

// classPaths holds the profiles of java/pom.xml that have been resolved.
var classPaths = map[string]string{}

// classPath returns the jars of a profile, and the compiled sources in the directory of that name.
func classPath(t *testing.T, profile string) string {
	t.Helper()
	if classPaths[profile] == "" {
		top, err := proctest.Top()
		check(t, err)
		dir := filepath.Join(top, "bin", "java", "migration-"+profile)
		jars, err := jvm.Resolve("java/pom.xml", profile, dir)
		check(t, err)
		classPaths[profile], err = jvm.Compile(jars, dir, []string{"-proc:none"}, "java/"+profile+"/*.java")
		check(t, err)
	}
	return classPaths[profile]
}

func java(t *testing.T, profile string, args ...string) *exec.Cmd {
	return exec.Command("java", slices.Concat(jvm.Flags, []string{
		"-XX:-UsePerfData", "-Djava.io.tmpdir=" + t.TempDir(), "-cp", classPath(t, profile),
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Dorg.slf4j.simpleLogger.showDateTime=true",
		"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.NetworkClient=error",
	}, args)...)
}

func chronik(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	bin, err := proctest.Binary()
	check(t, err)
	return exec.Command(bin, args...)
}
