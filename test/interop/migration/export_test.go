//go:build migration && linux

package migration

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// export follows the manual: it checks all nodes, replacing a stale snapshot, and then converts them.
func (c *cluster) export(flags ...string) (report string) {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "cluster.snapshot")
	for i, n := range c.nodes {
		before := checksums(c.t, n.Dir)
		out, _ := c.chronikOn(n, "kafka", "export", "--dry-run", "--snapshot", file).CombinedOutput()
		if i == 0 || strings.Contains(string(out), "the snapshot is stale") {
			c.offline(n, append([]string{"export", "--dry-run", "--write-snapshot", file}, flags...)...)
		}
		if changed := before.differences(checksums(c.t, n.Dir)); len(changed) > 0 {
			c.t.Errorf("a dry run changed %v", changed)
		}
	}
	for _, n := range c.nodes {
		report = c.offline(n, "export", "--yes", "--snapshot", file)
	}
	c.t.Log(report)
	return report
}

func checksums(t *testing.T, dir string) facts {
	sums := facts{}
	check(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		sums[path] = fmt.Sprint(sha256.Sum256(content))
		return err
	}))
	return sums
}

// A cluster that never ran Kafka becomes a dynamic quorum with a separate metadata directory.
func TestExport(t *testing.T) {
	c := newCluster(t, latest, 1)
	n := c.nodes[0]
	check(t, n.Configure("controller.quorum.voters", "controller.quorum.bootstrap.servers="+n.ControllerAddr, "metadata.log.dir=metadata"))

	c.startChronik()
	c.workload("").start()
	want := c.observe()
	c.stop(syscall.SIGTERM)
	report := c.export("--controller-listener", "CONTROLLER")
	c.startKafka()
	c.expect(want, report)
	c.workload("").finish()

	want = c.observe()
	c.stop(syscall.SIGTERM)
	report = c.offline(c.nodes[0], "check")
	c.startImport()
	c.expect(want, report)
}

// importAndUndo runs Chronik on the directories of a stopped Kafka, and restores them byte for byte.
func (c *cluster) importAndUndo() {
	var before []facts
	for _, n := range c.nodes {
		before = append(before, checksums(c.t, n.Dir))
	}
	c.startImport()
	c.workload("").finish()
	c.stop(syscall.SIGTERM)
	for i, n := range c.nodes {
		if logs, _ := filepath.Glob(filepath.Join(n.Dir, "data*", "kafka.original", "__consumer_offsets-*")); len(logs) == 0 ||
			filepath.Dir(logs[0]) == filepath.Dir(logs[len(logs)-1]) {
			c.t.Errorf("node %d has not imported logs from both directories: %v", n.ID, logs)
		}
		c.offline(n, "undo", "--accept")
		if changed := before[i].differences(checksums(c.t, n.Dir)); len(changed) > 0 {
			c.t.Errorf("undo did not restore %v", changed)
		}
	}
}

// Each stage finishes the work of the previous one, and starts its own on new topics. Each broker has two directories.
func TestRoundTrip(t *testing.T) {
	c := newCluster(t, latest, 3)
	for _, n := range c.nodes {
		check(t, n.Configure("log.dirs=data,data2"))
	}
	toChronik := func() string {
		report := c.offline(c.nodes[0], "check")
		c.startImport()
		return report
	}
	toKafka := func() string {
		report := c.export()
		c.startKafka()
		return report
	}
	c.format()
	c.startKafka()
	prefix := ""
	c.workload(prefix).start()
	for stage, migrate := range []func() string{toChronik, toKafka, toChronik} {
		want := c.observe()
		if c.stop(syscall.SIGTERM); stage == 0 {
			c.importAndUndo()
		}
		c.expect(want, migrate())
		c.workload(prefix).finish()
		prefix = fmt.Sprintf("stage%d-", stage+2)
		c.workload(prefix).start()
	}
}
