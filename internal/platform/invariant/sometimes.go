package invariant

import (
	"maps"
	"sync"
)

var reached = struct {
	mu    sync.Mutex
	times map[string]int
}{times: map[string]int{}}

// Sometimes counts that a situation has come up, if ok is true and Enabled is too. Long tests look at Reached to see whether they get everywhere that
// bugs may be.
func Sometimes(ok bool, situation string) {
	if !Enabled || !ok {
		return
	}
	reached.mu.Lock()
	defer reached.mu.Unlock()
	reached.times[situation]++
}

// Reached tells how often each situation has come up in this process.
func Reached() map[string]int {
	reached.mu.Lock()
	defer reached.mu.Unlock()
	return maps.Clone(reached.times)
}
