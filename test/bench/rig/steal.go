package rig

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"
)

// Steal is how much of the processors the host of a virtual machine takes. Every process stands still meanwhile, and the load average does not show it.
type Steal struct {
	stop, done chan struct{}

	mu    sync.Mutex
	worst int // percent of a second
	err   error
}

// WatchSteal looks at it every second, until Stop.
func WatchSteal() *Steal { return watchSteal(readProcessorTicks) }

func watchSteal(read func() (processorTicks, error)) *Steal {
	s := &Steal{stop: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		err := s.watch(read)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.err = err
	}()
	return s
}

// Worst tells the share of the worst second so far, or why it is not known: a zero would wrongly clear the host.
func (s *Steal) Worst() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return fmt.Sprintf("not measured: %v", s.err)
	}
	return fmt.Sprintf("%d%%", s.worst)
}

// Stop ends the watch, and waits for that.
func (s *Steal) Stop() {
	close(s.stop)
	<-s.done
}

func (s *Steal) watch(read func() (processorTicks, error)) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	before, err := read()
	if err != nil {
		return err
	}
	for {
		select {
		case <-s.stop:
			return nil
		case <-tick.C:
		}
		now, err := read()
		if err != nil {
			return err
		}
		if passed := now.all - before.all; passed > 0 {
			s.mu.Lock()
			s.worst = max(s.worst, 100*(now.stolen-before.stolen)/passed)
			s.mu.Unlock()
		}
		before = now
	}
}

// processorTicks is the time of all processors since the machine's start.
type processorTicks struct{ all, stolen int }

func readProcessorTicks() (processorTicks, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return processorTicks{}, err
	}
	return parseProcessorTicks(stat)
}

// parseProcessorTicks reads the first line of /proc/stat, whose eighth number is the stolen time. Those after it are part of earlier ones.
func parseProcessorTicks(stat []byte) (t processorTicks, err error) {
	line, _, _ := bytes.Cut(stat, []byte("\n"))
	fields := bytes.Fields(line)
	if len(fields) < 9 {
		return t, fmt.Errorf("/proc/stat has no stolen time in %q", line)
	}
	for _, f := range fields[1:9] {
		if t.stolen, err = strconv.Atoi(string(f)); err != nil {
			return processorTicks{}, fmt.Errorf("/proc/stat: %w", err)
		}
		t.all += t.stolen
	}
	return t, nil
}
