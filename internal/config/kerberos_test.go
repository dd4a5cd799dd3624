package config

import (
	"slices"
	"testing"
)

func TestKerberosSettingsWithoutEffect(t *testing.T) {
	const module = `=com.sun.security.auth.module.Krb5LoginModule required keyTab="/k" principal="kafka/b1";`
	common := []string{
		"listeners=A://:9092,B://:9093", "listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT", "inter.broker.listener.name=A",
		"sasl.enabled.mechanisms=PLAIN",
	}
	used := []string{"kerberos.default.realm=R", "sasl.kerberos.principal.to.local.rules=DEFAULT", "listener.name.a." + KerberosModule + module}
	unused := []string{"listener.name.b." + KerberosModule + module, "listener.name.a.gssapi.sasl.kerberos.principal.to.local.rules=DEFAULT"}

	c := load(t, Sources{Flags: set(slices.Concat(common, used, unused)...)})
	if got := c.WithoutEffect(); len(got) != len(used)+len(unused) {
		t.Errorf("without GSSAPI, these have no effect: %v", got)
	}
	c = load(t, Sources{Flags: set(slices.Concat(common, used, unused, []string{"listener.name.a.sasl.enabled.mechanisms=GSSAPI"})...)})
	if got := c.WithoutEffect(); len(got) != len(unused) {
		t.Errorf("with GSSAPI on listener A, these have no effect: %v", got)
	}
	if principal, keytab := c.KerberosService("A"); principal != "kafka/b1" || keytab != "/k" {
		t.Errorf("principal %q, keytab %q", principal, keytab)
	}
}
