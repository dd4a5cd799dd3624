package kafkaconf

import (
	"strings"
	"testing"
)

const kerberized = `listeners=SASL_PLAINTEXT://:9092
inter.broker.listener.name=SASL_PLAINTEXT
listener.name.sasl_plaintext.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required keyTab="/k" principal="kafka/b1";
`

func TestKerberosListenerInUpperCaseIsIgnored(t *testing.T) {
	const rules = "sasl.kerberos.principal.to.local.rules"
	cfg, err := load(t, kerberized+"listener.name.SASL_PLAINTEXT."+rules+"=RULE:[1:root]\n"+
		`listener.name.SASL_PLAINTEXT.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required keyTab="/k" principal="HTTP/b1";`)
	if err != nil {
		t.Fatal(err)
	}
	principal, _ := cfg.KerberosService("SASL_PLAINTEXT")
	if got := cfg.ForListener("SASL_PLAINTEXT", rules).Text; got != "DEFAULT" || principal != "kafka/b1" {
		t.Errorf("rules %q, principal %q", got, principal)
	}
}

func TestStrictKerberosOptions(t *testing.T) {
	for option, rejected := range map[string]bool{
		"sun.security.krb5.principal=HTTP/b1": true,
		"sun.security.krb5.rcache=dfl":        true,
		"sun.security.jgss.native=true":       true,
		"sun.security.krb5.rcache=none":       false,
		"sun.security.krb5.debug=true":        false,
	} {
		_, err := load(t, kerberized, "KAFKA_OPTS=-D"+option)
		if (err != nil) != rejected || rejected && !strings.Contains(err.Error(), "could admit clients") {
			t.Errorf("%s: got %v", option, err)
		}
	}
}
