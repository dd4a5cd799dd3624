package tier

import (
	"bytes"
	"context"
	"io"
	"testing"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// noisyStore flips the bits of the next mask in each download.
type noisyStore struct {
	objectstore.Store
	masks []byte
}

func (s *noisyStore) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	p := make([]byte, length)
	err := objectstore.ReadAt(ctx, s.Store, key, p, off)
	if len(s.masks) > 0 {
		p[0], s.masks = p[0]^s.masks[0], s.masks[1:]
	}
	return io.NopCloser(bytes.NewReader(p)), err
}

func TestACorruptDownloadIsNoCorruptObject(t *testing.T) {
	records, builder := record.NewBuilder(), object.NewBuilder(0)
	records.Add(0, nil, []byte("value"))
	batch, err := records.Build()
	must(t, err)
	must(t, builder.Add(batch))
	footer, info := builder.Finish(nil)
	store := storetest.NewMem()
	must(t, objectstore.PutBytes(t.Context(), store, "key", append(batch, footer...)))
	o := manifest.Object{Extent: manifest.Extent{End: 1}, Size: info.Size, IndexSize: info.FooterSize}

	for name, test := range map[string]struct {
		masks          []byte // the footer is read first
		fails, corrupt bool
	}{
		"footer once":        {masks: []byte{1}},
		"footer differently": {masks: []byte{1, 2}, fails: true},
		"footer always":      {masks: []byte{1, 1}, fails: true, corrupt: true},
		"chunk once":         {masks: []byte{0, 1}},
		"chunk differently":  {masks: []byte{0, 1, 2}, fails: true},
		"chunk always":       {masks: []byte{0, 1, 1}, fails: true, corrupt: true},
	} {
		err := storedObject{t.Context(), newLeader(&noisyStore{store, test.masks}).m, "key"}.verify(o)
		if (err != nil) != test.fails || isFault(err) != test.corrupt {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
