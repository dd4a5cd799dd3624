package mirror_test

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// The other tests rely on the comparison to fail.
func TestUnrelatedLogsDiffer(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		dst.CreateTopic("t", 1, -1)
		awaitCopied(src, dst, "t")
		src.Produce("t", 0, "a")
		dst.Produce("t", 0, "b")
		if differences(src, dst, "t") == nil {
			t.Error("different records compare as equal")
		}
	})
}
