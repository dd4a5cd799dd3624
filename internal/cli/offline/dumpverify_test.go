package offline

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestVerifyFindsWhatTheCRCDoesNotCover(t *testing.T) {
	one, _ := batches(t)
	t.Chdir(t.TempDir())
	d, err := storage.OpenDirectory(storage.DirectoryOptions{FS: vfs.OS{}, Path: "."})
	if err != nil || d.Recover(t.Context()) != nil {
		t.Fatal("cannot open the directory", err)
	}
	l, err := d.Create(storage.LogID{Topic: "orders", TopicID: [16]byte{1}}, storage.LogOptions{SegmentBytes: int32(2 * len(one))})
	for i := 0; i < 6 && err == nil; i++ {
		err = l.Append(0, []storage.Append{{Batch: one}})
	}
	if err := errors.Join(err, d.Close(t.Context())); err != nil {
		t.Fatal(err)
	}
	const remove = -1
	for _, c := range []struct {
		segment, flip int
		want          string
	}{
		{0, remove, "offsets 0 to 3"},
		{4, remove, "offsets 4 to 7"},
		{8, remove, "offsets 8 to 11"},
		{8, len(one) + 6, "offsets 10 to 11: record: corrupt batch: base offset"},
		{8, len(one) + 15, "offsets 10 to 11: record: corrupt batch: leader epoch"},
	} {
		wantOutput(t, 0, "state=ok", "dump-log", "orders-0", "--verify")
		path := fmt.Sprintf("orders-0/%020d.log", c.segment)
		intact, err := os.ReadFile(path)
		if err := errors.Join(err, os.Remove(path)); err != nil {
			t.Fatal(err)
		}
		if c.flip != remove {
			intact[c.flip] ^= 1
			write(t, path, intact)
			intact[c.flip] ^= 1
		}
		wantOutput(t, 1, c.want, "dump-log", "orders-0", "--verify")
		write(t, path, intact)
	}
}
