package config

import (
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

const relayURL = "zone.relay.url"

// Relay holds the broker settings of the zone relay.
type Relay struct {
	URL    string        // zone.relay.url
	Linger time.Duration // zone.relay.linger.ms
}

func relayProperties() []Property {
	return []Property{
		{
			Name: relayURL, Type: String, Unset: true, Own: true, Limit: checked("an s3, gs, azure or file URL", checkStoreURL),
			Doc: "The object store for topics with zone.relay.enable. It uses the endpoint and credentials of the " +
				"remote.storage settings. All brokers need the same value. If unset: remote.storage.url.",
			field: func(s *Settings) any { return &s.Relay.URL },
		},
		{
			Name: "zone.relay.linger.ms", Type: Long, Default: "250", Own: true, Limit: between(1, 1000), Change: ClusterWide,
			Doc:   "The time between a leader's uploads of relayed batches, unless 8 MiB accumulate earlier. A lower value costs more requests.",
			field: func(s *Settings) any { return &s.Relay.Linger },
		},
	}
}

// RelayStore returns the store that zone.relay.url selects. Its URL is empty if the relay uses the node's object store.
func (c *Config) RelayStore() objectstore.Options {
	o := c.Tiering.Options
	o.URL, o.CreateDir = c.Relay.URL, false
	return o
}

// usedByRelay reports whether a property of the object store applies to the store that zone.relay.url selects.
func (c *Config) usedByRelay(p *Property) bool {
	name, ofStore := strings.CutPrefix(p.Name, storePrefix)
	if c.Relay.URL == "" || !ofStore {
		return false
	}
	for _, s := range storeSchemes {
		if s.name == name {
			return true
		}
	}
	return name == "request.timeout.ms" || name == "sweep.interval.ms"
}

func (c *Config) checkRelay() *Error {
	return c.checkStoreOptions(c.RelayStore(), relayURL, storePrefix)
}
