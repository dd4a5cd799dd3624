package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// UpdateFeatures (key 57), versions 0 to 2, at any broker, which forwards it to the controller (KIP-584): sets
// the cluster-wide feature levels. The updates of a request are atomic. A success is reported once this
// broker's own metadata has the change.
//   - 0: a flag allows a downgrade.
//   - 1: an upgrade type replaces the flag; ValidateOnly (KIP-778).
//   - 2: no per-feature results (KIP-1022).
func (b *Broker) updateFeatures(c *call, req *kmsg.UpdateFeaturesRequest) kmsg.Response {
	ctx, cancel := c.withTimeout(req.TimeoutMillis)
	defer cancel()
	cmd := &clusterv1.UpdateFeatures{ValidateOnly: req.ValidateOnly}
	for _, f := range req.FeatureUpdates {
		u := &clusterv1.UpdateFeatures_Update{Name: text(f.Feature), Level: int32(f.MaxVersionLevel), Type: clusterv1.UpgradeType(f.UpgradeType)}
		if c.version == 0 {
			u.Type = clusterv1.UpgradeType_UPGRADE_TYPE_UPGRADE
			if f.AllowDowngrade {
				u.Type = clusterv1.UpgradeType_UPGRADE_TYPE_SAFE_DOWNGRADE
			}
		}
		cmd.Updates = append(cmd.Updates, u)
	}
	resp := kmsg.NewPtrUpdateFeaturesResponse()
	if err := c.session.authorizeCluster(acl.Alter); err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		return resp
	}
	if _, err := c.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_UpdateFeatures{UpdateFeatures: cmd}}); err != nil {
		resp.ErrorCode, resp.ErrorMessage = submitCode(err), message(err)
		return resp
	}
	for _, f := range req.FeatureUpdates {
		result := kmsg.NewUpdateFeaturesResponseResult()
		result.Feature = f.Feature
		resp.Results = append(resp.Results, result)
	}
	return resp
}

// supportedFeatures converts the feature ranges that this release supports for an ApiVersions response of the
// given version, and adds the eligible leader replicas feature. Clients before version 4 cannot read a range
// that starts at 0 (KAFKA-17011), so they do not get those features.
func supportedFeatures(ranges []metadata.FeatureRange, version int16) (features []kmsg.ApiVersionsResponseSupportedFeature) {
	for _, f := range append(slices.Clip(ranges), metadata.FeatureRange{Name: metadata.ELRVersion, Max: 1}) {
		if f.Min == 0 && version < 4 {
			continue
		}
		supported := kmsg.NewApiVersionsResponseSupportedFeature()
		supported.Name, supported.MinVersion, supported.MaxVersion = f.Name, int16(f.Min), int16(f.Max)
		features = append(features, supported)
	}
	return features
}

// finalizedFeatures returns the cluster-wide feature levels.
func finalizedFeatures(img *metadata.Image) (features []kmsg.ApiVersionsResponseFinalizedFeature) {
	levels := img.Features()
	if level := img.FeatureLevel(metadata.ELRVersion); level > 0 {
		levels = append(slices.Clone(levels), metadata.Feature{Name: metadata.ELRVersion, Level: level})
	}
	for _, f := range levels {
		finalized := kmsg.NewApiVersionsResponseFinalizedFeature()
		finalized.Name, finalized.MinVersionLevel, finalized.MaxVersionLevel = f.Name, int16(f.Level), int16(f.Level)
		features = append(features, finalized)
	}
	return features
}
