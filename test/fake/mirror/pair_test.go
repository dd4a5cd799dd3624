package mirror_test

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// The other tests rely on the comparison to fail.
func TestUnrelatedLogsDiffer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.createTopic("t", 1)
		dst.createTopic("t", 1)
		awaitCopied(src, dst, "t")
		src.produce("t", 0, "a")
		dst.produce("t", 0, "b")
		if differences(src, dst, "t") == nil {
			t.Error("different records compare as equal")
		}
	})
}
