package controller

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// supportedFeatures returns the features of the controller's release.
func (d *decision) supportedFeatures() []metadata.FeatureRange {
	if d.env.Features != nil {
		return d.env.Features
	}
	return metadata.SupportedFeatures()
}

// updateFeatures changes the levels of all named features, or of none (KIP-584). Every registered broker must
// support the new level. That includes fenced brokers, because they will return and read the log.
func (d *decision) updateFeatures(c *clusterv1.UpdateFeatures) (*clusterv1.Answer, *metadata.Error) {
	var updates []*clusterv1.UpdateFeatures_Update
	seen := map[string]bool{}
	for _, u := range c.GetUpdates() {
		if seen[u.GetName()] {
			return nil, metadata.Errorf(metadata.CodeInvalidRequest, "duplicate feature %s in the request", u.GetName())
		}
		seen[u.GetName()] = true
		// Update the metadata version first, because the other features depend on its new level.
		if u.GetName() == metadata.MetadataVersion {
			updates = append([]*clusterv1.UpdateFeatures_Update{u}, updates...)
		} else {
			updates = append(updates, u)
		}
	}
	for _, u := range updates {
		if why := d.rejectUpdate(u); why != "" {
			return nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "cannot set %s to %d: %s", u.GetName(), u.GetLevel(), why)
		}
		if u.GetLevel() != d.img.FeatureLevel(u.GetName()) {
			d.setLevel(u.GetName(), u.GetLevel())
		}
	}
	if c.GetValidateOnly() {
		d.records = nil
	}
	return d.ok(), nil
}

// rejectUpdate returns why an update is invalid, or "".
func (d *decision) rejectUpdate(u *clusterv1.UpdateFeatures_Update) string {
	name, level, current := u.GetName(), u.GetLevel(), d.img.FeatureLevel(u.GetName())
	switch u.GetType() {
	case clusterv1.UpgradeType_UPGRADE_TYPE_UPGRADE,
		clusterv1.UpgradeType_UPGRADE_TYPE_SAFE_DOWNGRADE, clusterv1.UpgradeType_UPGRADE_TYPE_UNSAFE_DOWNGRADE:
	default:
		return fmt.Sprintf("unknown upgrade type %d", u.GetType())
	}
	if name == metadata.ELRVersion {
		if level == current {
			return ""
		}
		return fmt.Sprintf("it is at %d, and is enabled by %s=%d", current, metadata.MetadataVersion, metadata.LevelReplication)
	}
	if why := unsupported(d.supportedFeatures(), name, level); why != "" {
		return "the controller " + why
	}
	switch {
	case level == current:
		return ""
	case level < current: // rejected even if the request asks for an unsafe downgrade
		return fmt.Sprintf("it is at %d, and levels are never lowered, because older releases cannot read the data written since", current)
	case u.GetType() != clusterv1.UpgradeType_UPGRADE_TYPE_UPGRADE:
		return fmt.Sprintf("it is at %d, and a downgrade cannot raise it", current)
	}
	return d.rejectRaise(name, level)
}

// rejectRaise returns why the cluster is not ready for a higher level of a feature, or "".
func (d *decision) rejectRaise(name string, level int32) string {
	for _, b := range d.img.Brokers() {
		if !b.Supports(name, level) {
			return fmt.Sprintf("node %d runs a release that %s; upgrade that node first", b.ID, unsupported(b.Features, name, level))
		}
	}
	if name != metadata.MetadataVersion && d.img.FeatureLevel(metadata.MetadataVersion) < metadata.LevelFeatures {
		return fmt.Sprintf("it requires %s=%d; run 'chronik-server cluster upgrade' to raise both", metadata.MetadataVersion, metadata.LevelFeatures)
	}
	for _, t := range metadata.InternalTopics() {
		if t.Feature != name || t.Enabled(d.img) {
			continue
		}
		inTheWay := d.img.CollidingTopic(t.Name)
		if d.img.TopicByName(t.Name) != nil {
			inTheWay = t.Name
		}
		if inTheWay != "" {
			return fmt.Sprintf("the topic %q has the name of the feature's internal topic; "+
				"copy any records that you need to another topic, delete it, and retry", inTheWay)
		}
	}
	return ""
}

// setLevel sets the level of a feature, and emits the records that the new level requires.
func (d *decision) setLevel(name string, level int32) {
	replicated, mirrored := d.img.Replicates(), d.img.HasMirroring()
	d.emitAndApply(metadata.FeatureRecord(name, level))
	if !replicated && d.img.Replicates() {
		d.recordSettings()
	}
	if !mirrored && d.img.HasMirroring() {
		d.emitAndApply(d.producerIDJump(d.img.NextProducerID()))
	}
}

// unsupported returns why a release that supports features cannot run the named feature at level, or "" if it
// can. The text starts with a verb, and the caller supplies the subject.
func unsupported(features []metadata.FeatureRange, name string, level int32) string {
	for _, f := range features {
		if f.Name != name {
			continue
		}
		if f.Min <= level && level <= f.Max {
			return ""
		}
		return fmt.Sprintf("supports levels %d to %d", f.Min, f.Max)
	}
	return "does not support this feature"
}
