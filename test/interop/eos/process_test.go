//go:build eos && linux

package eos

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

// compile returns the class path of an application, with the sources in the directory of that name.
func compile(t *testing.T, profile string) string {
	t.Helper()
	top, err := proctest.Top()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(top, "bin", "java", "eos-"+profile)
	var jars string
	switch profile {
	case kafka.Streams, kafka.MirrorMaker:
		jars, err = kafka.Jars(profile)
	default:
		jars, err = jvm.Resolve("java/pom.xml", profile, dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	classPath, err := jvm.Compile(jars, dir, []string{"-Xlint:all", "-Werror", "-proc:none"}, "java/"+profile+"/*.java")
	if err != nil {
		t.Fatal(err)
	}
	return classPath
}

// newProcess returns an application instance that has not started yet. All its runs share one log.
func newProcess(t *testing.T) *proctest.Process {
	p := &proctest.Process{LogFile: filepath.Join(t.TempDir(), "application.log")}
	p.EndWith(t, "the application")
	return p
}

// launch starts an instance with the arguments of java.
func (r *run) launch(p *proctest.Process, args []string) {
	cmd := exec.Command("java", slices.Concat(jvm.Flags, []string{
		"-Djava.io.tmpdir=" + r.dir, // a killed JVM leaves its temporary files behind
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Dorg.slf4j.simpleLogger.showDateTime=true",
		"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.NetworkClient=error",
		"-Dorg.slf4j.simpleLogger.log.org.apache.flink.metrics=error",
		"-cp", r.classPath,
	}, args)...)
	cmd.SysProcAttr = proctest.DiesWithParent()
	if err := p.Launch(cmd); err != nil {
		r.t.Fatal(err)
	}
}
