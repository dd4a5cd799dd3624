//go:build chaos

package chaos

import (
	"os"

	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

// withRelay gives each node of a schedule its own zone, and switches the zone relay on and off.
var withRelay = os.Getenv("TEST_RELAY") == "1"

// inZones extends a layout with a rack for each node.
func inZones(layOut func(proctest.Config, int64) (*hosts.Machines, error)) func(proctest.Config, int64) (*hosts.Machines, error) {
	return func(c proctest.Config, diskSize int64) (*hosts.Machines, error) {
		c.Racks = history.Zones
		return layOut(c, diskSize)
	}
}
