package kafkaconf

import (
	"fmt"
	"strings"
	"testing"
)

func TestAccessSettingsThatKafkaReadsDifferently(t *testing.T) {
	const (
		reference = "super.users=User:${env:ADMIN}\n"
		class     = "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n"
		provider  = class + "config.providers=env\n"
		reauth    = "listener.name.SASL_PLAINTEXT.connections.max.reauth.ms=0\n"
	)
	for first, want := range map[string]string{
		"super.users=User:jürgen":                   "ISO-8859-1",
		`super.users=User:a;\u00a0User:b`:           "no-break spaces",
		`super.users=User:a\u00a0`:                  "no-break spaces",
		"\ufeffallow.everyone.if.no.acl.found=true": "byte order mark",
		`super.users=User:j\u00fcrgen`:              "<nil>",
		"super.users=User:ü\nsuper.users=User:a":    "<nil>",
		"broker.rack=zürich":                        "<nil>",

		`super.users=User:a\nUser:b`:  "line breaks",
		`super.users=User:a;\nUser:b`: "<nil>",

		reauth:                           "upper case",
		reauth + strings.ToLower(reauth): "<nil>",

		reference:            "config.providers lists",
		reference + class:    "config.providers lists",
		reference + provider: "<nil>",
		reference + provider + "config.providers.env.param.allowlist.pattern=KAFKA_.*": "config.providers lists",
	} {
		if _, err := load(t, first+"\n"+kerberized, "ADMIN=a"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", first, err, want)
		}
		if _, err := load(t, first+"\n"+kerberized+"sasl.enabled.mechanisms=PLAIN", "ADMIN=a"); err != nil {
			t.Errorf("%q without Kerberos: %v", first, err)
		}
	}
}

func TestOwnAccessSettingsNeedNotSuitKafka(t *testing.T) {
	if _, err := load(t, kerberized+"super.users=User:jürgen", "CHRONIK_SUPER_USERS=User:jürgen\nUser:b"); err != nil {
		t.Error(err)
	}
}

func TestClientCertificatesOfAKerberosListener(t *testing.T) {
	_, err := load(t, kerberized+`listener.security.protocol.map=SASL_PLAINTEXT:SASL_SSL
listener.name.sasl_plaintext.ssl.client.auth=required
listener.name.SASL_PLAINTEXT.ssl.client.auth=none`)
	if !strings.Contains(fmt.Sprint(err), "ssl.client.auth: "+inUpperCase.Why) {
		t.Errorf("got %v", err)
	}
}
