//go:build chaos

package chaos

import "github.com/chronik-stream/chronik/test/history"

// registry locates the schema registry of nodes that listen on history.RegistryListener.
func (m *machines) registry() *history.Registry {
	r := &history.Registry{}
	for _, n := range m.Nodes {
		r.Hosts = append(r.Hosts, n.Host)
	}
	return r
}
