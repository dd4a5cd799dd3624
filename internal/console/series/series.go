// Package series keeps the last hour of a measurement in bounded memory.
package series

import (
	"cmp"
	"slices"
	"time"
)

const (
	// Window is the time that a series covers.
	Window    = time.Hour
	maxPoints = 90
	// exactPoints is the number of recent points that are never thinned out.
	exactPoints = 6
)

// Point is a measurement at a time in Unix milliseconds.
type Point struct {
	At    int64
	Value float64
}

// Series is an immutable list of points, the oldest first.
type Series []Point

// Add returns the series with another point. A constant stretch takes two points, so idle topics cost almost nothing.
func (s Series) Add(at time.Time, value float64) Series {
	p := Point{at.UnixMilli(), value}
	for len(s) > 0 && s[len(s)-1].At >= p.At { // the clock was set back
		s = s[:len(s)-1]
	}
	for len(s) > 1 && s[1].At <= p.At-Window.Milliseconds() {
		s = s[1:]
	}
	if n := len(s); n >= 2 && s[n-1].Value == value && s[n-2].Value == value {
		s = s[:n-1]
	}
	s = slices.Concat(s, Series{p})
	if len(s) <= maxPoints {
		return s
	}
	densest := 1
	for i := 2; i < len(s)-exactPoints; i++ {
		if s[i+1].At-s[i-1].At < s[densest+1].At-s[densest-1].At {
			densest = i
		}
	}
	return slices.Delete(s, densest, densest+1)
}

// Last returns the newest value, or 0.
func (s Series) Last() float64 {
	if len(s) == 0 {
		return 0
	}
	return s[len(s)-1].Value
}

// At interpolates the value at a time. Outside the series, it returns the nearest value.
func (s Series) At(millis int64) float64 {
	i, _ := slices.BinarySearchFunc(s, millis, func(p Point, at int64) int { return cmp.Compare(p.At, at) })
	switch i {
	case len(s):
		return s.Last()
	case 0:
		return s[0].Value
	}
	a, b := s[i-1], s[i]
	return a.Value + (b.Value-a.Value)*float64(millis-a.At)/float64(b.At-a.At)
}

// Span returns the time between the first and the last point.
func (s Series) Span() time.Duration {
	if len(s) == 0 {
		return 0
	}
	return time.Duration(s[len(s)-1].At-s[0].At) * time.Millisecond
}

// Slope returns the change per second over the last d.
func (s Series) Slope(d time.Duration) float64 {
	if d = min(d, s.Span()); d == 0 {
		return 0
	}
	return (s.Last() - s.At(s[len(s)-1].At-d.Milliseconds())) / d.Seconds()
}

// Rates converts a counter to its change per second, at even intervals.
func (s Series) Rates() Series {
	const intervals = 60
	step := min(s.Span(), Window).Milliseconds() / intervals
	if step == 0 {
		return nil
	}
	rates := make(Series, intervals+1)
	for i := range rates {
		at := s[len(s)-1].At - int64(intervals-i)*step
		rates[i] = Point{at, (s.At(at) - s.At(at-step)) * 1000 / float64(step)}
	}
	rates[0].Value = rates[1].Value // its interval precedes the series
	return rates
}
