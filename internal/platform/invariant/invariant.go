// Package invariant provides assertions that cost nothing in a release build.
//
//   - Check is an assertion: with the build tag "invariant" (on in every test
//     build of the Makefile) it panics on failure; otherwise it compiles to nothing.
//   - Sometimes counts the occurrences of a situation that tests must reach.
//
// Guard expensive arguments with Enabled:
//
//	if invariant.Enabled {
//		invariant.Check(img.valid(), "partition-state", "leader %d not in ISR", p.Leader)
//	}
package invariant

import "fmt"

// Check panics with the invariant's name and the message if ok is false and Enabled is true.
func Check(ok bool, name, format string, args ...any) {
	if Enabled && !ok {
		panic(fmt.Sprintf("invariant "+name+" violated: "+format, args...))
	}
}
