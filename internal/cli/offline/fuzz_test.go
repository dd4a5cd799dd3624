package offline

import (
	"bytes"
	"encoding/json"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// FuzzDump gives arbitrary files to dump-log. For machines every line it writes is an object; it shows the same places that cannot be
// read in every format, and ends.
func FuzzDump(f *testing.F) {
	names, err := filepath.Glob("../../record/testdata/golden/*.batch")
	if err != nil || len(names) == 0 {
		f.Fatal(len(names), err)
	}
	for _, name := range names[:min(len(names), 6)] {
		p, err := vfs.ReadFile(vfs.OS{}, name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(p, true)
		f.Add(p[:len(p)-1], false)
	}
	f.Fuzz(func(t *testing.T, p []byte, offsets bool) {
		fsys := vfstest.NewMem()
		if err := fsys.MkdirAll("d"); err != nil {
			t.Fatal(err)
		}
		const path, aborted = "d/00000000000000000000.log", "d/00000000000000000000.txnindex"
		for _, name := range []string{path, "d/00000000000000000000.index", "d/00000000000000000000.timeindex", aborted} {
			file, err := fsys.Create(name)
			if err == nil {
				_, err = file.WriteAt(p, 0)
			}
			if err != nil {
				t.Fatal(err)
			}
			file.Close()
		}
		var bad []int
		for _, format := range []string{"table", "json", "name"} {
			var out bytes.Buffer
			d := &dump{fs: fsys, out: &out, format: format, records: !offsets}
			if offsets {
				d.decode = offsetsRecord
			}
			if err := d.segment(path, 0); err != nil {
				t.Fatal(err)
			}
			if err := d.txnIndex(aborted, 0); err != nil {
				t.Fatal(err)
			}
			bad = append(bad, d.bad)
			if format != "json" {
				continue
			}
			for line := range strings.Lines(out.String()) {
				if !json.Valid([]byte(line)) {
					t.Fatalf("no object: %q", line)
				}
			}
		}
		if bad[0] != bad[1] || bad[0] != bad[2] {
			t.Fatalf("places that cannot be read: %v", bad)
		}
		d := &dump{fs: fsys, out: io.Discard, format: "json"}
		if err := d.verify(path); err != nil {
			t.Fatal(err)
		}
	})
}
