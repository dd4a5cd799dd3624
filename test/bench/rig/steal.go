package rig

import (
	"bytes"
	"os"
	"strconv"
	"sync/atomic"
	"time"
)

// Steal is how much of the processors the host of a virtual machine takes. Every process stands still meanwhile, and the load average does not show it.
type Steal struct {
	stop  chan struct{}
	worst atomic.Int64
}

// WatchSteal looks at it every second, until Stop.
func WatchSteal() *Steal {
	s := &Steal{stop: make(chan struct{})}
	go s.watch()
	return s
}

// Worst returns the percentage of the worst second so far.
func (s *Steal) Worst() int { return int(s.worst.Load()) }

// Stop ends the watch.
func (s *Steal) Stop() { close(s.stop) }

func (s *Steal) watch() {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for before := readProcessorTicks(); ; {
		select {
		case <-s.stop:
			return
		case <-tick.C:
		}
		now := readProcessorTicks()
		if passed := now.all - before.all; passed > 0 {
			s.worst.Store(max(s.worst.Load(), int64(100*(now.stolen-before.stolen)/passed)))
		}
		before = now
	}
}

// processorTicks is the time of all processors since the machine's start.
type processorTicks struct{ all, stolen int }

// readProcessorTicks reads the first line of /proc/stat, whose eighth number is the stolen time. Those after it are part of earlier ones.
func readProcessorTicks() (t processorTicks) {
	stat, _ := os.ReadFile("/proc/stat")
	line, _, _ := bytes.Cut(stat, []byte("\n"))
	fields := bytes.Fields(line)
	if len(fields) < 9 {
		return t
	}
	for _, f := range fields[1:9] {
		t.stolen, _ = strconv.Atoi(string(f))
		t.all += t.stolen
	}
	return t
}
