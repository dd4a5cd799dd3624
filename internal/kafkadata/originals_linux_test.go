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
		if space := must(OriginalSpace(vfs.OS{}, dir)); max(space.Total, space.Held) >= preallocated {
			t.Errorf("%s: %+v", suffix, space)
		}
	}
}
