//go:build eos && linux

package eos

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

// compile returns the class path of a profile of java/pom.xml, with the sources in the directory of that name.
func compile(t *testing.T, profile string) string {
	t.Helper()
	top, err := proctest.Top()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(top, "bin", "java", "eos-"+profile)
	jars, err := jvm.Resolve("java/pom.xml", profile, dir)
	if err != nil {
		t.Fatal(err)
	}
	classPath, err := jvm.Compile(jars, dir, []string{"-Xlint:all", "-Werror", "-proc:none"}, "java/"+profile+"/*.java")
	if err != nil {
		t.Fatal(err)
	}
	return classPath
}

// process is a JVM that can be killed and started again. All its runs share one log.
type process struct {
	t     *testing.T
	flags []string
	log   *os.File

	cmd  *exec.Cmd
	done chan struct{} // closed when cmd has exited
}

func newProcess(t *testing.T, dir, classPath string) *process {
	log, err := os.Create(filepath.Join(dir, "application.log"))
	if err != nil {
		t.Fatal(err)
	}
	// A killed JVM leaves its temporary files behind, so they go to the test's directory.
	p := &process{t: t, log: log, flags: slices.Concat(jvm.Flags, []string{
		"-Djava.io.tmpdir=" + dir, "-XX:-UsePerfData", "-cp", classPath,
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Dorg.slf4j.simpleLogger.showDateTime=true",
		"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.NetworkClient=error",
		"-Dorg.slf4j.simpleLogger.log.org.apache.flink.metrics=error",
	})}
	t.Cleanup(func() {
		p.kill()
		log.Close()
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("end of the application's log:\n%s", text[max(0, len(text)-32<<10):])
		}
	})
	return p
}

func (p *process) start(args []string) {
	cmd := exec.Command("java", slices.Concat(p.flags, args)...)
	cmd.Stdout, cmd.Stderr = p.log, p.log
	cmd.SysProcAttr = diesWithTest
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	done := make(chan struct{})
	p.cmd, p.done = cmd, done
	go func() {
		_ = cmd.Wait()
		close(done)
	}()
}

// diesWithTest keeps a test binary that times out from leaving processes behind.
var diesWithTest = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

func (p *process) signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }

func (p *process) kill() {
	if p.cmd != nil {
		p.signal(os.Kill)
		<-p.done
	}
}

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}
