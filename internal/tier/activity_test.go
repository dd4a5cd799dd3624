package tier

import (
	"errors"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

func TestNoFlippedBitChangesAClustersActivity(t *testing.T) {
	store := storetest.NewFaults(storetest.NewMem())
	m := newLeader(store).m
	must(t, m.claim(t.Context(), 0))
	key := ownerKey(m.o.Cluster.Image())
	content, err := objectstore.ReadAll(t.Context(), store, key, manifest.MaxSize)
	must(t, err)
	want, err := LastActivity(t.Context(), store, "c")
	must(t, err)

	store.Inject(storetest.CorruptDownload(0))
	if got, err := LastActivity(t.Context(), store, "c"); got != want || err != nil {
		t.Errorf("after a corrupt download, the activity is %+v: %v", got, err)
	}
	for bit := range 8 * len(content) {
		flipped := slices.Clone(content)
		flipped[bit/8] ^= 1 << (bit % 8)
		must(t, m.put(t.Context(), key, flipped))
		if got, err := LastActivity(t.Context(), store, "c"); got != want && !errors.Is(err, ErrCorruptOwner) {
			t.Fatalf("the activity of %s is %+v: %v", flipped, got, err)
		}
	}
}
