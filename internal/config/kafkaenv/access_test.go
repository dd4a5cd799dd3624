package kafkaenv

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

const (
	kerberosModule = `com.sun.security.auth.module.Krb5LoginModule required storeKey=true useKeyTab=true keyTab="/k" principal="kafka/b1";`
	envProvider    = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
	rulesVariable  = "SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES"
)

func TestAccessVariablesThatKafkaReadsDifferently(t *testing.T) {
	const (
		ignored  = "may ignore this variable"
		provider = "A=a|KAFKA_SUPER_USERS=User:${env:A}|KAFKA_CONFIG_PROVIDERS_ENV_CLASS=" + envProvider + "|KAFKA_CONFIG_PROVIDERS="
		tls      = "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SASL_PLAINTEXT:SASL_SSL|KAFKA_SSL_TRUSTSTORE_FILENAME=b|"
		mutual   = tls + "KAFKA_LISTENER_NAME_SASL__PLAINTEXT_SSL_CLIENT_AUTH=required|"
	)
	for _, tt := range []struct{ image, variables, want string }{
		{prefix, prefix + rulesVariable + "=RULE:[1:a]\nDEFAULT", "first line"},
		{prefix, prefix + rulesVariable + "=\nDEFAULT", "first line"},
		{prefix, prefix + rulesVariable + "=RULE:[1:a],\\\n DEFAULT\n", "<nil>"},
		{prefix, `KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND="true"`, "quotes"},
		{prefix, `KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND=\"true\"`, "quotes"},
		{prefix, `KAFKA_NUM_PARTITIONS="2"`, "<nil>"},
		{prefix, "KAFKA_SUPER_USERS=User:a\u00a0", "ISO-8859-1"},
		{prefix, "KAFKA_LISTENER_NAME_SASL_PLAINTEXT_CONNECTIONS_MAX_REAUTH_MS=0", "double the underscore"},
		{prefix, "KAFKA_LISTENER_NAME_SASL__PLAINTEXT_SASL_ENABLED_MECHANISMS=", "empty variable"},
		{prefix, "KAFKA_LISTENER_NAME_SASL_PLAINTEXT_SASL_ENABLED_MECHANISMS=", "<nil>"},
		{prefix, "KAFKA_SUPER_USERS=", "<nil>"},
		{prefix, `KAFKA_SUPER_USERS=User:a\`, "KAFKA_SUPER_USERS ends with a backslash"},
		{prefix, `KAFKA_BROKER_RACK=a\`, "KAFKA_BROKER_RACK ends with a backslash"},
		{prefix, `KAFKA_BROKER_RACK=a\\`, "<nil>"},
		{prefix, provider + "env\n", "<nil>"},
		{prefix, provider + "env ", "config.providers lists"},
		{prefix, provider + `"env"`, "config.providers lists"},
		{prefix, provider + "env|KAFKA_CONFIG_PROVIDERS_ENV_PARAM_ALLOWLIST_PATTERN=", "config.providers lists"},
		{prefix, tls + "KAFKA_SSL_CLIENT_AUTH=required", "<nil>"},
		{prefix, mutual + "KAFKA_SSL_CLIENT_AUTH=required", ignored},
		{prefix, mutual + "KAFKA_SSL_TRUSTSTORE_LOCATION=/a", "<nil>"},
		{prefix, mutual + "KAFKA_SSL_TRUSTSTORE_LOCATION=/a|KAFKA_TLS_TRUSTSTORE_FILE=/b", ignored},
		{prefix, bitnamiPrefix + rulesVariable + "=RULE:[1:root]", ignored + " beside " + bitnamiPrefix + rulesVariable},
		{
			prefix, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SASL_PLAINTEXT:SASL_SSL|KAFKA_TLS_SASL_PLAINTEXT_CLIENT_AUTH=none|" +
				"KAFKA_LISTENER_NAME_SASL__PLAINTEXT_SSL_CLIENT_AUTH=required", "images prefer",
		},
		{bitnamiPrefix, bitnamiPrefix + rulesVariable + "=RULE:[1:ü]", "ISO-8859-1"},
		{bitnamiPrefix, prefix + rulesVariable + "=RULE:[1:root]", ignored},
		{bitnamiPrefix, "KAFKA_ADVERTISED_LISTENERS=SASL_PLAINTEXT://b1:9092", ignored},
		{bitnamiPrefix, "KAFKA_CFG_LISTENER_NAME_SASL__PLAINTEXT_" + rulesVariable + "=RULE:[1:root]", "each underscore"},
		{bitnamiPrefix, "KAFKA_SUPER_USERS=User:a", ignored},
		{bitnamiPrefix, "KAFKA_CFG_SUPER_USERS=User:a|KAFKA_NUM_PARTITIONS=2", "<nil>"},
	} {
		listener := map[string]string{prefix: "SASL__PLAINTEXT", bitnamiPrefix: "SASL_PLAINTEXT"}[tt.image]
		_, err := load(t, append(strings.Split(tt.variables, "|"),
			tt.image+"LISTENERS=SASL_PLAINTEXT://:9092", tt.image+"SASL_ENABLED_MECHANISMS=GSSAPI",
			tt.image+"LISTENER_NAME_"+listener+"_GSSAPI_SASL_JAAS_CONFIG="+kerberosModule))
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%q: got %v, want %q", tt.variables, err, tt.want)
		}
	}
}

func TestAccessVariablesBesideAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	content := "listeners=SASL_PLAINTEXT://:9092\nsasl.enabled.mechanisms=GSSAPI\nsuper.users=User:a\n" +
		"listener.name.sasl_plaintext.gssapi.sasl.jaas.config=" + kerberosModule
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ mount, variable, want string }{
		{"/mnt/shared/config", "KAFKA_SUPER_USERS=User:b", "<nil>"},
		{"/mnt/shared/config", "KAFKA_SUPER_USERS=", "empty variable"},
		{"/mnt/shared/config", "KAFKA_CFG_SUPER_USERS=User:b", "may ignore"},
		{"/mnt/shared/config", "KAFKA_CFG_SUPER_USERS=User:a", "<nil>"},
		{"/bitnami/kafka/config", "KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS=true", "<nil>"},
		{"/mnt/shared/config", "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=SASL_PLAINTEXT:SASL_PLAINTEXT", "may ignore"},
		{"/mnt/shared/config", "KAFKA_LISTENERS=PLAINTEXT://:9091\nSASL_PLAINTEXT://:9092", "first line"},
		{"/mnt/shared/config", "KAFKA_LISTENERS=", "<nil>"},
		{"/bitnami/kafka/config", "KAFKA_SUPER_USERS=User:b", "may ignore"},
	} {
		host := kafkaconf.Host{Environ: []string{tt.variable}, FS: vfstest.NewMem(), File: tt.mount + "/server.properties"}
		_, err := config.Load(config.Sources{Mode: config.ByPeers, File: file, Environ: host.Environ, Translator: Translator(host)})
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

func TestLeniencyThatRemovesKerberosIsReported(t *testing.T) {
	const (
		kerberized = "listeners=A_B://:9092\nlistener.security.protocol.map=A_B:SASL_PLAINTEXT\n" +
			"listener.name.a_b.gssapi.sasl.jaas.config=" + kerberosModule + "\n"
		scram = "=SCRAM-SHA-256"
	)
	file := filepath.Join(t.TempDir(), "server.properties")
	for _, tt := range []struct{ line, variable, want string }{
		{"listener.name.A_B.sasl.enabled.mechanisms" + scram, "", "upper case"},
		{"listener.name.a_b.sasl.enabled.mechanisms" + scram, "", ""},
		{"", "KAFKA_LISTENER_NAME_A_B_SASL_ENABLED_MECHANISMS" + scram, "double the underscore"},
		{"", "KAFKA_LISTENER_NAME_A__B_SASL_ENABLED_MECHANISMS" + scram, ""},
		{"sasl.enabled.mechanisms" + scram, "KAFKA_SASL_ENABLED_MECHANISMS=", "empty variable"},
		{"", "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=A_B:PLAINTEXT", "may ignore"},
		{"", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A_B:PLAINTEXT", ""},
		{"", "KAFKA_CFG_LISTENERS=PLAINTEXT://:9092", "may ignore"},
	} {
		if err := os.WriteFile(file, []byte(kerberized+tt.line), 0o600); err != nil {
			t.Fatal(err)
		}
		host := kafkaconf.Host{Environ: []string{tt.variable}, FS: vfstest.NewMem(), File: file}
		cfg, err := config.Load(config.Sources{Mode: config.ByPeers, File: file, Environ: host.Environ, Translator: Translator(host)})
		if err != nil {
			t.Fatalf("%+v: %v", tt, err)
		}
		warnings := ""
		for _, n := range cfg.Notes() {
			if n.Caution {
				warnings += n.Detail
			}
		}
		if !strings.Contains(warnings, tt.want) || tt.want == "" && warnings != "" {
			t.Errorf("%+v: got the warnings %q", tt, warnings)
		}
	}
}

func TestTrustStoreFileNameNeedsGeneralClientAuth(t *testing.T) {
	for variable, want := range map[string]string{
		"KAFKA_SSL_TRUSTSTORE_LOCATION=/a":                   "may ignore this variable",
		"KAFKA_SSL_TRUSTSTORE_LOCATION=/etc/kafka/secrets/b": "<nil>",
		"KAFKA_SSL_CLIENT_AUTH=required":                     "<nil>",
	} {
		_, err := load(t, []string{
			variable, "KAFKA_ADVERTISED_LISTENERS=SASL_SSL://b1:9092", "KAFKA_SSL_TRUSTSTORE_FILENAME=b",
			"KAFKA_LISTENER_NAME_SASL__SSL_SSL_CLIENT_AUTH=required", "KAFKA_LISTENER_NAME_SASL__SSL_GSSAPI_SASL_JAAS_CONFIG=" + kerberosModule,
		})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", variable, err, want)
		}
	}
}

func TestVariablesDeclareTheProvidersOfTheFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte("super.users=User:${e:A}"), 0o600); err != nil {
		t.Fatal(err)
	}
	host := kafkaconf.Host{Environ: []string{"A=a", "KAFKA_CONFIG_PROVIDERS=e", "KAFKA_CONFIG_PROVIDERS_E_CLASS=" + envProvider}, FS: vfstest.NewMem()}
	cfg, err := config.Load(config.Sources{Mode: config.ByPeers, File: file, Environ: host.Environ, Translator: Translator(host)})
	if err != nil {
		t.Fatal(err)
	}
	if cfg.SuperUsers != "User:a" {
		t.Errorf("the super users are %q", cfg.SuperUsers)
	}
}
