package series

import (
	"math"
	"slices"
	"testing"
	"time"
)

func TestAnHourFitsInBoundedMemory(t *testing.T) {
	var busy, idle Series
	for second := int64(0); second < 3*3600; second += 2 {
		busy, idle = busy.Add(time.Unix(second, 0), float64(5*second)), idle.Add(time.Unix(second, 0), 7)
	}
	if len(busy) > maxPoints || len(idle) != 2 || busy.Span() < Window {
		t.Fatalf("%d points over %v, and %d idle points", len(busy), busy.Span(), len(idle))
	}
	for i := 1; i < len(busy); i++ {
		if gap := busy[i-1 : i+1].Span(); gap > 2*time.Minute {
			t.Errorf("a gap of %v", gap)
		}
	}
	for _, p := range append(busy.Rates(), Point{Value: busy.Slope(time.Minute)}) {
		if math.Abs(p.Value-5) > 1e-6 {
			t.Errorf("rate %v, want 5", p)
		}
	}
}

func TestAddToleratesAClockThatWasSetBack(t *testing.T) {
	before := Series{{1000, 1}, {5000, 2}}
	if got := before.Add(time.Unix(3, 0), 9); !slices.Equal(got, Series{{1000, 1}, {3000, 9}}) || before.Last() != 2 {
		t.Errorf("%v became %v", before, got)
	}
}
