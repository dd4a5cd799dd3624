package logging

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// paused is an output that stands still until it goes on.
type paused struct {
	until chan struct{}
	mu    sync.Mutex
	text  bytes.Buffer
}

func (p *paused) Write(b []byte) (int, error) {
	<-p.until
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(b)
}

func (p *paused) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String()
}

// An output that stands still holds up nobody who logs. When it goes on, it gets what was kept, and how much is missing.
func TestAnOutputStandsStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &paused{until: make(chan struct{})}
		w := &Writer{Out: out}
		w.OnLost = func(n int) { fmt.Fprintf(w, "%d are lost\n", n) }
		began := time.Now()
		line := strings.Repeat("x", 1023) + "\n"
		for range 2000 { // twice as many as are kept
			fmt.Fprint(w, line)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("who logs has waited for %v", took)
		}
		close(out.until)
		synctest.Wait()
		text := out.String()
		whole := strings.Count(text, line)
		if want := fmt.Sprintf("%d are lost\n", 2000-whole); whole < 1000 || !strings.HasSuffix(text, want) {
			t.Errorf("%d lines are there, and then %q, want %q", whole, text[len(text)-30:], want)
		}
		fmt.Fprint(w, "last\n")
		if !strings.HasSuffix(out.String(), "last\n") {
			t.Error("a line is not written when the call returns")
		}

		out.until = make(chan struct{})
		fmt.Fprint(w, "the reason\n")
		time.AfterFunc(time.Second, func() { close(out.until) })
		if w.Flush(time.Minute); !strings.HasSuffix(out.String(), "the reason\n") {
			t.Error("the end does not wait for what is kept")
		}
		out.until = make(chan struct{})
		fmt.Fprint(w, "nobody reads this\n")
		began = time.Now()
		if w.Flush(time.Minute); time.Since(began) != time.Minute {
			t.Errorf("the end waits for %v", time.Since(began))
		}
		close(out.until)
	})
}

// Lines from many goroutines are whole, and those of each are in order.
func TestLinesAreWhole(t *testing.T) { synctest.Test(t, testLinesAreWhole) }

func testLinesAreWhole(t *testing.T) {
	out := &paused{until: make(chan struct{})}
	close(out.until)
	w := &Writer{Out: out}
	var all sync.WaitGroup
	for who := range 20 {
		all.Go(func() {
			for n := range 100 {
				fmt.Fprintf(w, "%d %d\n", who, n)
			}
		})
	}
	all.Wait()
	next := map[int]int{}
	for line := range strings.Lines(out.String()) {
		var who, n int
		if _, err := fmt.Sscanf(line, "%d %d\n", &who, &n); err != nil || n != next[who] {
			t.Fatalf("%q: %v", line, err)
		}
		next[who]++
	}
	if len(next) != 20 || next[7] != 100 {
		t.Errorf("lines: %v", next)
	}
}
