package translate

import (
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
	for id := range hosts {
		if slices.ContainsFunc(hosts[id], config.IsLoopback) {
			add(id, "localhost") // which a node advertises for a listener on a loopback address
		}
	}
	return hosts
}
