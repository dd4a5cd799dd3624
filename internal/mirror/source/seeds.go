package source

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// seeds keeps requests away from a broker that the source no longer lists.
//
// A Kafka broker that has lost its controller still responds, with outdated leaders, ACLs and configurations. The library
// sends a share of all requests to the bootstrap servers, which may lead to that broker. While a broker is missing, the
// listed ones therefore replace the bootstrap servers, until the list changes or a Metadata request fails.
type seeds struct {
	configured []string

	mu          sync.Mutex
	replacement []string // sorted, or nil
}

// follow takes a Metadata response, or nil after a failure.
func (s *seeds) follow(client *kgo.Client, resp *kmsg.MetadataResponse) error {
	addresses, complete := listedBrokers(cmp.Or(resp, &kmsg.MetadataResponse{}))
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case slices.Equal(addresses, s.replacement): // only a response with the missing broker's topics reveals it
	case !complete && len(addresses) > 0:
		s.replacement = addresses
		return client.UpdateSeedBrokers(addresses...)
	case s.replacement != nil:
		s.replacement = nil
		return client.UpdateSeedBrokers(s.configured...)
	}
	return nil
}

// listedBrokers also reports whether the brokers include all replicas of the response's topics.
func listedBrokers(resp *kmsg.MetadataResponse) (addresses []string, complete bool) {
	listed := map[int32]bool{}
	for _, b := range resp.Brokers {
		listed[b.NodeID] = true
		addresses = append(addresses, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	slices.Sort(addresses)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if slices.ContainsFunc(p.Replicas, func(id int32) bool { return !listed[id] }) {
				return addresses, false
			}
		}
	}
	return addresses, true
}
