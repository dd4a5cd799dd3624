package cli

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// disks is a node with the data directories a, b and c.
type disks struct {
	*secured
	addr    string
	options []string // the node's further arguments
}

// expand replaces @ with the parent of the directories.
func (d *disks) expand(text string) string {
	return strings.ReplaceAll(text, "@", d.dir+string(filepath.Separator))
}

// serve runs the node until all its directories but the offline ones are open and use has returned.
func (d *disks) serve(offline int, use func()) {
	d.t.Helper()
	environ := []string{d.expand("CHRONIK_LOG_DIRS=@a,@b,@c"), "CHRONIK_NODE_ID=0", "CHRONIK_KAFKA_PORT=0", "CHRONIK_ADMIN_ADDR=127.0.0.1:0"}
	code, log := withNode(d.t, environ, append([]string{"standalone"}, d.options...), func(addr string) {
		d.addr = addr
		d.await("cluster disk --format json", `"offline": true`, offline)
		use()
	})
	if code != 0 || d.t.Failed() {
		d.t.Fatalf("exit code %d:\n%s", code, log)
	}
}

func (d *disks) command(line string) (code int, output string) {
	code, out, errs := d.run("", []string{"CHRONIK_BOOTSTRAP_SERVER=" + d.addr}, strings.Fields(d.expand(line))...)
	return code, out + errs
}

func (d *disks) expect(line string, succeeds bool, want ...string) {
	d.t.Helper()
	code, output := d.command(line)
	for _, text := range want {
		if (code == 0) != succeeds || !strings.Contains(output, d.expand(text)) {
			d.t.Errorf("%s: want %q; exit code %d:\n%s", line, text, code, output)
		}
	}
}

// await repeats a command until its output has a text n times.
func (d *disks) await(line, text string, n int) {
	d.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if _, output := d.command(line); strings.Count(output, d.expand(text)) == n {
			return
		} else if d.t.Failed() || time.Now().After(deadline) {
			d.t.Errorf("%s: want %q %d times:\n%s", line, text, n, output)
			return
		}
	}
}

// createInB creates a topic whose two partitions are in the directory b, and leaves a and c cordoned.
func (d *disks) createInB() {
	d.expect("node cordon 0 --dir @a", true, "@a on node 0 is cordoned")
	d.await("cluster disk", "cordoned", 1)
	d.expect("node cordon 0 --dir @c/", true, "@c on node 0 is cordoned")
	d.await("cluster disk", "cordoned", 2)
	d.expect("topic create orders --partitions 2", true, "orders")
	d.await("cluster disk --partitions --topic orders", "@b", 3)
}

func TestDrainADirectory(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.serve(0, func() {
		d.createInB()
		d.expect("node drain 0 --dir @d", false, "has no data directory @d; it has @a, @b, @c")
		d.expect("node drain 7 --dir @b", false, "node 7 is not a broker")
		d.expect("node drain 0 1 --dir @b", false, "specify one node ID")
		d.expect("node drain 0 --dir=", false, "the path is empty")
		d.expect("node drain 0 --dir @b", false, "other directories are cordoned")
		d.expect("node uncordon 0 --dir @c", true, "is active")
		d.await("cluster disk", "cordoned", 1)
		d.expect("node drain 0 --dir @b --dry-run", true, "2 replicas to move", "nothing was changed")
		d.expect("node drain 0 --dir @b --format json --timeout 1m", true, `"finished": true`, `"replicas": 2`, `"metadataDirectory": false`)
		d.expect("node drain 0 --dir @a --dry-run", true, "do not remove this disk")
		d.expect("node drain 0 --dir @b --dry-run", true, "0 replicas to move")
		d.await("cluster disk --partitions --topic orders", "@c", 3)
		d.expect("node uncordon 0 --dir @b", true, "is active")
		d.await("cluster disk", "cordoned", 1)
	})
	d.expect("config validate -o log.dirs=@b,@c", false, "has the node's metadata")
}

