package config

import "testing"

func TestPortable(t *testing.T) {
	for _, c := range []struct{ name, value, want string }{
		{"cleanup.policy", "compact,", "compact"},
		{"cleanup.policy", ",", ""},
		{"cleanup.policy", "delete,,compact,delete", "delete,compact"},
		{"cleanup.policy", "compact\ndelete", "compact,delete"},
		{"cleanup.policy", " compact, delete ", " compact, delete "},
		{"cleanup.policy", "", ""},
		{"leader.replication.throttled.replicas", "+0:1, 1:+2", "0:1,1:2"},
		{"retention.ms", "\u00a05", "5"},
		{"retention.ms", " +5 ", " +5 "},
		{"min.cleanable.dirty.ratio", "0.2_5", "0.25"},
		{"min.cleanable.dirty.ratio", "0.50", "0.50"},
	} {
		if err := KindTopic.Check(c.name, c.value); err != nil {
			t.Error(err)
		}
		if got := KindTopic.Portable(c.name, c.value); got != c.want {
			t.Errorf("%s=%q becomes %q, want %q", c.name, c.value, got, c.want)
		}
	}
}
