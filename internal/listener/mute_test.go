package listener

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

// TestMuteLosesNothing: requests of every size that were read ahead, in part or whole, are served when the mute is over.
func TestMuteLosesNothing(t *testing.T) {
	both(t, nil, func(t *testing.T, f *fixture) {
		c := f.dial()
		defer c.Close()
		var want []string
		var all []byte
		for i, n := range []int{4, 100, 5000, readBuffer / 2, readBuffer - 12, 10, 10, readBuffer, 3 * readBuffer, 7, 1 << 20, 40_000, 40_000, 40_000, 9} {
			s := strings.Repeat(string(rune('a'+i)), n)
			want = append(want, s)
			all = append(all, request([]int{keyMute, keyEcho, keyPut}[i%3], s)...)
		}
		go func() { _, _ = c.Write(all) }()
		expect(t, c, want...)
	})
}

// TestMuteWhileMemoryGetsShort: when the mute is over, the only buffer that is left is too small for what was read ahead.
func TestMuteWhileMemoryGetsShort(t *testing.T) {
	f := overTCP(t, nil)
	defer f.stop()
	const mute = 300 * time.Millisecond
	f.h.mu.Lock()
	f.h.mute = mute
	f.h.mu.Unlock()
	c := f.dial()
	defer c.Close()
	large, sent := strings.Repeat("x", 1<<20), strings.Repeat("0123456789", 200_000)
	send(t, c, request(keyEcho, large))
	expect(t, c, large)
	send(t, c, request(keyBlocking, "alone")) // so that all of what follows is read at once
	rest := request(keyEcho, sent)
	send(t, c, request(keyMute, "mute"), rest[:600_000])
	f.h.gate <- struct{}{}
	expect(t, c, "alone", "mute")
	taken := f.l.account.Limit() * 3 / 4 // what is left is for small frames
	f.l.account.Force(taken)
	time.AfterFunc(2*mute, func() { f.l.account.Give(taken) })
	send(t, c, rest[600_000:])
	expect(t, c, sent)
}

// TestMute: the response comes at once, and the next request is served when the mute is over.
func TestMute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inBubble(t, nil)
		defer f.stop()
		c := f.dial()
		defer c.Close()
		began := time.Now()
		at := func(want time.Duration) {
			t.Helper()
			if got := time.Since(began); got != want {
				t.Errorf("after %s, want %s", got, want)
			}
		}
		send(t, c, request(keyMute, "one"), request(keyEcho, "two"))
		expect(t, c, "one")
		at(0)
		expect(t, c, "two")
		at(muteTime)

		// A mute while the reader waits for the next request, by the goroutine that completes a response; the longest counts.
		send(t, c, request(keyLater, "three"))
		slot := <-f.h.later
		synctest.Wait()
		cl := slot.Client()
		cl.Mute(time.Minute)
		cl.Mute(time.Second)
		slot.Done()
		cl.Flush()
		expect(t, c, "three")
		at(muteTime)
		time.Sleep(50 * time.Second)
		send(t, c, request(keyEcho, "four"))
		expect(t, c, "four")
		at(muteTime + time.Minute)

		// The time in which a request is not read does not count as the client's.
		send(t, c, request(keyMute, "five"), request(keyEcho, "six")[:6])
		expect(t, c, "five")
		cl.Mute(5 * time.Minute)
		time.Sleep(5*time.Minute + 10*time.Second)
		send(t, c, request(keyEcho, "six")[6:])
		expect(t, c, "six")
	})
}

// TestMutedConnectionsHoldNoBuffer: a connection keeps what was read ahead through its first mute only, however much the client sends.
func TestMutedConnectionsHoldNoBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inBubble(t, nil)
		defer f.stop()
		const large = 100_000
		connections := int64(20)
		if testing.Short() {
			connections = 3
		}
		for range connections {
			c := f.dial()
			defer c.Close()
			go func() {
				for i := range 100 {
					if _, err := c.Write(request(keyMute, strings.Repeat("x", large+i))); err != nil {
						return
					}
				}
			}()
			go func() {
				for buf := make([]byte, large); ; {
					if _, err := c.Read(buf); err != nil {
						return
					}
				}
			}()
		}
		synctest.Wait()
		if used := f.l.account.Used(); used > connections*readBuffer*5/4 {
			t.Errorf("%d bytes at first", used)
		}
		for range 10 {
			time.Sleep(muteTime)
			synctest.Wait()
		}
		if used := f.l.account.Used(); used != 0 {
			t.Errorf("%d muted connections hold %d bytes", connections, used)
		}
		for range 20 * exactReads { // until all is served
			time.Sleep(muteTime)
		}
		f.h.mu.Lock()
		defer f.h.mu.Unlock()
		if f.h.settled < int(connections)*100 {
			t.Errorf("%d requests were served", f.h.settled)
		}
	})
}

