package point

import (
	"maps"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestKeptAmong(t *testing.T) {
	kept := metadata.BackupPoint{Cluster: "a.b", ID: 1, Time: 5, Nonce: 7, Partial: true}
	plain, foreign := kept, kept
	plain.ID, foreign.Cluster = 2, "c"
	markers := []string{KeepKey(kept, 1), KeepKey(kept, 2)}
	others := []string{RootKey(kept), RootKey(plain), KeepKey(foreign, 1), KeepKey(plain, 1) + "0", KeptPrefix("a.b") + "notes"}
	got := KeptAmong("a.b", slices.Concat(others, markers))
	if want := (Kept{kept: markers}); !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %v, want %v", got, want)
	}
}
