package client

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestConfigRisks(t *testing.T) {
	for _, tt := range []struct {
		name, before, after string
		want                bool
	}{
		{"retention.ms", "1000", "999", true},
		{"retention.ms", "1000", "1000", false},
		{"retention.ms", "1000", "-1", false},
		{"retention.ms", "1000", "soon", false}, // the broker rejects it
		{"retention.bytes", "-1", " 1000", true},
		{"cleanup.policy", "compact", "delete", true},
		{"cleanup.policy", "delete", "compact,delete", true},
		{"cleanup.policy", "compact,delete", "compact", false},
		{"min.insync.replicas", "2", "1", true},
		{"min.insync.replicas", "2", "3", false},
		{"min.insync.replicas", "2", "", false},
		{"remote.storage.enable", "true", "false", true},
		{"remote.storage.enable", "false", "true", false},
		{"write.caching", "false", "TRUE", true},
		{"unclean.leader.election.enable", "true", "true", false},
	} {
		if got := configRisks[tt.name].applies(tt.before, tt.after); got != tt.want {
			t.Errorf("%s from %q to %q: risky is %v, want %v", tt.name, tt.before, tt.after, got, tt.want)
		}
	}
}

func TestWriteCachingIsNoRiskForTheRegistry(t *testing.T) {
	change := ConfigChange{Op: kmsg.IncrementalAlterConfigOpSet, Name: "write.caching", Value: new("true")}
	for topic, want := range map[string]bool{"orders": true, "__schema_registry": false} {
		if got := change.Risk(kmsg.ConfigResourceTypeTopic, topic, []ConfigEntry{{Name: change.Name, Value: new("false")}}); (got != "") != want {
			t.Errorf("%s: got the risk %q", topic, got)
		}
	}
}

func TestRetentionIsRiskyOnlyWithTheDeletePolicy(t *testing.T) {
	change := ConfigChange{Op: kmsg.IncrementalAlterConfigOpSet, Name: "retention.ms", Value: new("1")}
	for policy, want := range map[string]bool{"compact": false, "delete": true, "compact,delete": true} {
		values := map[string]string{"retention.ms": "1000", "cleanup.policy": policy}
		var current []ConfigEntry
		for _, name := range change.RiskInputs() {
			current = append(current, ConfigEntry{Name: name, Value: new(values[name])})
		}
		if risk := change.Risk(kmsg.ConfigResourceTypeTopic, "t", current); (risk != "") != want {
			t.Errorf("the risk with the policy %s is %q", policy, risk)
		}
	}
}
