package export_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/config/kafkaenv"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

func TestLinesHaveKafkasForm(t *testing.T) {
	const (
		prefix   = "listener.name.sasl_plaintext."
		add      = "add " + prefix
		module   = jaas.Kerberos + ` required keyTab="/k" principal="bus/h@R"`
		kerberos = config.KerberosModule + ": " + module + ";\n"
		complete = config.KerberosModule + "=" + module + " useKeyTab=true storeKey=true serviceName=bus;\n"
		scram    = "sasl.enabled.mechanisms: SCRAM-SHA-256\n"
		oauth    = "sasl.enabled.mechanisms: OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url: file:///j\n" +
			"sasl.oauthbearer.expected.issuer: i\noauthbearer.sasl.oauthbearer.expected.audience: a\n"
		provider   = oauth + "oauthbearer.sasl.jaas.config: " + jaas.OAuthBearer + ` required ssl.truststore.location="/ca"`
		handler    = "oauthbearer.sasl.server.callback.handler.class"
		keys       = "sasl.oauthbearer.jwks.endpoint.url"
		reauth     = "gssapi.connections.max.reauth.ms"
		moduleLine = add + config.KerberosModule + "=" + jaas.Kerberos + ` required "keyTab"="/k" "principal"="bus/h@R" "storeKey"="true" "useKeyTab"="true";`
	)
	for _, c := range []struct{ format, settings, dynamicMechanisms, want, unwanted string }{
		{"yaml", kerberos, "", moduleLine, "add gssapi."},
		{"yaml", prefix + kerberos, "", moduleLine, "***"},
		{"yaml", config.KerberosModule + ": " + module + " isInitiator=false;", "", `required "isInitiator"="false" "keyTab"=`, moduleLine},
		{"yaml", kerberos, "", add + "sasl.kerberos.service.name=bus ", "unsigned"},
		{"yaml", kerberos + "sasl.kerberos.service.name: bus", "", "add sasl.kerberos.service.name=bus ", add + "sasl.kerberos"},
		{"yaml", kerberos + reauth + ": 5", "", add + reauth + "=5 ", "add gssapi."},
		{"yaml", kerberos + reauth + ": 5\n" + prefix + reauth + ": 7", "", add + reauth + "=7 ", reauth + "=5"},
		{"yaml", kerberos + "kerberos.config.file: /c", "", "check that Kafka reads /c", "default_realm"},
		{"yaml", kerberos + "kerberos.default.realm: R", "", "default_realm = R", "add kerberos."},
		{"yaml", kerberos + config.KerberosRules + `: RULE:[1:$1](\w+ü😀)`, "", `=RULE:[1:$1](\\w+\u00fc\ud83d\ude00) `, "ü"},
		{"yaml", kerberos + config.KerberosRules + ": |\n RULE:[1:$1]\n DEFAULT\n", "", "=RULE:[1:$1],DEFAULT ", `\u000a`},
		{"yaml", kerberos + "super.users: |\n User:a\n User:b\n", "", "add super.users=User:a;User:b ", `\u000a`},
		{"yaml", "sasl.enabled.mechanisms: |\n PLAIN\n SCRAM-SHA-256\n", "", "add sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256 ", `\u000a`},
		{"yaml", scram, "", add + "scram-sha-256.sasl.jaas.config=" + jaas.Scram + " required; ", "Kerberos"},
		{"yaml", scram, "SCRAM-SHA-512", add + "scram-sha-512.sasl.jaas.config=", "Kerberos"},
		{"yaml", kerberos, "SCRAM-SHA-512", moduleLine, "unsigned"},
		{"yaml", scram + "plain.sasl.jaas.config: " + jaas.Plain + " required user_a=hidden;", "PLAIN", add + "plain.sasl.jaas.config=*** ", "hidden"},
		{"yaml", scram, "PLAIN", "add sasl.enabled.mechanisms=PLAIN ", "mechanisms=SCRAM"},
		{"yaml", scram + kerberos, "GSSAPI,PLAIN", "blocking broker 1", moduleLine},
		{"yaml", scram, "OAUTHBEARER", "blocking broker 1", add + "oauthbearer"},
		{"yaml", prefix + scram, "GSSAPI", add + "sasl.enabled.mechanisms=SCRAM-SHA-256 ", "blocking"},
		{"yaml", oauth, "", add + handler + "=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler ", "Kerberos"},
		{"yaml", oauth, "", add + "oauthbearer.sasl.oauthbearer.expected.audience=a ", "add oauthbearer."},
		{"yaml", oauth, "", add + "oauthbearer.sasl.jaas.config=", "unsecuredLogin"},
		{"yaml", oauth + prefix + keys + ": https://name:hidden@localhost/j", "", "does not send the credentials", "hidden"},
		{"yaml", oauth + prefix + keys + ": https://localhost/j", "", add + handler, "does not send the credentials"},
		{"yaml", provider + " ssl.truststore.type=PEM;", "", `unsecuredLoginStringClaim_sub="unused"`, "ssl.truststore.type"},
		{"yaml", provider + " unsecuredLoginStringClaim_sub=a;", "", `ssl.truststore.type="PEM"`, "unsecuredLogin"},
		{"properties", prefix + complete + "sasl.enabled.mechanisms=GSSAPI,SCRAM-SHA-256", "", add + "sasl.kerberos.service.name=bus ", moduleLine},
		{"properties", complete, "", moduleLine, "add gssapi."},
		{"properties", prefix + complete, "", prefix + config.KerberosModule, add},
	} {
		file := filepath.Join(t.TempDir(), "chronik."+c.format)
		check(t, os.WriteFile(file, []byte("listeners: SASL_PLAINTEXT://:9092\n"+c.settings), 0o600))
		cfg, err := config.Load(config.Sources{
			Mode: config.ByPeers, File: file, Environ: []string{"CHRONIK_NODE_ID=1"}, Translator: kafkaconf.Translator(kafkaconf.Host{FS: vfstest.NewMem()}),
		})
		check(t, err)
		var records []*metadata.Record
		if c.dynamicMechanisms != "" {
			r := metadata.Resource{Type: metadata.ResourceBroker, Name: "1", Configs: map[string]string{"sasl.enabled.mechanisms": c.dynamicMechanisms}}
			records = append(records, r.Record())
		}
		s := translate(t, records...)
		report := fmt.Sprint(s.Findings, export.StaticSettings(cfg, s))
		if !strings.Contains(report, c.want) || strings.Contains(report, c.unwanted) {
			t.Errorf("with %q, the report must have %q, but not %q: %s", c.settings, c.want, c.unwanted, report)
		}
	}
}

