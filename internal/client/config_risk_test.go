package client

import "testing"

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
