package offline

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/registry/loss"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

// logAfterPowerLoss creates a log whose last two batches are only in the WAL, and returns its end offset.
func logAfterPowerLoss(t *testing.T, topic string) int64 {
	t.Helper()
	t.Chdir(t.TempDir())
	records, _ := fillLog(t, ".", topic, 1)
	w := wal.New(wal.Options{FS: vfs.OS{}, Dir: ".", MaxFrame: 4096, MaxHeld: 1, Replace: func(name string, p []byte) error {
		return vfs.ReplaceFile(vfs.OS{}, name, p)
	}})
	err := errors.Join(datadir.SaveMeta(vfs.OS{}, ".", &datadir.Meta{NodeID: 1}), w.Prepare())
	for i := int64(1); i < 3 && err == nil; i++ {
		b, _ := batches(t)
		b.SetBaseOffset(i * records)
		w.Add(&wal.Entry{Key: wal.Key{Topic: topic}, TopicID: [16]byte{1}, Position: i * int64(len(b)), End: b.LastOffset() + 1, Data: b})
		err = w.Commit()
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return 3 * records
}

func wantOutput(t *testing.T, wantCode int, want string, args ...string) {
	t.Helper()
	if code, out, log := run(args...); code != wantCode || !strings.Contains(out+log, want) {
		t.Errorf("%v: exit code %d, want %d and %q in:\n%s%s", args, code, wantCode, want, out, log)
	}
}

func TestToolsKnowTheWAL(t *testing.T) {
	end := logAfterPowerLoss(t, "orders")
	wantOutput(t, 0, "entry frame=4096 partition=orders-0 segment=0", "dump-log", wal.FileName)
	wantOutput(t, 0, fmt.Sprintf("pending endOffset=%d", end), "dump-log", "orders-0", "--verify")
	wantOutput(t, 0, "no log of . is known to be corrupt", "repair-log", ".", "--accept")
	wantOutput(t, 1, "cannot read", "dump-log", wal.FileName)
	if got, err := orders(t, ".", 0); got != end || err != nil {
		t.Errorf("the log ends at %d, want %d; error %v", got, end, err)
	}
}

func clearFirstFrame(t *testing.T) {
	t.Helper()
	p, err := os.ReadFile(wal.FileName)
	if err != nil {
		t.Fatal(err)
	}
	clear(p[:512])
	if err := os.WriteFile(wal.FileName, p, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestSalvageRecordsTheLossOfSchemas(t *testing.T) {
	logAfterPowerLoss(t, "__schema_registry")
	clearFirstFrame(t)
	wantOutput(t, 0, "Recover lost schemas", "repair-log", ".", "--accept")
	if !loss.Marked(vfs.OS{}, ".") {
		t.Error("the registry may assign the IDs of the lost entries again")
	}
}

func TestRepairACorruptWAL(t *testing.T) {
	logAfterPowerLoss(t, "orders")
	clearFirstFrame(t)
	wantOutput(t, 1, "the committed frame at byte 0 is invalid", "dump-log", wal.FileName)
	wantOutput(t, 1, "without partition names", "repair-log", ".", "orders-0", "--accept")
	wantOutput(t, 0, "damaged file=shared.wal", "repair-log", ".")
	wantOutput(t, 0, `partition=orders-0 restoredRecords=2 endOffset=6 lost="offsets 2 to 3"`, "repair-log", ".")
	wantOutput(t, 0, "repaired file=shared.wal", "repair-log", ".", "--accept")
	if end, err := orders(t, ".", 0); end != 6 || err != nil {
		t.Errorf("the log ends at %d, want 6; error %v", end, err)
	}
}

func TestRepairLogPointsToTheOtherDirectories(t *testing.T) {
	for name, members := range map[string][]datadir.Member{"secondary": nil, "metadata": {{ID: [16]byte{1}, Path: "/a"}, {ID: [16]byte{2}, Path: "/b"}}} {
		dir, meta := t.TempDir(), &datadir.Meta{NodeID: 1, DirectoryID: [16]byte{1}}
		if name == "secondary" {
			meta.Owner = [16]byte{2}
		}
		if err := errors.Join(datadir.SaveMeta(vfs.OS{}, dir, meta), datadir.SaveMembers(vfs.OS{}, dir, members)); err != nil {
			t.Fatal(err)
		}
		wantOutput(t, 0, "repeat the command for the others", "repair-log", dir)
		wantOutput(t, 3, "repeat the command for the others", "repair-log", dir, "orders-0")
	}
}