func TestADrainWaitsForAnUnverifiedTieredLog(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.options = strings.Fields(d.expand("-o remote.storage.url=file://@store -o remote.log.manager.task.interval.ms=100"))
	if err := os.Mkdir(d.expand("@store"), 0o700); err != nil {
		t.Fatal(err)
	}
	d.serve(0, func() {
		d.createInB()
		d.expect("topic alter orders -c remote.storage.enable=true -c segment.ms=1", true, "orders")
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
			d.run("a\n", nil, "produce", "orders", "-p", "0", "-b", d.addr)
			if _, output := d.command("topic describe orders --format json"); uploaded.MatchString(output) {
				break
			}
		}
	})
	// The node sets a second copy of a log aside, and cannot verify it without the store.
	if err := errors.Join(os.CopyFS(d.expand("@c/orders-0"), os.DirFS(d.expand("@b/orders-0"))), os.RemoveAll(d.expand("@store"))); err != nil {
		t.Fatal(err)
	}
	d.serve(0, func() {
		d.expect("node uncordon 0 --dir @a", true, "is active")
		d.await("cluster disk --partitions --topic orders", "@b", 3)
		d.await("node drain 0 --dir @c --timeout 1s", "waiting: offline or former replicas in the directory may have the last copy", 1)
		d.expect("topic delete orders --yes --timeout 1m", true, "orders")
		d.expect("node drain 0 --dir @c --timeout 1m", true, "@c on node 0 is drained")
	})
}

var uploaded = regexp.MustCompile(`"tieredEnd": [1-9]`)

func TestReplaceADisk(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}, options: []string{"-o", "offsets.topic.num.partitions=1"}}
	d.serve(0, func() {
		d.createInB()
		d.expect("produce orders old -p 0", true, "")
		d.expect("node replace-disk 0 @b", false, "no offline data directory")
		// The controller records a replica's directory after its log is open. A move waits for that.
		d.expect("node uncordon 0 --dir @c", true, "is active")
		d.await("cluster disk", "cordoned", 1)
		d.expect("node drain 0 --dir @b --timeout 1m", true, "@b on node 0 is drained")
		// The offsets topic must be created in a, which survives.
		d.expect("node uncordon 0 --dir @a", true, "is active")
		d.await("cluster disk", "cordoned", 1)
		d.expect("node cordon 0 --dir @c", true, "is cordoned")
		d.await("cluster disk", "cordoned", 2)
		d.expect("group reset billing --topic orders --to-latest --execute --timeout 1m", true, "orders")
		d.expect("node uncordon 0 --dir @c", true, "is active")
		d.await("cluster disk", "cordoned", 1)
		d.expect("node cordon 0 --dir @a", true, "is cordoned")
		d.await("cluster disk", "cordoned", 2)
	})
	if err := os.RemoveAll(d.expand("@c")); err != nil {
		t.Fatal(err)
	}
	d.serve(1, func() {
		d.expect("cluster disk", false, "offline")
		if _, output := d.command("cluster disk"); !strings.Contains(strings.Join(strings.Fields(output), " "), d.expand("@c - - - - offline")) {
			t.Errorf("the offline directory looks empty:\n%s", output)
		}
		d.await("cluster status", "repair or mount the offline or replaced disk of node 0", 1)
		d.await("topic describe orders", "repair or mount the offline or replaced disk of node 0", 1)
		d.expect("partition elect --unclean orders --dry-run", true, "MAY LOSE RECORDS ON", "none available", "without a leader epoch")
		d.expect("node uncordon 0 --dir @a", true, "is active")
		d.await("node drain 0 --dir @c --dry-run", "no other node can supply 2 partitions", 1)
		d.expect("node cordon 0 --dir @a", true, "is cordoned")
		d.expect("node replace-disk 0 @c --dry-run", true, "stay offline: orders:0 orders:1", "nothing was changed")
		d.expect("node cordon 0 --dir @c", true, "is cordoned")
		d.await("node replace-disk 0 @c --dry-run", "stays cordoned", 1)
		d.expect("node uncordon 0 --dir @c", true, "is active")
		d.await("node replace-disk 0 @c --dry-run", "stays cordoned", 0)
		d.expect("cluster disk", false, "offline")
		d.expect("node replace-disk 0 @c --format json", true, "last complete copy of orders:0 orders:1", `"replicas": 2`, `"dryRun": false`)
		d.await("cluster disk", "offline", 0)
		d.expect("node replace-disk 0 @c --accept-loss", false, "all records of orders:0 orders:1 will be lost", "--yes")
		d.await("node replace-disk 0 @c --accept-loss --dry-run", "group \"billing\" has old offsets in orders:0\n", 1)
		d.expect("node replace-disk 0 @c --accept-loss --yes", true, "restart empty: orders:0 orders:1", "a tiered partition keeps its uploaded records",
			"group reset GROUP --topic TOPIC:PARTITION --to-earliest --execute")
		d.await("cluster disk --partitions --topic orders", "@c", 3)
	})
}

