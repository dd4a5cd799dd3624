package config

import (
	"slices"
	"testing"
)

func TestGainedEffect(t *testing.T) {
	for _, c := range []struct {
		given, want []string
	}{
		{nil, nil},
		{[]string{"num.partitions=3", "num.io.threads=3"}, nil},
		{[]string{"replica.lag.time.max.ms=10000", "authorizer.class.name=" + StandardAuthorizer}, []string{"authorizer.class.name", "replica.lag.time.max.ms"}},
		{[]string{"sasl.enabled.mechanisms=PLAIN", "ssl.client.auth=required"}, nil}, // no listener has logins or TLS
		{[]string{"sasl.enabled.mechanisms=PLAIN", "ssl.client.auth=required", "listeners=SASL_PLAINTEXT://:9092"}, []string{"sasl.enabled.mechanisms"}},
	} {
		if got := load(t, Sources{Flags: set(append(c.given, "node.id=1")...)}).GainedEffect(); !slices.Equal(got, c.want) {
			t.Errorf("%v: got %v, want %v", c.given, got, c.want)
		}
	}
}

// A value that an earlier version ignored does not end a start at which it still changes nothing.
func TestIgnoredValuesAreStillAccepted(t *testing.T) {
	for _, given := range []string{"sasl.jaas.config=com.example.Login required;", "sasl.server.max.receive.size=1", "connection.failed.authentication.delay.ms=60000"} {
		if c := load(t, Sources{Flags: set("node.id=1", given)}); len(c.WithoutEffect()) != 1 {
			t.Errorf("%s: without effect are %v", given, c.WithoutEffect())
		}
		if _, err := Load(Sources{Flags: set("node.id=1", given, "listeners=SASL_PLAINTEXT://:9092", "sasl.enabled.mechanisms=PLAIN")}); err == nil {
			t.Errorf("%s is accepted for a listener with logins", given)
		}
	}
}
