package offline

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/registry/loss"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// orders opens a data directory with one log, which gets n batches, and returns where that ends and its error.
func orders(t *testing.T, dir string, n int) (end int64, failure error) {
	t.Helper()
	return fillLog(t, dir, "orders", n)
}

// fillLog is orders for any topic.
func fillLog(t *testing.T, dir, topic string, n int) (end int64, failure error) {
	t.Helper()
	d, err := storage.OpenDirectory(storage.DirectoryOptions{FS: vfs.OS{}, Path: dir})
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Recover(context.Background()); err != nil {
		t.Fatal(err)
	}
	l := d.Log(topic, 0)
	if l == nil {
		if l, err = d.Create(storage.LogID{Topic: topic, TopicID: [16]byte{1}}, storage.LogOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for range n {
		one, _ := batches(t)
		if err := l.Append(0, []storage.Append{{Batch: one}}); err != nil {
			t.Fatal(err)
		}
	}
	end, failure = l.End(), l.Err()
	if err := d.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	return end, failure
}

func TestRepairLog(t *testing.T) {
	t.Chdir(t.TempDir())
	if code, _, log := run("repair-log", "."); code == 0 || !strings.Contains(log, "meta.properties") {
		t.Errorf("a directory that is no node's: exit code %d, %s", code, log)
	}
	if err := datadir.SaveMeta(vfs.OS{}, ".", &datadir.Meta{NodeID: 1}); err != nil {
		t.Fatal(err)
	}
	orders(t, ".", 3)
	golden(t, 0, "no log of . is known to be corrupt\n", "repair-log", ".")

	path := filepath.Join("orders-0", "00000000000000000000.log")
	p, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	size := len(p) / 3
	p[size+size/2] ^= 1
	write(t, path, p)
	if err := os.Remove("recovery-point"); err != nil { // else a start does not read what a clean stop has left
		t.Fatal(err)
	}
	if _, err := orders(t, ".", 0); err == nil {
		t.Fatal("the log is not found damaged")
	}
	for _, accept := range []string{"", "--accept"} {
		args := strings.Fields("repair-log . orders-0 " + accept)
		code, out, log := run(args...)
		kind := map[string]string{"": "damaged", "--accept": "repaired"}[accept]
		want := kind + " partition=orders-0 startOffset=0 intactUpTo=2 lostUpTo=4 bytes=" + itoa(size) + " readableRecords=2 reason="
		if code != 0 || !strings.HasPrefix(out, want) || !strings.Contains(out, "lostOffsets=2-3") {
			t.Errorf("%v: exit code %d, %s%s, want %s", args, code, out, log, want)
		}
	}
	if end, err := orders(t, ".", 0); end != 6 || err != nil {
		t.Errorf("after the repair the log ends at %d, %v", end, err)
	}
	if code, _, log := run("repair-log", ".", "orders-0"); code != command.ExitUnhealthy || !strings.Contains(log, "not among the corrupt") {
		t.Errorf("a log that is well: exit code %d, %s", code, log)
	}
	lock, err := datadir.Lock(vfs.OS{}, ".")
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if code, _, log := run("repair-log", "."); code == 0 || !strings.Contains(log, "stop the node") {
		t.Errorf("a directory in use: exit code %d, %s", code, log)
	}
}

func TestRepairLogRecordsTheLossOfSchemas(t *testing.T) {
	for topic, advice := range map[string]string{
		"orders": "", "__schema_registry": "Recover lost schemas", "_schemas": "Repaired topic", "renamed": "Repaired topic",
	} {
		lost := advice != ""
		name := topic + "-0"
		t.Chdir(t.TempDir())
		if err := datadir.SaveMeta(vfs.OS{}, ".", &datadir.Meta{NodeID: 1}); err != nil {
			t.Fatal(err)
		}
		fillLog(t, ".", topic, 3)
		path := filepath.Join(name, "00000000000000000000.log")
		p, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		p[len(p)/2] ^= 1
		if topic == "renamed" {
			copy(p[len(p)/2:], `{"keytype":"SCHEMA"`)
		}
		write(t, path, p)
		for _, accept := range []string{"", "--accept"} {
			code, out, log := run(strings.Fields("repair-log . " + name + " " + accept)...)
			marked := loss.Marked(vfs.OS{}, ".")
			if code != 0 || strings.Contains(log, `follow "`+advice) != lost || marked != (lost && accept != "") {
				t.Errorf("%s %s: exit code %d, marked %t, %s%s", name, accept, code, marked, out, log)
			}
		}
	}
}

func TestRepairLogRecordsTheLossOfTransactions(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := datadir.SaveMeta(vfs.OS{}, ".", &datadir.Meta{NodeID: 1}); err != nil {
		t.Fatal(err)
	}
	fillLog(t, ".", "__transaction_state", 3)
	path := filepath.Join("__transaction_state-0", "00000000000000000000.log")
	p, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	p[len(p)-2] ^= 1
	write(t, path, p)
	for _, accept := range []string{"", "--accept"} {
		code, out, log := run(strings.Fields("repair-log . __transaction_state-0 " + accept)...)
		marked := datadir.TransactionsLost(vfs.OS{}, ".")
		if code != 0 || !strings.Contains(log, "txn find-hanging") || marked != (accept != "") {
			t.Errorf("%q: exit code %d, marked %t, %s%s", accept, code, marked, out, log)
		}
	}
}

func TestRepairLogWarnsOfReadErrors(t *testing.T) {
	dir := t.TempDir()
	if err := datadir.SaveMeta(vfs.OS{}, dir, &datadir.Meta{NodeID: 1}); err != nil {
		t.Fatal(err)
	}
	orders(t, dir, 3)
	disk := vfstest.NewFaults(vfs.OS{})
	disk.Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "orders-0/*.log", Err: syscall.EIO})
	var warnings []string
	warn := func(lines ...string) { warnings = append(warnings, lines...) }
	if err := repairLogs(&dump{out: io.Discard}, disk, dir, "", []string{"orders-0"}, false, warn); err != nil {
		t.Fatal(err)
	}
	if len(warnings) != 1 || !strings.Contains(warnings[0], "of orders-0, which may be intact") {
		t.Errorf("warnings: %q", warnings)
	}
}
