package storage

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/storage/segment"
)

func TestExtentsEndAtATornWriteButNotAtCorruption(t *testing.T) {
	fsys := tenBatches(t)
	if extents, err := ReadExtents(fsys, dataDir); err != nil || extents[0].End != 20 {
		t.Fatalf("the extents are %v, %v, want the end 20", extents, err)
	}
	const inLength = 9
	batchSize := int64(len(fileContent(t, fsys, at(0, logSuffix))) / 10)
	flip(t, fsys, at(0, logSuffix), 7*batchSize+inLength)
	if extents, err := ReadExtents(fsys, dataDir); !segment.IsCorrupt(err) {
		t.Errorf("with a corrupt flushed batch, the extents are %v, %v", extents, err)
	}
	nothingKnown(t, fsys)
	if extents, err := ReadExtents(fsys, dataDir); err != nil || extents[0].End != 14 {
		t.Errorf("with a torn write, the extents are %v, %v, want the end 14", extents, err)
	}
}
