//go:build chaos

package chaos

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// sameLogs compares the logs of stopped nodes, which are copies of one another, byte for byte.
func (m *machines) sameLogs(t *testing.T, topics []string) {
	t.Helper()
	for _, topic := range topics {
		dirs := findLogs(t, m.Nodes[0], topic+"-*[0-9]") // not the logs that were set aside
		if len(dirs) == 0 {
			t.Fatalf("no logs of %s", topic)
		}
		for _, dir := range dirs {
			name := filepath.Base(dir)
			var first []byte
			for i, n := range m.Nodes {
				copies := findLogs(t, n, name)
				if len(copies) != 1 {
					t.Fatalf("node %d has these logs of %s: %q", n.ID, name, copies)
				}
				records := batches(t, copies[0])
				if i == 0 {
					first = records
				} else if !bytes.Equal(first, records) {
					at := 0
					for at < min(len(first), len(records)) && first[at] == records[at] {
						at++
					}
					t.Errorf("%s: nodes 1 and %d differ from byte %d on; they have %d and %d", name, n.ID, at, len(first), len(records))
				}
			}
		}
	}
}

// findLogs returns the entries of a node's data directories that match a pattern.
func findLogs(t *testing.T, n *proctest.Node, pattern string) (paths []string) {
	t.Helper()
	for _, dir := range n.LogDirs {
		found, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, found...)
	}
	return paths
}

// batches are those of a partition: the content of its segments, in order.
func batches(t *testing.T, dir string) (all []byte) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(segments)
	for _, s := range segments {
		p, err := os.ReadFile(s)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p...)
	}
	return all
}
