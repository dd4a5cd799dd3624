package sysmon

import (
	"runtime"
	"testing"
	"time"
)

func TestTheAnchorPaysOnlyForLightLoadsWithQuickRounds(t *testing.T) {
	for _, c := range []struct {
		name        string
		quick, slow int64
		cpu         time.Duration
		cores       float64
		want        bool
	}{
		{"a light load", 500, 20, 200 * time.Millisecond, 2, true},
		{"few rounds", minRoundRate - 1, 0, 0, 2, false},
		{"many slow rounds", 500, 300, 0, 2, false},
		{"a busy process", 500, 0, 1500 * time.Millisecond, 2, false},
		{"near its quota", 500, 0, 400 * time.Millisecond, 0.5, false},
	} {
		before := sample{at: time.Unix(1, 0), cpu: time.Hour, quick: 1e6, slow: 1e6}
		after := sample{before.at.Add(time.Second), before.cpu + c.cpu, before.quick + c.quick, before.slow + c.slow}
		if got := after.pays(before, c.cores); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}

func TestAQuotaLimitsTheCores(t *testing.T) {
	procs := float64(Procs())
	for quota, want := range map[float64]float64{0: procs, 0.5: 0.5, procs + 1: procs} {
		if got := NewAnchor(quota).cores(); got != want {
			t.Errorf("a quota of %v gives %v cores, want %v", quota, got, want)
		}
	}
}

func TestSparePsDoNotChangeProcs(t *testing.T) {
	t.Setenv("GOMAXPROCS", "1") // only its presence matters
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	restore := addSpareProcs()
	if got := runtime.GOMAXPROCS(0); got != 1+spareProcs || Procs() != 1 {
		t.Errorf("with spare Ps, GOMAXPROCS is %d and Procs is %d", got, Procs())
	}
	restore()
	if got := runtime.GOMAXPROCS(0); got != 1 || Procs() != 1 {
		t.Errorf("afterward, GOMAXPROCS is %d and Procs is %d, want 1", got, Procs())
	}
}

// The test hangs if the anchor blocks the collector, or if it keeps holding.
func TestTheAnchorAllowsCollectionsAndIsReleasedWithoutRounds(t *testing.T) {
	released := make(chan struct{})
	go func() {
		defer close(released)
		NewAnchor(0).hold(t.Context())
	}()
	for {
		runtime.GC()
		select {
		case <-released:
			if n := unanchored.Load(); n != 0 {
				t.Errorf("the spare Ps above %d remain", n)
			}
			return
		default:
		}
	}
}
