package source

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errNoBrokers is the response of a broker with ZooKeeper that no controller has contacted yet. It reports all topics as unknown.
var errNoBrokers = errors.New("a broker of the source has no metadata yet; if this persists, check the source's controller")

// seeds keeps requests with the brokers that the source lists.
//
// The library sends a share of all requests to the bootstrap servers. Those may lead to a Kafka broker that has lost its
// controller, or by now to another cluster. The listed brokers therefore replace them, until a Metadata request fails.
type seeds struct {
	configured []string

	mu     sync.Mutex
	listed []string // sorted, or nil
}

// follow returns to the bootstrap servers if there are no brokers.
func (s *seeds) follow(client *kgo.Client, brokers []kmsg.MetadataResponseBroker) error {
	addresses := addressesOf(brokers)
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Equal(addresses, s.listed) {
		return nil
	}
	s.listed = addresses
	return client.UpdateSeedBrokers(s.orConfigured(addresses)...)
}

func addressesOf(brokers []kmsg.MetadataResponseBroker) []string {
	var addresses []string
	for _, b := range brokers {
		addresses = append(addresses, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	slices.Sort(addresses)
	return addresses
}

func (s *seeds) orConfigured(listed []string) []string {
	if listed == nil {
		return s.configured
	}
	return listed
}

func (s *seeds) lastListed() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listed
}

// reached records the clusters that have responded to a client and to its dedicated clients. The library cannot forget the
// brokers of a wrong cluster, so Sources replaces such a client.
type reached struct {
	mu  sync.Mutex
	ids []string
}

func (r *reached) add(id *string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if id != nil && !slices.Contains(r.ids, *id) {
		r.ids = append(r.ids, *id)
	}
}

// strayed reports whether another cluster than the source has responded. If source is empty, it is the first cluster.
func (r *reached) strayed(source string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ids) > 1 || len(r.ids) == 1 && source != "" && r.ids[0] != source
}
