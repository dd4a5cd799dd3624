package replication

import "testing"

func TestABufferIsUsedAgainWithinTheShare(t *testing.T) {
	const large = 1 << 20
	for _, c := range []struct {
		name          string
		first, second int // bytes of records
		share         int
		same          bool
	}{
		{"a small answer after a large one", large, 100, 8 * large, true},
		{"a somewhat larger one", large, 2 * large, 8 * large, true},
		{"a much larger one", large, 2*large + 1, 8 * large, false},
		{"a small one, with a small share", large, 100, leastShare, false},
		{"a larger one, with a small share", large, large + 1, leastShare, false},
		{"a small one after catching up", 8 * large, 100, 8 * large, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBuffers(64 * large)
			use := func(n int) *byte {
				p, err := b.get(t.Context(), n, c.share)
				if err != nil {
					t.Fatal(err)
				}
				defer b.put(p)
				if used := int(b.account.Used()); len(p) != n || used != cap(p) || used >= max(n, c.share)+bufferStep {
					t.Errorf("for %d bytes a buffer of %d, with room for %d; %d are counted", n, len(p), cap(p), used)
				}
				return &p[0]
			}
			if same := use(c.first) == use(c.second); same != c.same {
				t.Errorf("the same memory: %t", same)
			}
		})
	}
}
