// Package surface checks that the names which scripts, dashboards and configuration files depend on survive from
// one release to the next: commands, flags, properties, environment variables, JSON fields, table columns, exit
// codes, metrics, audit fields, the log lines of a Raft election, and files on disk.
//
// testdata has one list per release. A build may add names, but it must keep every name on every list. Never
// edit a list to make the test pass. Record a new one from the commit of a release:
//
//	go test ./test/process/surface -record VERSION
package surface

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

var record = flag.String("record", "", "write the surface of this build to testdata/`VERSION`.txt")

func TestReleasedNamesAreKept(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the binary and runs a cluster")
	}
	bin, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	current := surface{}
	current.addCommand(t, bin)
	current.addProperties()
	current.addSource(t)
	current.addCluster(t, bin)
	if *record != "" {
		if err := os.WriteFile(filepath.Join("testdata", *record+".txt"), []byte(current.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	lists, err := filepath.Glob(filepath.Join("testdata", "*.txt"))
	if err != nil || len(lists) == 0 {
		t.Fatalf("no recorded release in testdata: %v", err)
	}
	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			t.Fatal(err)
		}
		if lost := parse(string(text)).without(current); len(lost) > 0 {
			t.Errorf("this build removes or renames names in %s:\n%s", list, lost)
		}
	}
}

func TestOnlyRemovalsAreReported(t *testing.T) {
	released := parse("flags a: --x --y\nflags b: --x\nmetrics: m\n")
	current := parse("flags a: --x --z\nflags c: --x\nmetrics: m n\n")
	if got, want := released.without(current).String(), "flags a: --y\nflags b: --x\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// surface maps a subject, such as "flags topic create", to a set of names. Its text form has one subject per line.
type surface map[string]map[string]bool

func (s surface) add(subject string, names ...string) {
	for _, name := range names {
		if s[subject] == nil {
			s[subject] = map[string]bool{}
		}
		s[subject][strings.ReplaceAll(name, " ", "·")] = true
	}
}

// without returns the names that other lacks.
func (s surface) without(other surface) surface {
	rest := surface{}
	for subject, names := range s {
		for name := range names {
			if !other[subject][name] {
				rest.add(subject, name)
			}
		}
	}
	return rest
}

func (s surface) String() string {
	var b strings.Builder
	for _, subject := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintf(&b, "%s: %s\n", subject, strings.Join(slices.Sorted(maps.Keys(s[subject])), " "))
	}
	return b.String()
}

func parse(text string) surface {
	s := surface{}
	for line := range strings.Lines(text) {
		subject, names, _ := strings.Cut(line, ": ")
		s.add(subject, strings.Fields(names)...)
	}
	return s
}
