package tailcache

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestReadsMatchTheFiles(t *testing.T) {
	noise := rand.NewChaCha8([32]byte{})
	rng, c := rand.New(noise), New(4096)
	var files [3]struct {
		data []byte
		last Ref
	}
	outcomes := map[bool]int{}
	for range 10_000 {
		f := &files[rng.IntN(len(files))]
		p := make([]byte, 1+rng.IntN(200))
		_, _ = noise.Read(p)
		pos := int64(len(f.data))
		f.last, f.data = c.Add(f.last, pos, [][]byte{p[:len(p)/2], p[len(p)/2:]}), append(f.data, p...)
		if !c.Read(f.last, p, pos) || c.Read(f.last, p, pos+1) {
			t.Fatalf("the cache does not end with the %d bytes at %d", len(p), pos)
		}

		from := max(0, len(f.data)-1-rng.IntN(2000))
		p = make([]byte, 1+rng.IntN(len(f.data)-from))
		hit := c.Read(f.last, p, int64(from))
		outcomes[hit]++
		if hit && !bytes.HasPrefix(f.data[from:], p) {
			t.Fatalf("the %d bytes at %d differ from the file", len(p), from)
		}
	}
	if min(outcomes[true], outcomes[false]) < 2000 {
		t.Errorf("%d hits and %d misses, want many of both", outcomes[true], outcomes[false])
	}
	if ref := c.Add(0, 0, [][]byte{make([]byte, 4096)}); ref != 0 {
		t.Error("the cache accepted a chunk that is larger than the ring")
	}
}
