package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestCommands runs the commands of testdata against nodes of this build.
func TestCommands(t *testing.T) {
	if testing.Short() {
		t.Skip("runs whole nodes: not with -short")
	}
	ports := freePorts(t)
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata",
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOME", env.WorkDir)
			env.Setenv("CHRONIK_KAFKA_PORT", strconv.Itoa(ports.kafka[0]))
			env.Setenv("CHRONIK_BOOTSTRAP_SERVER", fmt.Sprintf("localhost:%d", ports.kafka[0]))
			return nil
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"ready":      func(ts *testscript.TestScript, _ bool, _ []string) { waitReadyNodes(ts, ports, 1) },
			"interrupt":  interrupt,
			"waitmember": waitMember,
			"metrics": func(ts *testscript.TestScript, _ bool, _ []string) {
				documentedMetrics(t, ts, ports.kafka[0]+adminPortDistance)
			},
		},
	})
}

// interrupt asks the last of the programs in the background to stop: interrupt NAME. They are a stack, so that NAME
// is for the reader.
func interrupt(ts *testscript.TestScript, _ bool, _ []string) {
	running := ts.BackgroundCmds()
	ts.Check(running[len(running)-1].Process.Signal(syscall.SIGTERM))
}

// waitMember waits until a group has a member that has been given partitions: waitmember GROUP.
func waitMember(ts *testscript.TestScript, _ bool, args []string) {
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		cmd := exec.Command("chronik-server", "group", "describe", args[0])
		cmd.Env = append(os.Environ(), "CHRONIK_BOOTSTRAP_SERVER="+ts.Getenv("CHRONIK_BOOTSTRAP_SERVER"))
		out, err := cmd.CombinedOutput()
		if err == nil && strings.Contains(string(out), ": Stable, 1 member") {
			return
		}
		if time.Now().After(deadline) {
			ts.Fatalf("group %s has no member: %s", args[0], out)
		}
	}
}

var metric = regexp.MustCompile(`\b(?:chronik|kafka)_[a-z_]*[a-z]\b`)

// documentedMetrics checks that a node has the metrics that the documents and the alerts name.
func documentedMetrics(t *testing.T, ts *testscript.TestScript, adminPort int) {
	resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", adminPort))
	ts.Check(err)
	defer resp.Body.Close()
	served, err := io.ReadAll(resp.Body)
	ts.Check(err)
	has := map[string]bool{"kafka_exporter": true, "kafka_import": true, "kafka_cleanshutdown": true} // a program and two files
	// The generated page also has the metrics that appear only once their feature is in use.
	served = append(served, readText(t, top+"/docs/reference/metrics.md")...)
	for _, name := range metric.FindAllString(string(served), -1) {
		has[name] = true
	}
	named := 0
	texts := documents(t)
	texts[alertsFile] = readText(t, alertsFile)
	for file, text := range texts {
		for _, name := range metric.FindAllString(text, -1) {
			named++
			if !has[name] {
				ts.Fatalf("%s names the metric %s, which a node does not have", file, name)
			}
		}
	}
	if named < 20 {
		ts.Fatalf("%d names of metrics were found: are the documents read in the right way?", named)
	}
}
