package vfs

import (
	"testing"
	"time"
)

// BenchmarkWatchedCall measures the cost of watching a call.
func BenchmarkWatchedCall(b *testing.B) {
	w := NewWatch(OS{}, "", time.Minute)
	b.RunParallel(func(pb *testing.PB) {
		name := "log"
		for pb.Next() {
			w.begin(callWrite, &name).end()
		}
	})
}