// TestMuteEndsWithTheConnection: a stop, a close and the idle timeout end a muted connection as any other.
func TestMuteEndsWithTheConnection(t *testing.T) {
	for what, end := range map[string]func(f *fixture, c *Client){
		"stop":  func(f *fixture, _ *Client) { f.stop() },
		"close": func(_ *fixture, c *Client) { c.Close(errSlow) },
		"idle":  func(*fixture, *Client) { time.Sleep(11 * time.Minute) },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := inBubble(t, nil)
				defer f.stop()
				c := f.dial()
				defer c.Close()
				send(t, c, request(keyLater, "one"))
				slot := <-f.h.later
				cl := slot.Client()
				cl.Mute(time.Hour)
				slot.Done()
				cl.Flush()
				send(t, c, request(keyEcho, "two"))
				synctest.Wait()
				began := time.Now()
				end(f, cl)
				expect(t, c, "one")
				expectClosed(t, c)
				if took := time.Since(began); took > 12*time.Minute {
					t.Errorf("it took %s", took)
				}
			})
		})
	}
}

// TestMutedConnectionsGiveWay: muted clients that have sent more do not keep others waiting for memory.
func TestMutedConnectionsGiveWay(t *testing.T) {
	const muted = 300
	f := overTCP(t, func(o *Options) { o.Memory = memory.New(8 << 20) })
	defer f.stop()
	f.h.mu.Lock()
	f.h.mute, f.h.closed = time.Hour, make(chan struct{}, muted+1)
	f.h.mu.Unlock()
	ahead := append(request(keyMute, "mute"), request(keyEcho, strings.Repeat("x", 40_000))[:35_000]...)
	for range muted {
		c := f.dial()
		defer c.Close()
		send(t, c, ahead)
		expect(t, c, "mute")
	}
	c := f.dial()
	defer c.Close()
	large := strings.Repeat("y", 1<<20)
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	send(t, c, request(keyEcho, large))
	expect(t, c, large)
}

// TestConnectionQuotaOfAnAddress: connections beyond the quota of their address are closed, though not at once.
func TestConnectionQuotaOfAnAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inBubble(t, func(o *Options) { o.Limits = Limits{CreationRatePerIP: 5, CreationRate: 1000} })
		defer f.stop()
		open := func() (served bool, after time.Duration) {
			c := f.dial()
			defer c.Close()
			began := time.Now()
			_, err := c.Write(request(keyEcho, "hello"))
			if err == nil {
				_, err = c.Read(make([]byte, 4))
			}
			return err == nil, time.Since(began)
		}
		for i := range 5 {
			if served, _ := open(); !served {
				t.Errorf("connection %d of 5 was refused", i+1)
			}
		}
		if served, after := open(); served || after == 0 || after > tickTime {
			t.Errorf("one more: served %v, after %s", served, after)
		}
		time.Sleep(time.Second)
		for range 5 {
			if served, _ := open(); !served {
				t.Error("refused after a pause")
			}
		}
		f.l.SetLimits(Limits{CreationRatePerIP: 5, CreationRatePerIPOf: map[string]int{hostOf(f.dial().LocalAddr()): 100}})
		time.Sleep(time.Second)
		for range 50 {
			if served, _ := open(); !served {
				t.Error("refused below a quota of its own")
			}
		}
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if n := len(f.l.ratePerIP); n != 0 {
			t.Errorf("%d addresses are remembered", n)
		}
	})
}

// TestMuteWhileMemoryIsJustShort: after a mute there is a small buffer, but none that holds what was read ahead.
func TestMuteWhileMemoryIsJustShort(t *testing.T) {
	f := overTCP(t, nil)
	defer f.stop()
	const mute = 300 * time.Millisecond
	f.h.mu.Lock()
	f.h.mute = mute
	f.h.mu.Unlock()
	c := f.dial()
	defer c.Close()
	large, sent := strings.Repeat("x", 1<<20), strings.Repeat("0123456789", 200_000)
	send(t, c, request(keyEcho, large))
	expect(t, c, large)
	send(t, c, request(keyBlocking, "alone")) // so that all of what follows is read at once
	rest := request(keyEcho, sent)
	send(t, c, request(keyMute, "mute"), rest[:600_000])
	f.h.gate <- struct{}{}
	expect(t, c, "alone", "mute")
	time.Sleep(mute / 3) // what was read ahead stands in a buffer of the connection's own
	taken := f.l.account.Limit()*3/4 - f.l.account.Used() - 600_000
	f.l.account.Force(taken)
	time.AfterFunc(2*mute, func() { f.l.account.Give(taken) })
	send(t, c, rest[600_000:])
	expect(t, c, sent)
}
