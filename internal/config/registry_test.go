package config

import (
	"strings"
	"testing"
)

func TestRegistryAuthenticates(t *testing.T) {
	const passwords = `plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_a="b";`
	for _, tt := range []struct {
		settings []string
		want     bool
	}{
		{nil, false},
		{[]string{"listeners=SSL://:9092", "ssl.keystore.location=/k.pem"}, false},
		{[]string{"listeners=SSL://:9092", "ssl.keystore.location=/k.pem", "ssl.truststore.location=/ca.pem", "ssl.client.auth=requested"}, true},
		{[]string{"listeners=PLAINTEXT://:9092,SASL_PLAINTEXT://:9093", "sasl.enabled.mechanisms=PLAIN", passwords}, true},
		{[]string{"authorizer.class.name=" + StandardAuthorizer, "super.users=User:ANONYMOUS"}, true},
		{[]string{"listener.name.registry." + passwords}, true},
	} {
		c := load(t, Sources{Mode: Standalone, Flags: set(append(tt.settings, "registry.listeners=http://127.0.0.1:8081")...)})
		if got := c.RegistryAuthenticates(); got != tt.want {
			t.Errorf("%v: got %t, want %t", tt.settings, got, tt.want)
		}
	}
}

func TestRegistryListeners(t *testing.T) {
	sameName := []string{"listeners=REGISTRY://:9092", "listener.security.protocol.map=REGISTRY:PLAINTEXT"}
	if c := load(t, Sources{Mode: Standalone, Flags: set(sameName...)}); len(c.RegistryListeners()) > 0 {
		t.Errorf("the registry listens on %v by default", c.RegistryListeners())
	}
	for want, settings := range map[string][]string{
		"use http://host:port": {"registry.listeners=localhost:8081"},
		"9092":                 {"registry.listeners=http://:9092"},
		"regular expression":   {"registry.access.control.allow.origin=https?://*.example.com"},
		"invalid topic name":   {"registry.external.topic=_schemas,old"},
		"rename that listener": append(sameName, "registry.listeners=http://:8081"),
	} {
		if _, err := Load(Sources{Mode: Standalone, Flags: set(settings...)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want an error with %q", settings, err, want)
		}
	}
}
