package translate

import (
	"net/netip"
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

// Hosts returns the sorted hosts of each broker and controller, as far as Kafka's metadata and one node's configuration
// name them.
func Hosts(log *kraft.Log, cfg *config.Config) map[int32][]string {
	hosts := map[int32][]string{}
	add := func(node int32, host string) {
		if !config.IsWildcard(host) && !slices.Contains(hosts[node], host) {
			hosts[node] = append(hosts[node], host)
			slices.Sort(hosts[node])
		}
	}
	for id, broker := range log.Image.Brokers {
		for _, endpoint := range broker.EndPoints {
			add(id, endpoint.Host)
		}
	}
	for id, controller := range log.Image.Controllers {
		for _, endpoint := range controller.EndPoints {
			add(id, endpoint.Host)
		}
	}
	for _, voter := range log.Image.Voters {
		for _, endpoint := range voter.Endpoints {
			add(voter.VoterID, endpoint.Host)
		}
	}
	for _, peer := range cfg.Peers {
		add(peer.ID, peer.Host)
	}
	add(cfg.NodeID, cfg.RaftAdvertisedHost)
	return hosts
}

// CertificateHosts is Hosts with the names that a node advertises instead if advertised.listeners is unset: localhost for a
// loopback address, and the machine's host name, which usually lacks the domain that Kafka adds.
func CertificateHosts(log *kraft.Log, cfg *config.Config) map[int32][]string {
	hosts := Hosts(log, cfg)
	for id, names := range hosts {
		for _, host := range hosts[id] {
			if config.IsLoopback(host) {
				names = append(names, "localhost")
			} else if _, err := netip.ParseAddr(host); err != nil {
				names = append(names, shortName(host))
			}
		}
		slices.Sort(names)
		hosts[id] = slices.Compact(names)
	}
	return hosts
}
