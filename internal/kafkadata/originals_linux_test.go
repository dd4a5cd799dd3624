package kafkadata

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

func TestOriginalSpaceOmitsHoles(t *testing.T) {
	const preallocated = 10 << 20
	for _, suffix := range []string{logSuffix, indexSuffix, indexSuffix + ".deleted"} {
		dir := t.TempDir()
		name := filepath.Join(originals(dir), offsetName(0, suffix))
		err := errors.Join(os.Mkdir(originals(dir), 0o700), os.WriteFile(name, []byte("x"), 0o600), os.Truncate(name, preallocated))
		if err != nil {
			t.Fatal(err)
		}
		if space := must(OriginalSpace(t.Context(), vfs.OS{}, dir)); max(space.Total, space.Held) >= preallocated {
			t.Errorf("%s: %+v", suffix, space)
		}
	}
}

func TestFinishDoesNotFollowLinks(t *testing.T) {
	for _, name := range []string{"", "orders-0"} {
		dir, outside := t.TempDir(), t.TempDir()
		link, kept := filepath.Join(originals(dir), name), filepath.Join(outside, "kept")
		err := errors.Join(os.MkdirAll(filepath.Dir(link), 0o700), os.Symlink(outside, link), os.WriteFile(kept, nil, 0o600),
			FinishOther(t.Context(), vfs.OS{}, dir))
		if err != nil || must(vfs.Exists(vfs.OS{}, originals(dir))) || !must(vfs.Exists(vfs.OS{}, kept)) {
			t.Errorf("%s remains, or its target was emptied; error: %v", link, err)
		}
	}
}
