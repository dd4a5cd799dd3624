package tier

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// Producer 7 has an aborted transaction at offsets 0 to 2, and a committed one at 3 to 4. Offsets 1 and 2 share a chunk.
func TestACopyOmitsACorruptChunkOnlyWithConsent(t *testing.T) {
	builder := object.NewBuilder(0)
	var content []byte
	for offset := range int64(5) {
		records := record.NewBuilder()
		records.ProducerID, records.Transactional = 7, true
		records.Add(offset, nil, make([]byte, object.ChunkBytes/2))
		b, err := records.Build()
		must(t, err)
		if offset == 2 || offset == 4 {
			b = record.NewMarker(7, 0, record.Marker{Commit: offset == 4}, offset)
		}
		b.SetBaseOffset(offset)
		must(t, builder.Add(b))
		content = append(content, b...)
	}
	footer, info := builder.Finish([]record.AbortedTxn{{ProducerID: 7}})
	content = append(content, footer...)
	content[len(content)/2] ^= 1
	o := manifest.Object{Name: metadata.ObjectName{Cluster: "source"}, Extent: manifest.Extent{End: 5}, Size: info.Size, IndexSize: info.FooterSize}

	store := storetest.NewFaults(storetest.NewMem())
	v := viewOf(newLeader(store))
	v.m.o.FS, v.m.o.SpoolDir, v.m.o.Logger = vfstest.NewMem(), "/copies", slog.New(slog.DiscardHandler)
	v.m.o.Settings = func() config.Tiering { return config.Tiering{CopyBytesPerSecond: math.MaxInt64} }
	must(t, objectstore.PutBytes(t.Context(), store, v.id.Key(o.Name, manifest.KindData), content))
	_, err := v.copyObject(t.Context(), v.id, o, 0)
	if lost, _ := errors.AsType[object.Losses](err); len(lost) != 1 || lost[0].Start != 1 || lost[0].End != 3 {
		t.Fatalf("without consent, the error is %#v", err)
	}

	v.m.SetConsent(func(_ manifest.Partition, start, end int64) bool { return start == 1 && end == 3 })
	store.Inject(storetest.CorruptDownload(0))
	if _, err := v.copyObject(t.Context(), v.id, o, 0); !errors.Is(err, objectstore.ErrUnreliable) {
		t.Fatalf("after a corrupt download of an intact chunk, the error is %v", err)
	}
	copied, err := v.copyObject(t.Context(), v.id, o, 0)
	must(t, err)
	content, err = objectstore.ReadAll(t.Context(), store, v.id.Key(copied.Name, manifest.KindData), copied.Size)
	must(t, err)
	index, err := object.ReadIndex(bytes.NewReader(content), copied.Size)
	must(t, err)
	var got []string
	for _, c := range index.Chunks {
		for b, err := range c.Batches(content[c.Pos:][:c.Size]) {
			must(t, err)
			got = append(got, fmt.Sprintf("%d marker=%t aborted=%d", b.BaseOffset(), b.IsControl(), len(index.AbortedIn(b.BaseOffset(), b.BaseOffset()+1))))
		}
	}
	want := []string{"0 marker=false aborted=1", "2 marker=true aborted=1", "3 marker=false aborted=0", "4 marker=true aborted=0"}
	if !slices.Equal(got, want) {
		t.Errorf("the copy has %q, want %q", got, want)
	}
	if left, err := v.m.o.FS.ReadDir(v.m.o.SpoolDir); err != nil || len(left) > 0 {
		t.Errorf("the temporary files are %v, %v", left, err)
	}
}