func TestADynamicLineReplacesTheStaticOne(t *testing.T) {
	const mechanisms = "listener.name.sasl_plaintext.sasl.enabled.mechanisms"
	cfg, err := config.Load(config.Sources{Mode: config.ByPeers, Environ: []string{
		"CHRONIK_NODE_ID=1", "CHRONIK_LISTENERS=SASL_PLAINTEXT://:9092", "CHRONIK_NUM_IO_THREADS=3",
		"CHRONIK_LISTENER_NAME_SASL_PLAINTEXT_SASL_ENABLED_MECHANISMS=PLAIN",
	}})
	check(t, err)
	for _, c := range []struct{ broker, name, value, want, unwanted string }{
		{"1", mechanisms, "SCRAM-SHA-256", "scram-sha-256.sasl.jaas.config=", mechanisms + "=PLAIN"},
		{"2", mechanisms, "SCRAM-SHA-256", mechanisms + "=PLAIN", "scram-sha-256.sasl.jaas.config="},
		{"2", mechanisms, "SCRAM-SHA-256", "broker 2 " + mechanisms + " is dropped", "=SCRAM-SHA-256"},
		{"1", mechanisms, "GSSAPI", "blocking broker 1", mechanisms + "=PLAIN"},
		{"", "num.io.threads", "5", "add num.io.threads=5 ", "num.io.threads=3"},
	} {
		r := metadata.Resource{Type: metadata.ResourceBroker, Name: c.broker, Configs: map[string]string{c.name: c.value}}
		fsys := vfstest.NewMem()
		check(t, translate(t, r.Record()).Save(fsys, "/snapshot"))
		s, err := export.LoadSnapshot(fsys, "/snapshot")
		check(t, err)
		report := fmt.Sprint(s.Findings, export.StaticSettings(cfg, s))
		if !strings.Contains(report, c.want) || strings.Contains(report, c.unwanted) {
			t.Errorf("%+v: %s", c, report)
		}
	}
}

func TestANodeGetsOneLineForADynamicSetting(t *testing.T) {
	const name = "num.io.threads"
	var records []*metadata.Record
	for broker, value := range map[string]string{"": "5", "1": "6", "2": "7"} {
		r := metadata.Resource{Type: metadata.ResourceBroker, Name: broker, Configs: map[string]string{name: value}}
		records = append(records, r.Record())
	}
	s := translate(t, records...)
	for node, want := range map[string]string{"1": "6", "2": "7", "3": "5"} {
		cfg, err := config.Load(config.Sources{Environ: []string{"CHRONIK_NODE_ID=" + node}})
		check(t, err)
		report := fmt.Sprint(s.Findings, export.StaticSettings(cfg, s))
		if strings.Count(report, "add "+name) != 1 || !strings.Contains(report, "add "+name+"="+want) {
			t.Errorf("node %s must get only the value %s: %s", node, want, report)
		}
	}
}

