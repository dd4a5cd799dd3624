package properties

import (
	"fmt"
	"net"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// ParseServers reads a list of bootstrap servers, and adds the default port. from is the flag or property of the list.
func ParseServers(from, text string) ([]string, error) {
	var seeds []string
	for seed := range strings.SplitSeq(config.Unquoted(text), ",") {
		seed = strings.TrimSpace(seed)
		if seed == "" {
			continue
		}
		if _, address, ok := strings.Cut(seed, "://"); ok {
			seed = address // Kafka's clients pass over a protocol in front
		}
		if _, _, err := net.SplitHostPort(seed); err != nil {
			if strings.Count(seed, ":") != 0 {
				return nil, fmt.Errorf("%s %s: %q is not host:port", from, text, seed)
			}
			seed += ":9092"
		}
		seeds = append(seeds, seed)
	}
	if len(seeds) == 0 {
		return nil, fmt.Errorf("%s %q contains no address; expected host:port, such as localhost:9092", from, text)
	}
	return seeds, nil
}
