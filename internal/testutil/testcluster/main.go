package testcluster

import (
	"fmt"
	"os"
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

// Main is the TestMain of a package whose tests run whole nodes. It fails without the build tag synctests, because
// New would skip every test, and it fails if a goroutine outlives the tests.
func Main(m *testing.M) {
	if !synctestsTag {
		fmt.Fprintln(os.Stderr, `whole nodes in fake time need build tags: run "make test", or "go test -tags invariant,synctests"`)
		os.Exit(1)
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400) // nodes allocate much and retain little
	}
	goleak.VerifyTestMain(m)
}
