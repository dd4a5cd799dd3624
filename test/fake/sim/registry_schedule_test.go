package sim

import (
	"os"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// registryOnly selects schedules with the usual faults but little other load, which need a fraction of the CPU time.
var registryOnly = os.Getenv("TEST_LOAD") == "registry"

// registryOf locates the schema registry of a cluster whose nodes listen on history.RegistryListener.
func registryOf(c *testcluster.Cluster) *history.Registry {
	r := &history.Registry{Pace: 800 * time.Millisecond, Dial: c.Net.Host(clientHost).DialContext}
	for _, n := range c.Nodes {
		r.Hosts = append(r.Hosts, n.Name)
	}
	return r
}
