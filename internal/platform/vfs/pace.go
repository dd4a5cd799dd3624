package vfs

import (
	"math/bits"
	"sync"
	"time"
)

const (
	paceSeconds = 10
	// Durations are counted in steps. The last one begins at paceLast, and each before it at half of the next, but for the first, which begins at 0.
	paceSteps = 16
	paceLast  = 32 * time.Second
	paceUnit  = paceLast >> (paceSteps - 1)
)

// pace counts the flushes of the last seconds by how long they took. The zero value is ready for use.
type pace struct {
	mu      sync.Mutex
	began   time.Time
	seconds [paceSeconds]paceSecond
}

type paceSecond struct {
	number int64 // since began
	counts [paceSteps]int32
}

// note counts a flush that has ended now.
func (p *pace) note(now time.Time, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.began.IsZero() {
		p.began = now
	}
	number := int64(now.Sub(p.began) / time.Second)
	s := &p.seconds[number%paceSeconds]
	if s.number != number {
		*s = paceSecond{number: number}
	}
	s.counts[min(max(bits.Len64(uint64(took/paceUnit))-1, 0), paceSteps-1)]++
}

// slowest returns how long, at least, the slowest hundredth of the flushes has taken.
func (p *pace) slowest(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	newest := int64(now.Sub(p.began) / time.Second)
	var counts [paceSteps]int32
	total := int32(0)
	for i := range p.seconds {
		if s := &p.seconds[i]; newest-s.number < paceSeconds {
			for step, n := range s.counts {
				counts[step] += n
				total += n
			}
		}
	}
	slow := int32(0)
	for step := paceSteps - 1; step > 0; step-- {
		slow += counts[step]
		if slow > total/100 {
			return paceLast >> (paceSteps - 1 - step)
		}
	}
	return 0
}