func TestUncordonADirectory(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.serve(0, func() {
		d.expect("config set --broker 0 drained.log.dirs=*", true, "changed")
		d.await("cluster status", "drained.log.dirs of node 0 lists *", 1)
		d.expect("node uncordon 0 --dir @b", true, "is active")
		d.expect("config list --broker 0", true, "drained.log.dirs")
		if _, output := d.command("config list --broker 0"); strings.Contains(output, d.expand("@a,@c")) {
			t.Errorf("the other directories are drained:\n%s", output)
		}
		d.expect("config set --broker 0 drained.log.dirs=@a,@b,@c", true, "changed")
		d.await("node list", "cordoned", 1)
		d.expect("node uncordon 0", false, "node uncordon 0 --dir PATH")
	})
}

func TestUncordonADirectoryWithAnotherSpelling(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.options = []string{"-o", d.expand("cordoned.log.dirs=@./b\n@/c")}
	d.serve(0, func() {
		d.await("cluster disk", "cordoned", 2)
		d.expect("node drain 0 --dir @a --dry-run", false, "other directories are cordoned")
		d.expect("node uncordon 0 --dir @b", true, "is active")
		d.await("cluster disk", "cordoned", 1)
	})
}

func TestACordonAcceptsNoNewInvalidEntries(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.options = []string{"-o", d.expand("cordoned.log.dirs=@removed")}
	d.serve(0, func() {
		const set = "config set --broker 0 cordoned.log.dirs="
		d.await("cluster status", "cordoned.log.dirs of node 0 lists @removed", 1)
		d.expect(set+"@b,@typo", false, "which is not a data directory")
		d.expect(set+"@b,@b/", false, "twice")
		d.expect(set+"*,@b", false, "cannot combine")
		d.expect(set+"@removed,@b", true, "changed")
		d.expect(set+"@b", true, "changed")
		d.expect("config unset --broker 0 cordoned.log.dirs", true, "changed")
	})
}

func TestADrainDoesNotCountADirectoryThatIsCordonedUnderItsFormerPath(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.options = []string{"-o", d.expand("cordoned.log.dirs=@b")}
	d.serve(0, func() {})
	for _, paths := range [][2]string{{"@b", "@swap"}, {"@c", "@b"}, {"@swap", "@c"}} {
		if err := os.Rename(d.expand(paths[0]), d.expand(paths[1])); err != nil {
			t.Fatal(err)
		}
	}
	d.serve(0, func() {
		d.await("cluster disk", "cordoned", 2)
		d.expect("node drain 0 --dir @a --dry-run", false, "other directories are cordoned")
		d.expect("node uncordon 0 --dir @c", true, "is cordoned", "former path")
		d.expect("node uncordon 0 --dir @b", true, "is active")
		d.await("node uncordon 0 --dir @c", "is active", 1)
	})
}

func TestAMetadataDirectoryThatLeavesLogDirsAcceptsNoReplicas(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.options = strings.Fields(d.expand("-o log.dirs=@a"))
	d.serve(0, func() {
		d.expect("topic create orders --partitions 1", true, "orders")
		d.await("cluster disk --partitions --topic orders", "orders ", 1)
	})
	d.options = strings.Fields(d.expand("-o log.dirs=@b,@c -o metadata.log.dir=@a -o cordoned.log.dirs=@c"))
	d.serve(0, func() {
		d.await("node drain 0 --dir @b --dry-run", "other directories are cordoned", 1)
		d.expect("node uncordon 0 --dir @a", true, "is cordoned", "add it to log.dirs")
		d.expect("node drain 0 --dir @a --timeout 1m", true, "is drained")
		d.await("cluster disk", "@a", 0)
		d.expect("node drain 0 --dir @a --timeout 1m", true, "0 replicas to move", "do not remove this disk", "is drained")
		d.expect("node uncordon 0 --dir @a", true, "is cordoned", "add it to log.dirs")
	})
}

func TestASeparateMetadataDirectorySwapsItsMountPoint(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	for i, paths := range []string{"-o log.dirs=@b -o metadata.log.dir=@a", "-o log.dirs=@a -o metadata.log.dir=@b"} {
		d.options = strings.Fields(d.expand(paths))
		d.serve(0, func() {
			if i == 0 {
				d.expect("topic create orders --partitions 1", true, "orders")
			}
			d.await("cluster disk --partitions --topic orders", "orders ", 1)
			d.await("cluster disk", "@a", 0)
		})
	}
	const export = "kafka export --write-snapshot @snapshot --yes "
	d.write("server.properties", []byte(d.expand("log.dirs=@a\nmetadata.log.dir=@b\n")))
	for _, swapped := range []string{"--config @server.properties", "-o log.dirs=@a -o metadata.log.dir=@b"} {
		d.expect(export+swapped, false, "has swapped its mount point", "set log.dirs=@b and metadata.log.dir=@a ")
	}
	d.expect(export+"-o log.dirs=@b -o metadata.log.dir=@a", true, "exported;", "log.dirs=@b and metadata.log.dir=@a")
}

