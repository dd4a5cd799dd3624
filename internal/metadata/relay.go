package metadata

import "strings"

// RelayVersion is the feature for replication between zones through the object store. Level 1 adds RelaySetting.
const RelayVersion = "chronik.relay.version"

// RelaySetting is the topic setting that enables the zone relay.
const RelaySetting = "zone.relay.enable"

// Relayed reports whether the settings of a topic enable the zone relay.
func Relayed(configs map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(configs[RelaySetting]), "true")
}
