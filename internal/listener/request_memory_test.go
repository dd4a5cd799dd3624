package listener

import (
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

// A large request waits until others have given back their memory, and nobody closes it: it blocks nobody. However long that takes, it is not late afterwards.
func TestALargeRequestWaitsForItsMemory(t *testing.T) {
	for _, wait := range []time.Duration{5 * time.Second, 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			f := inBubble(t, nil)
			defer f.stop()
			const others = 40 << 20
			f.l.account.Force(others)
			time.AfterFunc(wait, func() { f.l.account.Give(others) })
			began, payload := time.Now(), strings.Repeat("x", 7<<20)
			c, large := f.dial(), request(keyEcho, payload)
			var sending sync.WaitGroup
			defer sending.Wait()
			defer c.Close()
			sending.Go(func() {
				_, _ = c.Write(large[:5<<20])
				time.Sleep(3 * tickTime) // for the sweep to look
				_, _ = c.Write(large[5<<20:])
			})
			expect(t, c, payload)
			if d := time.Since(began); d < wait {
				t.Errorf("it had its memory after %v", d)
			}
		})
	}
}

// A steady stream of small requests, which would always hold most of the memory, leaves a large one its turn.
func TestALargeRequestGetsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inBubble(t, func(o *Options) { o.Memory = memory.New(16 * readBuffer) })
		var clients sync.WaitGroup
		defer clients.Wait()
		defer f.stop()
		small := request(keyEcho, strings.Repeat("y", 50_000))
		for i := range 30 {
			c := f.dial()
			clients.Go(func() {
				defer c.Close()
				time.Sleep(time.Duration(i) * 10 * time.Millisecond)
				for answer := make([]byte, len(small)-4); ; {
					if _, err := c.Write(small[:40_000]); err != nil {
						return
					}
					time.Sleep(300 * time.Millisecond)
					if _, err := c.Write(small[40_000:]); err != nil {
						return
					}
					if _, err := io.ReadFull(c, answer); err != nil {
						return
					}
				}
			})
		}
		time.Sleep(time.Second)
		c := f.dial()
		defer c.Close()
		began, payload := time.Now(), strings.Repeat("x", 600_000)
		clients.Go(func() { _, _ = c.Write(request(keyEcho, payload)) })
		expect(t, c, payload)
		if d := time.Since(began); d > 3*time.Second {
			t.Errorf("it waited %v", d)
		}
	})
}
