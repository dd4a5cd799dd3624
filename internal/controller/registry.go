package controller

import (
	"strings"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// announceRegistry records that a broker serves the schema registry. A broker that registered before the feature
// was enabled could not record that in its registration.
func (d *decision) announceRegistry(c *clusterv1.AnnounceRegistry) (*clusterv1.Answer, *metadata.Error) {
	old, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch())
	if err != nil {
		return nil, err
	}
	if err := d.img.RequireFeature("schemas", metadata.RegistryVersion, 1); err != nil {
		return nil, err
	}
	if !old.Registry {
		b := *old
		b.Registry = true
		d.emit(metadata.BrokerRecord(&b))
	}
	return d.ok(), nil
}

func (d *decision) reserveSchemaIDs(c *clusterv1.ReserveSchemaIDs) *clusterv1.Answer {
	if r := d.img.ReserveSchemaIDs(c.GetId()); r != nil {
		d.emitAndApply(r)
	}
	if c.GetSkip() && metadata.SchemaIDFloor(d.img.RegistryEpoch()) < min(c.GetId(), metadata.MaxSchemaIDFloor) {
		d.skipSchemaIDs()
	}
	return d.ok()
}

// skipSchemaIDs moves the registry's partition to its next range of leader epochs, after a replica has lost records.
// That is part of the replica's registration, so it precedes any copy of the shortened log, whichever node leads.
func (d *decision) skipSchemaIDs() {
	if r := d.img.SkipSchemaIDs(); r != nil {
		d.emitAndApply(r)
	}
}

// The checks below protect the schema registry's topic, which has the only copy of the schemas. If the schemas
// were lost, stored records could not be decoded, and schema IDs would be reused.

func (d *decision) isRegistryTopic(name string) bool {
	return name == metadata.SchemaRegistryTopic && d.img.HasRegistry()
}

func (d *decision) checkRegistryCreation(t *clusterv1.CreateTopics_Topic) *metadata.Error {
	if d.isRegistryTopic(t.GetName()) && !t.GetInternal() {
		return metadata.Errorf(metadata.CodeInvalidTopic,
			"the name %s is reserved for the schema registry, which creates the topic on first use; choose another name", t.GetName())
	}
	return nil
}

func (d *decision) checkRegistryRetention(topic string, configs map[string]string) *metadata.Error {
	if d.isRegistryTopic(topic) && strings.TrimSpace(configs["cleanup.policy"]) != "compact" {
		return metadata.Errorf(metadata.CodeInvalidConfig, "retention would delete the schemas in %s; keep cleanup.policy=compact", topic)
	}
	return nil
}

func (d *decision) checkRegistryDeletion(topic string) *metadata.Error {
	if d.isRegistryTopic(topic) && d.img.ServesRegistry() {
		return metadata.Errorf(metadata.CodePolicyViolation,
			"%s holds all schemas, without which existing records do not decode; "+
				"to discard them anyway, first restart all nodes without registry.listeners", topic)
	}
	return nil
}
