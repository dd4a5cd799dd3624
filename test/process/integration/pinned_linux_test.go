package integration

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// A node locks its program and the store of its metadata log in memory, or says that it may not.
func TestANodeIsLockedInMemory(t *testing.T) {
	t.Parallel()
	n := proctest.Run(t, proctest.Config{Nodes: 1}).Nodes[0]
	if log := n.Log(); strings.Contains(log, "memlock_error=") {
		if !strings.Contains(log, "mlock2: ") {
			t.Fatalf("it is not the system that refuses:\n%s", log)
		}
		t.Skip("this user may not lock so much")
	}
	program, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", n.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	mappings, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps", n.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{program, "/raft.db"} {
		locked := regexp.MustCompile(regexp.QuoteMeta(file) + `\n(?:[A-Z].*\n)*VmFlags:.* lo `)
		if !locked.Match(mappings) {
			t.Errorf("no mapping of %s is locked", file)
		}
	}
}
