package replica

import (
	"testing"
	"time"
)

const holdTimeout = 300 * time.Millisecond

func TestAHoldStopsTheHighWatermarkUntilItIsReleased(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("a")
		b.settle()
		p := b.partition("a")
		committed := b.append(p, "before")
		b.settle()

		b.m.Hold(1, holdTimeout)
		end := b.append(p, "during")
		b.settle()
		if p.Tenure().Acknowledged(end, true) || !p.Tenure().Acknowledged(end, false) {
			t.Error("a hold must delay acks=all, and not the flush")
		}
		_, err := b.m.Release(2)
		b.expectErr(err, ErrHoldEnded)
		held, err := b.m.Release(1)
		if err != nil || len(held) != 1 || held[0].End != committed || !p.Tenure().Acknowledged(end, true) {
			t.Fatalf("released %+v, %v; the high watermark is %d", held, err, p.HighWatermark())
		}
	})
}

func TestAHoldEndsByItself(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("a")
		b.settle()
		p := b.partition("a")
		b.m.Hold(1, holdTimeout)
		end := b.append(p, "during")
		time.Sleep(holdTimeout / 2)
		b.m.Hold(2, holdTimeout)
		time.Sleep(holdTimeout / 2)
		b.settle()
		if !p.Tenure().Acknowledged(end, true) {
			t.Error("the high watermark is still held")
		}
		for _, cut := range []uint64{1, 2} {
			_, err := b.m.Release(cut)
			b.expectErr(err, ErrHoldEnded)
		}
	})
}

func TestAHoldReportsTheLogStartFromBeforeIt(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("a")
		b.settle()
		p := b.partition("a")
		end := b.append(p, "consumed after the cut")
		b.settle()
		log, _, err := p.LeaderLog(-1)
		b.must(err)

		b.m.Hold(1, holdTimeout)
		b.must(log.TrimBefore(end))
		held, err := b.m.Release(1)
		if err != nil || len(held) != 1 || held[0].Start != 0 || log.Start() != end {
			t.Fatalf("released %+v, %v; the log starts at %d", held, err, log.Start())
		}
	})
}
