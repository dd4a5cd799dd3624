package storage

import (
	"bytes"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

func TestHeadersAndPartsLocateEveryBatch(t *testing.T) {
	fsys := vfstest.NewMem()
	l, m := filledLog(t, fsys, memDirectory(t, fsys), 300)
	seen := 0
	for from := int64(0); from < m.end; {
		s, err := l.Read(from, m.end, 3*headerWindow, true)
		if err != nil {
			t.Fatal(err)
		}
		var parts []Slice
		for at, header := range s.Headers() {
			if want := m.history[seen+len(parts)].bytes; !bytes.Equal(header, want[:record.HeaderSize]) {
				t.Fatalf("got the header of offset %d, want %d", header.BaseOffset(), want.BaseOffset())
			}
			parts = append(parts, s.Part(at, at+header.Length()))
		}
		from = s.Next
		s.Release()
		for _, p := range parts {
			if got, err := p.ReadBytes(nil); err != nil || !bytes.Equal(got, m.history[seen].bytes) {
				t.Fatalf("batch %d differs: %v", seen, err)
			}
			p.Release()
			seen++
		}
	}
	if seen != len(m.history) {
		t.Errorf("found %d of %d batches", seen, len(m.history))
	}
}
