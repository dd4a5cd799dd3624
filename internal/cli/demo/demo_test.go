package demo

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

func TestRecordValuesDiffer(t *testing.T) {
	seen := map[string]bool{}
	for p := range int32(partitions) {
		for n := range 50 {
			v := recordValue(p, n)
			if seen[v] {
				t.Fatalf("two records hold %q", v)
			}
			seen[v] = true
		}
	}
}

// A node that ends by itself makes the demo fail with its last words, and leaves its log to look at.
func TestFailsWithANode(t *testing.T) {
	binary, err := exec.LookPath("false")
	if err != nil {
		t.Skip("there is no program that only fails")
	}
	t.Setenv("TMPDIR", t.TempDir())
	var out bytes.Buffer
	d := &scenario{env: &command.Env{Version: "test"}, binary: binary, out: &out, began: time.Now()}
	if err := d.run(t.Context(), false); !errors.Is(err, command.ErrReported) {
		t.Errorf("it returns %v", err)
	}
	for _, want := range []string{"FAIL after ", "node 1 exited unexpectedly (exit status 1)", "the data and logs of the nodes remain in " + d.dir} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
	if _, err := os.Stat(filepath.Join(d.dir, "node-1.log")); err != nil {
		t.Error(err)
	}
}
