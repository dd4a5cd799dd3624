package config

import (
	"slices"
	"strings"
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
		{
			[]string{"authorizer.class.name=" + StandardAuthorizer, "admin.addr=0.0.0.0:9644", "connection.failed.authentication.delay.ms=5"},
			[]string{"authorizer.class.name", "connection.failed.authentication.delay.ms"}, // the admin port has logins
		},
		{[]string{"sasl.enabled.mechanisms=PLAIN", "ssl.client.auth=required", "listeners=SASL_PLAINTEXT://:9092"}, []string{"sasl.enabled.mechanisms"}},
	} {
		if got := load(t, Sources{Flags: set(append(c.given, "node.id=1")...)}).GainedEffect(); !slices.Equal(got, c.want) {
			t.Errorf("%v: got %v, want %v", c.given, got, c.want)
		}
	}
}

// What a property without effect refers to need not be there.
func TestReferencesOfPropertiesWithoutEffect(t *testing.T) {
	for _, given := range []string{"delegation.token.secret.key=${vault:secret/kafka:key}", "sasl.oauthbearer.client.credentials.client.secret=${env:NONE}"} {
		if _, err := Load(Sources{Flags: set("node.id=1", given)}); err != nil {
			t.Errorf("%s: %v", given, err)
		}
	}
}

// A value that an earlier version ignored does not end a start at which it still changes nothing.
func TestIgnoredValuesAreStillAccepted(t *testing.T) {
	for _, given := range []string{
		"sasl.jaas.config=com.example.Login required;", "sasl.server.max.receive.size=1", "connection.failed.authentication.delay.ms=60000",
		"ssl.keystore.password=${vault:secret/kafka:password}", "ssl.key.password=${env:NONE}",
	} {
		if c := load(t, Sources{Flags: set("node.id=1", given)}); len(c.WithoutEffect()) != 1 {
			t.Errorf("%s: without effect are %v", given, c.WithoutEffect())
		}
		for _, securing := range []string{"listeners=SASL_PLAINTEXT://:9092", "listener.security.protocol.map=ADMIN:SSL", "authorizer.class.name=" + StandardAuthorizer} {
			name, _, _ := strings.Cut(given, "=")
			if _, err := Load(Sources{Flags: set("node.id=1", given, securing, "sasl.enabled.mechanisms=PLAIN")}); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%s with %s: %v", given, securing, err)
			}
		}
	}
}
