// Package sysmon keeps the Go runtime's monitor thread slow while a node flushes often under a light load.
//
// The monitor sleeps while all Ps are idle. The next system call wakes it and resets its period to 20 µs, so it polls
// throughout each flush. The anchor occupies one P without using a core. The monitor then never sleeps, no call resets
// it, and it backs off to 10 ms. docs/development/adr/0013-anchor-the-monitor-thread.md has the trade-offs.
package sysmon

import (
	"context"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const (
	// spareProcs are added to GOMAXPROCS while the anchor holds: one for the anchor, and two for flushes, whose Ps the
	// slow monitor retakes only after 10 to 20 ms.
	spareProcs = 3
	// minRoundRate is the number of rounds per second below which the anchor causes more wakeups than it saves.
	minRoundRate = 100
	// maxLoad is the share of its cores above which a process is too busy for the anchor. Its monitor is then slow
	// anyway, and the spare Ps could exceed its limit.
	maxLoad = 0.6
	// The load is observed for observeFor before the anchor holds, and then checked every holdFor. Each change stops
	// the world briefly.
	observeFor = 100 * time.Millisecond
	holdFor    = 500 * time.Millisecond
)

// unanchored is GOMAXPROCS without the spare Ps while the anchor holds, and otherwise 0.
var unanchored atomic.Int64

// Procs returns GOMAXPROCS without the anchor's spare Ps. Use it to size limits.
func Procs() int {
	if n := unanchored.Load(); n > 0 {
		return int(n)
	}
	return runtime.GOMAXPROCS(0)
}

// Anchor changes the scheduler of the whole process, so only the process's owner may run one, and never on fake time.
type Anchor struct {
	quota       float64 // in cores; 0 if there is none
	quick, slow atomic.Int64
	active      chan struct{} // capacity 1: there have been enough rounds to observe the load
}

// NewAnchor returns an anchor for a process with a CPU quota in cores, or 0 if it has none.
func NewAnchor(quota float64) *Anchor {
	return &Anchor{quota: quota, active: make(chan struct{}, 1)}
}

// Round counts a flush round. A quick one has made a single short blocking call.
func (a *Anchor) Round(quick bool) {
	const observeEvery = 16
	if !quick {
		a.slow.Add(1)
	} else if a.quick.Add(1)%observeEvery == 0 {
		chans.Signal(a.active)
	}
}

// Run holds the anchor whenever that pays, until ctx ends. Without rounds, it does not wake up.
func (a *Anchor) Run(ctx context.Context) error {
	// Without preemption signals, each garbage collection would wait for the anchor's sleep.
	if !supported || strings.Contains(os.Getenv("GODEBUG"), "asyncpreemptoff=1") {
		<-ctx.Done()
		return nil
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.active:
		}
		before := a.sample()
		if clock.Sleep(ctx, observeFor) == nil && a.sample().pays(before, a.cores()) {
			a.hold(ctx)
		}
	}
}

// hold occupies a P until that no longer pays.
func (a *Anchor) hold(ctx context.Context) {
	defer addSpareProcs()()
	for before := a.sample(); ctx.Err() == nil; {
		sleepOnP()
		runtime.Gosched()
		if time.Since(before.at) >= holdFor {
			now := a.sample()
			if !now.pays(before, a.cores()) {
				return
			}
			before = now
		}
	}
}

func addSpareProcs() (restore func()) {
	procs := runtime.GOMAXPROCS(0)
	unanchored.Store(int64(procs))
	runtime.GOMAXPROCS(procs + spareProcs)
	return func() {
		if os.Getenv("GOMAXPROCS") == "" {
			runtime.SetDefaultGOMAXPROCS() // the runtime follows changes of the CPU limit again
		} else {
			runtime.GOMAXPROCS(procs)
		}
		unanchored.Store(0)
	}
}

// cores returns how many cores the process may use.
func (a *Anchor) cores() float64 {
	if a.quota > 0 {
		return min(a.quota, float64(Procs()))
	}
	return float64(Procs())
}

// sample holds running totals.
type sample struct {
	at          time.Time
	cpu         time.Duration
	quick, slow int64
}

func (a *Anchor) sample() sample {
	return sample{time.Now(), cpuTime(), a.quick.Load(), a.slow.Load()}
}

// pays reports whether the load since an earlier sample suits the anchor. Slow rounds do not, because their blocked Ps
// need a monitor that retakes them promptly.
func (s sample) pays(before sample, cores float64) bool {
	seconds := s.at.Sub(before.at).Seconds()
	quick, slow := s.quick-before.quick, s.slow-before.slow
	return float64(quick) >= minRoundRate*seconds && quick >= 2*slow && (s.cpu-before.cpu).Seconds() <= maxLoad*cores*seconds
}