func TestAnExportNamesALogDirectoryInMetadataLogDir(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.serve(0, func() {
		d.expect("node cordon 0 --dir @b", true, "is cordoned")
		d.expect("node cordon 0 --dir @c", true, "is cordoned")
		d.await("cluster disk", "cordoned", 2)
		d.expect("topic create orders --partitions 1", true, "orders")
		d.await("cluster disk --partitions --topic orders", "orders ", 1)
	})
	d.expect("kafka export --write-snapshot @snapshot --yes -o log.dirs=@a,@c -o metadata.log.dir=@b", false,
		"add @b to log.dirs, and set metadata.log.dir=@a,")
}

func TestADrainSeesALostDirectoryBehindANewOne(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.options = strings.Fields(d.expand("-o log.dirs=@b,@c -o metadata.log.dir=@a"))
	d.serve(0, func() {
		d.expect("topic create orders --partitions 2", true, "orders")
		d.await("cluster disk --partitions --topic orders", "orders ", 2)
		for _, dir := range []string{"@b", "@c"} { // a move waits until the controller has recorded the directory
			d.expect("node drain 0 --timeout 1m --dir "+dir, true, "is drained")
			d.expect("node uncordon 0 --dir "+dir, true, "is active")
			d.await("cluster disk", "cordoned", 0)
		}
	})
	if err := errors.Join(os.RemoveAll(d.expand("@b")), os.RemoveAll(d.expand("@c"))); err != nil {
		t.Fatal(err)
	}
	d.options = append(d.options, "-o", "replace.disk=true")
	d.serve(1, func() {
		d.expect("node replace-disk 0 @c", true, "is replaced")
		d.await("cluster disk", "offline", 0)
		d.expect("node drain 0 --dir @b --dry-run", true, "to copy from other nodes")
	})
}

func TestConcurrentCommandsKeepEachOthersDirectories(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	both := func(command, output string, cordoned int) {
		var commands sync.WaitGroup
		for _, dir := range []string{"@b", "@c"} {
			commands.Go(func() { d.expect(command+" 0 --dir "+dir, true, output) })
		}
		commands.Wait()
		d.await("cluster disk", "cordoned", cordoned)
	}
	d.serve(0, func() {
		for range 3 {
			both("node drain --no-wait", "has started", 2)
			both("node uncordon", "is active", 0)
		}
	})
}

func TestAnUncordonKeepsAConcurrentChange(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.options = []string{"-o", d.expand("cordoned.log.dirs=@b,@c")}
	d.serve(0, func() {
		for _, c := range []struct {
			setUp, other  string
			before, after int
		}{
			{"config set --broker 0 cordoned.log.dirs=*", "node uncordon", 3, 1},
			{"config unset --broker 0 cordoned.log.dirs", "node uncordon", 2, 0},
			{"config set --broker 0 drained.log.dirs=@b", "node drain --no-wait", 1, 1},
		} {
			for range 3 {
				d.expect(c.setUp, true, "")
				d.await("cluster disk", "cordoned", c.before)
				var commands sync.WaitGroup
				commands.Go(func() { d.expect(c.other+" 0 --dir @c", true, "") })
				commands.Go(func() { d.expect("node uncordon 0 --dir @b", true, "is active") })
				commands.Wait()
				d.await("cluster disk", "cordoned", c.after)
			}
		}
	})
}

func TestADrainWaitsForTopicsThatACLsHide(t *testing.T) {
	t.Parallel()
	d := &disks{secured: &secured{t: t, dir: t.TempDir()}}
	d.options = strings.Fields("-o authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer -o allow.everyone.if.no.acl.found=true")
	d.serve(0, func() {
		d.createInB()
		d.expect("node uncordon 0 --dir @c", true, "is active")
		d.await("cluster disk", "cordoned", 1)
		d.expect("node drain 0 --dir @b --timeout 1m", true, "is drained") // the controller has then recorded the directory
		d.expect("node uncordon 0 --dir @a", true, "is active")
		d.expect("acl create --allow shop --producer --topic orders", true, "created")
	})
	if err := os.RemoveAll(d.expand("@c")); err != nil {
		t.Fatal(err)
	}
	d.serve(1, func() {
		d.expect("node drain 0 --dir @c --dry-run", true, "2 replicas to copy")
		d.await("node drain 0 --dir @c --timeout 1s", "waiting: no other node can supply 2 partitions", 1)
	})
}
