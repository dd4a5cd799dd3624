package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// Kafka's feature of eligible leader replicas is on where partitions may have several replicas, and changes with metadata.version alone.
func TestEligibleLeaderReplicasAreAFeature(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := testcluster.StartFixture(t, testcluster.Options{Timeout: time.Minute})
		answers, err := c.Admin.ApiVersions(c.Ctx)
		if err != nil {
			t.Fatal(err)
		}
		known := map[string][3]int16{} // supported from, to; in force
		answer := answers[1]
		raw := answer.Raw()
		for _, f := range raw.SupportedFeatures {
			known[f.Name] = [3]int16{f.MinVersion, f.MaxVersion}
		}
		for _, f := range raw.FinalizedFeatures {
			levels := known[f.Name]
			levels[2] = f.MaxVersionLevel
			known[f.Name] = levels
		}
		if known[metadata.ELRVersion] != [3]int16{0, 1, 1} || known[metadata.MetadataVersion][2] != int16(metadata.SupportedFeatures()[0].Max) {
			t.Errorf("features %v", known)
		}
		for _, change := range []struct {
			level int16
			how   int8
			want  error
		}{{1, 1, nil}, {1, 2, nil}, {0, 2, kerr.InvalidUpdateVersion}, {0, 3, kerr.InvalidUpdateVersion}, {2, 1, kerr.InvalidUpdateVersion}} {
			answer, err := c.Admin.UpdateFeatures(c.Ctx, false, kadm.FeatureUpdate{Feature: metadata.ELRVersion, MaxVersionLevel: change.level, UpgradeType: change.how})
			if err == nil {
				err = answer.Error()
			}
			if !errors.Is(err, change.want) {
				t.Errorf("level %d by an update of type %d: %v, want %v", change.level, change.how, err, change.want)
			}
		}
	})
}
