//go:build chaos

package chaos

import (
	"time"

	"github.com/chronik-stream/chronik/test/harness/history"
)

// registry locates the schema registry of nodes that listen on history.RegistryListener.
func (m *machines) registry() *history.Registry {
	r := &history.Registry{Pace: 400 * time.Millisecond}
	for _, n := range m.Nodes {
		r.Hosts = append(r.Hosts, n.Host)
	}
	return r
}
