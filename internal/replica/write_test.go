package replica

import (
	"context"
	"testing"

	"github.com/chronik-stream/chronik/internal/storage"
)

func TestWriteWaitsForTheISR(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.shared(1, nil)
		w, err := p.Write(AnyEpoch, []storage.Append{{Batch: b.batch("a", "b")}})
		b.must(err)
		expired, cancel := context.WithCancel(t.Context())
		cancel()
		b.acknowledge(p, 2, 0)
		b.expectErr(w.Wait(expired), ErrTimedOut)
		b.acknowledge(p, 2, 2)
		b.must(w.Wait(expired))
	})
}

func TestWriteBelongsToOneLeaderEpoch(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("t")
		b.settle()
		p := b.partition("t")
		_, epoch := p.LeaderEpoch()
		w, err := p.Write(epoch, []storage.Append{{Batch: b.batch("a")}})
		b.must(err)
		b.fence(1)
		b.unfence(1)
		b.settle()
		b.must(p.CheckLeader(AnyEpoch))
		b.expectErr(w.Wait(t.Context()), ErrNotLeader)
		_, err = p.Write(epoch, []storage.Append{{Batch: b.batch("b")}})
		b.expectErr(err, ErrFencedLeaderEpoch)
	})
}
