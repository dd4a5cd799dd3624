package testcluster

import (
	"net"
	"net/http"
)

const registryPort = "8081"

// RegistryListener is the value of registry.listeners with which a node serves the schema registry at RegistryURL.
const RegistryListener = "http://:" + registryPort

// RegistryURL is the address of the node's schema registry.
func (n *Node) RegistryURL() string { return "http://" + net.JoinHostPort(n.Name, registryPort) }

// HTTPClient returns a client on a separate host. It keeps no connection open, so it needs no cleanup. A cut link never
// responds, so requests need a deadline.
func (c *Cluster) HTTPClient(host string) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: c.Net.Host(host).DialContext, DisableKeepAlives: true}}
}
