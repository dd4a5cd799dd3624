//go:build deploy && linux

package deploy

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

const (
	top = "../.."
	// patience only ends a test that would otherwise hang.
	patience = 4 * time.Minute
)

// prepared is the directory that prepare.sh has filled.
var prepared = os.Getenv("TEST_DEPLOY_DIR")

// TestMain runs the tests in a separate network namespace, where the default ports are free and no traffic can leave.
func TestMain(m *testing.M) {
	if prepared == "" {
		log.Fatal("TEST_DEPLOY_DIR is not set; run make deploy-test")
	}
	if err := hosts.Isolate(); err != nil {
		log.Fatal(err)
	}
	os.Setenv("CONTAINERS_CONF", filepath.Join(prepared, "containers.conf"))
	os.Setenv("CONTAINERS_STORAGE_CONF", filepath.Join(prepared, "storage.conf"))
	os.Exit(m.Run())
}

// command is a program with its leading arguments.
type command []string

var podman = command{"podman"}

func (c command) with(args ...string) command { return slices.Concat(c, args) }

// try returns the standard output. An error includes both outputs.
func (c command) try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	defer cancel()
	c = c.with(args...)
	cmd := exec.CommandContext(ctx, c[0], c[1:]...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(c, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (c command) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.try(args...)
	must(t, err)
	return out
}

// decode parses the command's JSON output.
func (c command) decode(t *testing.T, into any, args ...string) {
	t.Helper()
	must(t, json.Unmarshal([]byte(c.run(t, args...)), into))
}

// fails checks that the command fails with a message.
func (c command) fails(t *testing.T, message string, args ...string) {
	t.Helper()
	_, err := c.try(args...)
	if _, out, _ := strings.Cut(fmt.Sprint(err), "\n"); !strings.Contains(out, message) {
		t.Errorf("%v: got %v, want a failure with %q", args, err, message)
	}
}

// await repeats the command until it succeeds.
func (c command) await(t *testing.T, args ...string) {
	t.Helper()
	eventually(t, func() error {
		_, err := c.try(args...)
		return err
	})
}

// start runs the command until the test ends, and returns its process ID.
func (c command) start(t *testing.T, args ...string) int {
	t.Helper()
	c = c.with(args...)
	ctx, cancel := context.WithCancel(context.Background()) // t.Context would end before the later cleanups that need it
	cmd := exec.CommandContext(ctx, c[0], c[1:]...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &out, 20*time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // it reports the signal
		if t.Failed() {
			t.Logf("last output of %s:\n%s", c[0], out.Bytes()[max(0, out.Len()-1500):])
		}
	})
	must(t, cmd.Start())
	return cmd.Process.Pid
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, text string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}

func eventually(t *testing.T, condition func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for err := condition(); err != nil; err = condition() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
	}
}

// get returns the body of a response with the status 200.
func get(client *http.Client, url string) ([]byte, error) {
	response, err := client.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, response.Status, body)
	}
	return body, err
}

// artifact returns the only prepared file that matches a pattern.
func artifact(t *testing.T, pattern string) string {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(prepared, pattern))
	if len(files) != 1 {
		t.Fatalf("%s matches %v, want one file", pattern, files)
	}
	return files[0]
}

// unpackArchive returns the binary of the release archive.
func unpackArchive(t *testing.T) command {
	t.Helper()
	dir := t.TempDir()
	command{"tar"}.run(t, "-C", dir, "--strip-components=1", "-xf", artifact(t, "dist/*.tar.gz"))
	return command{filepath.Join(dir, "chronik-server")}
}

// useContainers removes all containers and volumes of the tests' store now, and again when the test ends.
func useContainers(t *testing.T) {
	t.Helper()
	remove := func() {
		podman.run(t, "rm", "--all", "--force", "--time=0")
		podman.run(t, "volume", "rm", "--all")
	}
	remove()
	t.Cleanup(func() {
		if t.Failed() {
			for name := range strings.FieldsSeq(podman.run(t, "ps", "--all", "--format={{.Names}}")) {
				out, _ := exec.Command("podman", "logs", "--tail=12", name).CombinedOutput()
				t.Logf("last output of %s:\n%s", name, out)
			}
		}
		remove()
	})
}

// ledger lists the records that were acknowledged for the topic "orders".
type ledger []string

// exchange writes a record to each of three partitions with each client. Every client must then read all records so far.
func (l *ledger) exchange(t *testing.T, clients ...command) {
	t.Helper()
	if len(*l) == 0 {
		clients[0].run(t, "topic", "create", "orders", "-p", "3", "--timeout=1m")
	}
	for _, client := range clients {
		for partition := range 3 {
			record := fmt.Sprintf("record-%03d", len(*l))
			client.run(t, "produce", "orders", record, "-p", fmt.Sprint(partition), "--timeout=1m")
			*l = append(*l, record)
		}
	}
	for _, client := range clients {
		got := slices.Sorted(strings.FieldsSeq(client.run(t, "consume", "orders", "--timeout=1m")))
		if !slices.Equal(got, *l) {
			t.Fatalf("%v read %v, want %v", client, got, *l)
		}
	}
}
