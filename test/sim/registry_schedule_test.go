package sim

import (
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/test/history"
)

// registryOf locates the schema registry of a cluster whose nodes listen on history.RegistryListener.
func registryOf(c *testcluster.Cluster) *history.Registry {
	r := &history.Registry{Dial: c.Net.Host(client).DialContext}
	for _, n := range c.Nodes {
		r.Hosts = append(r.Hosts, n.Name)
	}
	return r
}
