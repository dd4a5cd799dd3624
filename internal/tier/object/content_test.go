package object

import (
	"bytes"
	"io"
	"slices"
	"testing"
	"testing/iotest"
)

func TestContentFailsIfTheBatchesHaveChanged(t *testing.T) {
	b := NewBuilder(0)
	var source []byte
	for i, size := range []int{10, ChunkBytes, 20, 30} {
		batch := data(int64(i), 1, size)
		if err := b.Add(batch); err != nil {
			t.Fatal(err)
		}
		source = append(source, batch...)
	}
	footer, _ := b.Finish(nil)
	if err := iotest.TestReader(b.Content(bytes.NewReader(source), footer), slices.Concat(source, footer)); err != nil {
		t.Fatal(err)
	}
	for _, at := range []int{0, len(source) / 2, len(source) - 1} {
		flipped := slices.Clone(source)
		flipped[at] ^= 1
		for _, changed := range [][]byte{flipped, source[:at]} {
			if got, err := io.ReadAll(b.Content(bytes.NewReader(changed), footer)); err == nil || !bytes.HasPrefix(source, got) {
				t.Errorf("a change at byte %d yields %d bytes and the error %v", at, len(got), err)
			}
		}
	}
}
