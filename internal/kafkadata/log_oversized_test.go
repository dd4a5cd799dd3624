package kafkadata

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

func TestABatchThatCannotBeCompactedIsReported(t *testing.T) {
	compressed := func(b *record.Builder) { b.Codec = record.Zstd }
	oversized := func(b *record.Builder) { b.Add(firstTime, []byte("large"), make([]byte, record.MaxDecompressed)) }
	f := newFixture(t)
	f.segment(0, batch(0, compressed), batch(2, compressed, oversized))
	for _, c := range []struct {
		policy string
		depth  Depth
		want   bool
	}{{"compact", Full, true}, {"compact", Thorough, false}, {"delete", Full, false}} {
		findings := must(Check(t.Context(), f.fs, Options{Dirs: f.dirs, NodeID: 1, Depth: c.depth, CleanupPolicy: c.policy})).Findings
		if strings.Contains(fmt.Sprint(findings), "offset 2 expands") != c.want || findings.Err() != nil {
			t.Errorf("%+v: got %v", c, findings)
		}
	}
}
