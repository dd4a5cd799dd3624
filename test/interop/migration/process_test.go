//go:build migration && linux

package migration

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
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

// application returns a command that runs one of the programs in the directory java.
func application(t *testing.T, class string, args ...string) *exec.Cmd {
	t.Helper()
	top, err := proctest.Top()
	check(t, err)
	jars, err := kafka.Jars(kafka.Streams)
	check(t, err)
	classPath, err := jvm.Compile(jars, filepath.Join(top, "bin", "java", "migration"), []string{"-proc:none"}, "java/*.java")
	check(t, err)
	return exec.Command("java", slices.Concat(jvm.Flags, []string{
		"-Djava.io.tmpdir=" + t.TempDir(), "-cp", classPath,
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Dorg.slf4j.simpleLogger.showDateTime=true",
		"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.NetworkClient=error", class,
	}, args)...)
}

func binary(t *testing.T) string {
	t.Helper()
	bin, err := proctest.Binary()
	check(t, err)
	return bin
}

func chronik(t *testing.T, args ...string) *exec.Cmd { return exec.Command(binary(t), args...) }
