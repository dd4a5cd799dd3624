package verify

import (
	"testing"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestConfigurationsAreComparedByValue(t *testing.T) {
	for _, tc := range []struct {
		name, source, local string
		differences         int
	}{
		{"min.cleanable.dirty.ratio", "1.0E-4", "0.0001", 0},
		{"min.cleanable.dirty.ratio", "1.0E-5", "1e-05", 0},
		{"min.cleanable.dirty.ratio", "1.0E-4", "0.001", 1},
		{"retention.ms", "9223372036854775807", "9223372036854775806", 1},
		{"cleanup.policy", "compact, delete", "compact,delete", 0},
	} {
		v := &verifier{report: &Report{}}
		topic := &clusterv1.MirrorSourceTopic{Configs: []*clusterv1.MirrorSourceTopic_Config{{Name: tc.name, Value: &tc.source}}}
		v.configs("t", &adminv1.InspectSourceResponse_Topic{Topic: topic}, local{configs: map[string]string{tc.name: tc.local}})
		if len(v.report.Differences) != tc.differences {
			t.Errorf("%+v: the differences are %v", tc, v.report.Differences)
		}
	}
}