func TestLenientSpellingsGetLines(t *testing.T) {
	const (
		required   = "ssl.client.auth=required\n"
		line       = "remove that spelling, and add listener.name.mutual_tls.ssl.client.auth=required "
		authorizer = "authorizer.class.name=" + config.StandardAuthorizer
	)
	for _, c := range []struct{ settings, variable, want, unwanted string }{
		{"listener.name.MUTUAL_TLS." + required, "", line, ", listener.name.mutual_tls."},
		{"", "KAFKA_LISTENER_NAME_MUTUAL_TLS_SSL_CLIENT_AUTH=required", line, ", listener.name.mutual_tls."},
		{required, "KAFKA_LISTENER_NAME_MUTUAL__TLS_SSL_CLIENT_AUTH=", "Kafka applies an empty variable", ", ssl.client.auth"},
		{authorizer, "KAFKA_AUTHORIZER_CLASS_NAME=", "add " + authorizer, ", authorizer.class.name"},
		{"super.users=User:jürgen", "", `add super.users=User:j\u00fcrgen `, ", super.users"},
		{"", `KAFKA_LISTENERS="MUTUAL_TLS://:9093"`, "include MUTUAL_TLS://:9093 in the value of listeners", "add listeners"},
		{"listener.name.mutual_tls." + required, "KAFKA_SUPER_USERS=User:a", ", listener.name.mutual_tls.ssl.client.auth", "spelling"},
	} {
		const base = "node.id=1\nlog.dirs=/d\nlisteners=MUTUAL_TLS://:9093\nlistener.security.protocol.map=MUTUAL_TLS:SSL\n" +
			"ssl.keystore.location=/k\nssl.truststore.location=/t\n"
		host := kafkaconf.Host{FS: vfstest.NewMem(), File: filepath.Join(t.TempDir(), "server.properties"), Environ: []string{c.variable}}
		check(t, os.WriteFile(host.File, []byte(base+c.settings), 0o600))
		cfg, err := config.Load(config.Sources{Mode: config.ByPeers, File: host.File, Translator: kafkaenv.Translator(host)})
		check(t, err)
		report := fmt.Sprint(export.StaticSettings(cfg, translate(t)))
		if !strings.Contains(report, c.want) || strings.Contains(report, c.unwanted) {
			t.Errorf("%+v: %s", c, report)
		}
	}
}

func TestKafkaGetsNoDynamicSecuritySettings(t *testing.T) {
	for name, isKept := range map[string]bool{
		"sasl.enabled.mechanisms": false, "sasl.mechanism.inter.broker.protocol": false, "sasl.kerberos.service.name": false,
		"listener.name.in.sasl.kerberos.service.name": false, "listener.name.in.ssl.truststore.type": false,
		"listener.name.in.ssl.truststore.location": false, "listener.name.sasl.max.connections": true, "listener.name.ssl.max.connections": true,
	} {
		r := metadata.Resource{Type: metadata.ResourceBroker, Name: "1", Configs: map[string]string{name: "1"}}
		s := translate(t, r.Record())
		if strings.Contains(fmt.Sprint(s.Image.Configs), name) != isKept || strings.Contains(fmt.Sprint(s.Findings), name) == isKept {
			t.Errorf("%s: Kafka gets %v; findings %v", name, s.Image.Configs, s.Findings)
		}
	}
}

func TestPlainLosesTheScramUsers(t *testing.T) {
	user := metadata.ScramCredential{
		User: "carol", Mechanism: metadata.ScramSHA256, Salt: []byte("salt"), StoredKey: make([]byte, 32), ServerKey: make([]byte, 32), Iterations: 4096,
	}
	for _, c := range []struct {
		mechanisms string
		records    []*metadata.Record
		want       bool
	}{
		{"PLAIN", []*metadata.Record{user.Record()}, true},
		{"SCRAM-SHA-256,PLAIN", []*metadata.Record{user.Record()}, true},
		{"SCRAM-SHA-256", []*metadata.Record{user.Record()}, false},
		{"PLAIN", nil, false},
	} {
		cfg, err := config.Load(config.Sources{Environ: []string{
			"CHRONIK_LISTENERS=SASL_PLAINTEXT://127.0.0.1:9092", "CHRONIK_SASL_ENABLED_MECHANISMS=" + c.mechanisms,
		}})
		check(t, err)
		report := fmt.Sprint(export.StaticSettings(cfg, translate(t, c.records...)))
		if strings.Contains(report, "passwords of SCRAM users") != c.want {
			t.Errorf("%s with %d users: want a finding: %t, got %s", c.mechanisms, len(c.records), c.want, report)
		}
	}
}
