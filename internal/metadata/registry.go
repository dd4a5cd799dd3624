package metadata

import "slices"

// RegistryVersion is the feature for the schema registry. Level 1 adds SchemaRegistryTopic, Broker.Registry, and the
// topic settings for schema validation.
const RegistryVersion = "chronik.registry.version"

// HasRegistry reports whether the cluster has reached level 1 of RegistryVersion.
func (i *Image) HasRegistry() bool { return i.FeatureLevel(RegistryVersion) >= 1 }

// ServesRegistry reports whether a registered node has a listener for the schema registry. The node may be down.
func (i *Image) ServesRegistry() bool {
	return slices.ContainsFunc(i.Brokers(), func(b *Broker) bool { return b.Registry })
}
