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

// complete answers a request that was left to the test with n bytes.
func complete(s *Slot, n int) {
	s.Buf = sized(make([]byte, n))
	c := s.Client()
	s.Done()
	c.Flush()
}

// TestResponsesBehindOneThatWaitsAreCharged: complete responses behind one that is not ready are taken from the account, and
// given back however the connection ends.
func TestResponsesBehindOneThatWaitsAreCharged(t *testing.T) {
	for what, end := range map[string]func(f *fixture, c io.ReadCloser){
		"answered":        func(_ *fixture, c io.ReadCloser) { go io.Copy(io.Discard, c) },
		"the client goes": func(_ *fixture, c io.ReadCloser) { c.Close() },
		"stop":            func(f *fixture, _ io.ReadCloser) { f.stop() },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := inBubble(t, nil)
				defer f.stop()
				c := f.dial()
				defer c.Close()
				const behind, size = 5, 1 << 20
				for range 1 + behind {
					send(t, c, request(keyLater, "later"))
				}
				first := <-f.h.later
				for range behind {
					complete(<-f.h.later, size)
				}
				if used := f.l.account.Used(); used < behind*size-maxKeptBuf || used > 2*behind*size {
					t.Errorf("%d bytes are charged for %d", used, behind*size)
				}
				end(f, c)
				synctest.Wait()
				complete(first, 10)
				synctest.Wait()
				if used := f.l.account.Used(); used != 0 {
					t.Errorf("%d bytes are charged for nothing", used)
				}
			})
		})
	}
}

// TestResponsesBehindOneThatWaitsStarveNobody: when they have used up the memory, their connection is not read and is closed
// soon, also if the requests that it had sent before are all answered at once.
func TestResponsesBehindOneThatWaitsStarveNobody(t *testing.T) {
	const size = 1 << 20
	for what, ask := range map[string]func(t *testing.T, f *fixture, c io.Writer){
		"read": func(_ *testing.T, _ *fixture, c io.Writer) {
			go func() {
				for range 2 * maxInFlight {
					if _, err := c.Write(request(keyEcho, strings.Repeat("x", size))); err != nil {
						return
					}
				}
			}()
		},
		"under way": func(t *testing.T, f *fixture, c io.Writer) {
			for range maxInFlight - 1 {
				if _, err := c.Write(request(keyLater, "later")); err != nil {
					t.Error(err)
				}
			}
			for range maxInFlight - 1 {
				complete(<-f.h.later, size)
			}
		},
		"while the reader is busy": func(t *testing.T, f *fixture, c io.Writer) {
			for range 5 {
				if _, err := c.Write(request(keyLater, "later")); err != nil {
					t.Error(err)
				}
				complete(<-f.h.later, size)
			}
			if _, err := c.Write(request(keyBlocking, "alone")); err != nil {
				t.Error(err)
			}
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := inBubble(t, func(o *Options) { o.Memory = memory.New(8 * size) })
				defer f.stop()
				letGo := sync.OnceFunc(func() { close(f.h.gate) })
				defer letGo()
				c, other := f.dial(), f.dial()
				defer c.Close()
				defer other.Close()
				send(t, c, request(keyLater, "first"))
				first := <-f.h.later
				ask(t, f, c)
				synctest.Wait()
				if used := f.l.account.Used(); used > 10*size {
					t.Errorf("%d bytes are charged to one client of %d for all", used, f.l.account.Limit())
				}
				began := time.Now()
				if err := other.SetDeadline(began.Add(time.Minute)); err != nil {
					t.Error(err)
				}
				for _, n := range []int{10, 100_000, size} {
					payload := strings.Repeat("y", n)
					send(t, other, request(keyEcho, payload))
					expect(t, other, payload)
				}
				expectClosed(t, c)
				if d := time.Since(began); d > 3*time.Second {
					t.Errorf("others have waited, or it was left open, for %v", d)
				}
				letGo()
				complete(first, 10)
				synctest.Wait()
				if used := f.l.account.Used(); used != 0 {
					t.Errorf("%d bytes are charged for nothing", used)
				}
			})
		})
	}
}
