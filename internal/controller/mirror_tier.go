package controller

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// RequireTieredMirrors returns nil if all brokers support a topic that is both tiered and mirrored.
func RequireTieredMirrors(img *metadata.Image) *metadata.Error {
	return img.RequireFeature("mirrored topics with tiered storage", metadata.MirrorVersion, metadata.LevelStandby)
}

// checkMirrorConfigs rejects tiered storage for a mirrored topic in a cluster that does not support it yet.
func (d *decision) checkMirrorConfigs(topic string, after map[string]string) *metadata.Error {
	t, err := d.img.TopicByName(topic), RequireTieredMirrors(d.img)
	if err != nil && t != nil && t.ReadOnly() && metadata.Tiered(after) {
		return &metadata.Error{Code: metadata.CodeInvalidConfig, Message: err.Message}
	}
	return nil
}

// fitLocalRetention extends the changes that a mirror makes to a topic with the properties in before. A tiered topic
// rejects a retention that conflicts with its local retention or copy lag, so those then follow the source's retention.
func (d *decision) fitLocalRetention(r *clusterv1.AlterConfigs_Resource, before map[string]string) {
	after, err := AlteredConfigs(before, r)
	if err != nil || !metadata.Tiered(after) {
		return
	}
	fitted := config.FitLocalRetention(d.topicDefaults().With(after))
	for _, name := range slices.Sorted(maps.Keys(fitted)) {
		r.Changes = slices.DeleteFunc(r.Changes, func(c *clusterv1.AlterConfigs_Change) bool { return c.GetName() == name })
		r.Changes = append(r.Changes, &clusterv1.AlterConfigs_Change{Name: name, Op: clusterv1.ConfigOp_CONFIG_OP_SET, Value: fitted[name]})
	}
}

// limitTier makes a truncation also apply to the object store. An object records the outcomes of its transactions,
// and the two clusters may disagree on those that were open at the point. So only the objects below stable remain.
func (d *decision) limitTier(topic metadata.ID, p *metadata.Partition, state *clusterv1.MirrorPartition, stable int64) {
	pointer, point := p.Tier(), state.GetPoint()
	if pointer.Empty() {
		stable = point.GetOffset()
	}
	if !pointer.Exceeds(stable, point.GetLeaderEpoch()) {
		return
	}
	state.TierLimit = &stable
	if pointer.Start >= stable {
		cleared := pointer.Cleared(0)
		cleared.Adopting = false
		d.emit(metadata.TierRecord(topic, p.Index, cleared))
	}
}
