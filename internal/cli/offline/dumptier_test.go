package offline

import (
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

func TestDumpTieredObjects(t *testing.T) {
	t.Chdir(t.TempDir())
	b := record.NewBuilder()
	b.BaseOffset = 5
	b.Add(1000, nil, []byte("hello"))
	batch, builder := build(t, b), object.NewBuilder(5)
	if err := builder.Add(batch); err != nil {
		t.Fatal(err)
	}
	footer, info := builder.Finish([]record.AbortedTxn{{ProducerID: 7, First: 2}})
	objects := []manifest.Object{{
		Name: metadata.ObjectName{Cluster: "c", Version: 1}, Size: info.Size, IndexSize: info.FooterSize,
		Extent: manifest.Extent{Start: 5, End: 6, Bytes: int64(len(batch)), MaxTimestamp: 1000},
	}}
	root := (&manifest.Root{Start: 5, Tail: objects, Epochs: []manifest.Epoch{{Epoch: 3, Start: 5}}}).Encode()
	write(t, "0/a.data", batch, footer)
	write(t, "0/a.page", manifest.EncodePage(objects))
	write(t, "0/a.manifest", root)
	expect := func(code int, args string, wants ...string) string {
		t.Helper()
		got, out, log := run(strings.Fields("dump-log " + args)...)
		if got != code || slices.ContainsFunc(wants, func(want string) bool { return !strings.Contains(out, want) }) {
			t.Errorf("%s: exit code %d, want %q in\n%s%s", args, got, wants, out, log)
		}
		return out
	}
	expect(0, "0/a.data --records", "first=5 last=5 bytes=73 maxTimestamp=1000 chunks=1", "aborted producerId=7 first=2\n", "hello")
	expect(0, "0/a.manifest", "0000.data cluster=c first=5 last=5", "epoch leaderEpoch=3 first=5")
	if out := expect(0, "0 --verify", "object file=", "page file=", "manifest file="); strings.Count(out, "\n") != 3 {
		t.Errorf("want one line per file:\n%s", out)
	}

	write(t, "0/b.data", batch, footer[:len(footer)-1])
	batch[7]++ // the base offset, which only the chunk's checksum covers
	write(t, "0/a.data", batch, footer)
	write(t, "0/a.manifest", root[:len(root)-1])
	expect(command.ExitFailed, "0 --verify", "(offsets 5 to 5) has CRC-32C", "truncated", "corrupt manifest")
}
