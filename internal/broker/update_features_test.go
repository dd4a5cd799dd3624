package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func askFeature(level int16, change ...func(*kmsg.UpdateFeaturesRequest, *kmsg.UpdateFeaturesRequestFeatureUpdate)) *kmsg.UpdateFeaturesRequest {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	u.Feature, u.MaxVersionLevel, u.UpgradeType = metadata.MetadataVersion, level, 1
	for _, f := range change {
		f(req, &u)
	}
	req.FeatureUpdates = append(req.FeatureUpdates, u)
	return req
}

// TestUpdateFeatures: one result for all updates, in the fields of each version, and ApiVersions has the new level.
func TestUpdateFeatures(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		c := b.dial()
		down := func(how int8) func(*kmsg.UpdateFeaturesRequest, *kmsg.UpdateFeaturesRequestFeatureUpdate) {
			return func(_ *kmsg.UpdateFeaturesRequest, u *kmsg.UpdateFeaturesRequestFeatureUpdate) {
				u.AllowDowngrade, u.UpgradeType = how > 1, how
			}
		}
		validate := func(req *kmsg.UpdateFeaturesRequest, _ *kmsg.UpdateFeaturesRequestFeatureUpdate) {
			req.ValidateOnly = true
		}
		low, high := int16(metadata.LevelBase), int16(metadata.SupportedFeatures()[0].Max)
		for version := range int16(3) {
			ask := func(want int16, req *kmsg.UpdateFeaturesRequest) {
				t.Helper()
				resp := do[*kmsg.UpdateFeaturesResponse](c, req, version)
				results := 0
				if want == codeNone && version < 2 {
					results = len(req.FeatureUpdates)
				}
				wantEqual(t, fmt.Sprint("version ", version, ": code, message, results"),
					[]any{resp.ErrorCode, resp.ErrorMessage != nil, len(resp.Results)}, []any{want, want != codeNone, results})
			}
			level := func(want int16) {
				t.Helper()
				resp := askVersions(c, 3+version)
				is := resp.FinalizedFeatures[slices.IndexFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
					return f.Name == metadata.MetadataVersion
				})]
				wantEqual(t, "finalized", []any{is.Name, is.MinVersionLevel, is.MaxVersionLevel}, []any{metadata.MetadataVersion, want, want})
				wantEqual(t, "epoch", resp.FinalizedFeaturesEpoch, int64(b.ctl.Image().Index()))
			}
			level(high)
			ask(metadata.CodeInvalidUpdateVersion, askFeature(low))
			ask(metadata.CodeInvalidUpdateVersion, askFeature(0, down(2)))
			ask(metadata.CodeInvalidUpdateVersion, askFeature(low, down(2)))
			ask(codeNone, askFeature(high))
			if version > 0 {
				ask(codeNone, askFeature(high, validate))
				ask(metadata.CodeInvalidUpdateVersion, askFeature(high, down(0)))
			}
			level(high)
		}
	})
}
