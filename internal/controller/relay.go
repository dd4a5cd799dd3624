package controller

import "github.com/chronik-stream/chronik/internal/metadata"

// checkRelay rejects a change that enables the zone relay for a topic to which no producer writes, or in a cluster
// that does not support it.
func (d *decision) checkRelay(topic string, before, after map[string]string) *metadata.Error {
	if after[metadata.RelaySetting] == before[metadata.RelaySetting] || after[metadata.RelaySetting] == "" {
		return nil
	}
	if err := d.img.RequireFeature("topics with "+metadata.RelaySetting, metadata.RelayVersion, 1); err != nil {
		return &metadata.Error{Code: metadata.CodeInvalidConfig, Message: err.Message}
	}
	switch t := d.img.TopicByName(topic); {
	case !metadata.Relayed(after):
	case d.img.IsInternalTopic(topic):
		return metadata.Errorf(metadata.CodeInvalidConfig, "the internal topic %s cannot use the zone relay; remove %s", topic, metadata.RelaySetting)
	case t != nil && t.ReadOnly():
		return metadata.Errorf(metadata.CodeInvalidConfig,
			"the zone relay carries only the records of producers, and %s is read-only for a mirror; set %s after the cutover", topic, metadata.RelaySetting)
	}
	return nil
}
