package kafkaconf

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const kerberized = `listeners=SASL_PLAINTEXT://:9092
inter.broker.listener.name=SASL_PLAINTEXT
listener.name.sasl_plaintext.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required storeKey=true useKeyTab=true keyTab="/k" principal="kafka/b1";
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

func TestKerberosIsNotEnabledInUpperCase(t *testing.T) {
	cfg, err := load(t, kerberized+"sasl.enabled.mechanisms=PLAIN\nlistener.name.SASL_PLAINTEXT.sasl.enabled.mechanisms=GSSAPI")
	if err != nil || cfg.EnablesKerberos(&cfg.Listeners()[0]) {
		t.Errorf("GSSAPI is enabled, or the error is %v", err)
	}
}

func TestSettingsWithWhichKafkaRejectsKerberosClients(t *testing.T) {
	const handler = "listener.name.sasl_plaintext.gssapi.sasl.server.callback.handler.class=org.apache.kafka.common.security."
	for properties, want := range map[string]string{
		strings.Replace(kerberized, "listener.name.", "#", 1):               "pass its KAFKA_OPTS",
		strings.Replace(kerberized, "storeKey=true", "", 1):                 "lacks storeKey=true",
		strings.Replace(kerberized, "useKeyTab=true", "", 1):                "lacks useKeyTab=true",
		strings.Replace(kerberized, ";", " renewTGT=true;", 1):              "lacks useTicketCache=true",
		strings.Replace(kerberized, `"kafka/b1"`, "kafka/b1", 1):            "slash outside quotes",
		strings.Replace(kerberized, "=true", "=TRUE", 1):                    "<nil>",
		kerberized + "javax.security.sasl.qop=auth-conf":                    admitsMore,
		kerberized + handler + "plain.internals.PlainServerCallbackHandler": admitsMore,
		kerberized + handler + "authenticator.SaslServerCallbackHandler":    "<nil>",
	} {
		if _, err := load(t, properties); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", properties, err, want)
		}
	}
}

func TestStrictKerberosOptions(t *testing.T) {
	for option, rejected := range map[string]bool{
		"sun.security.krb5.principal=HTTP/b1":       true,
		"sun.security.krb5.rcache=dfl":              true,
		"sun.security.jgss.native=true":             true,
		"sun.security.krb5.msinterop.kstring=false": true,
		"sun.security.krb5.acceptor.subkey=true":    true,
		"sun.security.krb5.rcache=none":             false,
		"sun.security.krb5.debug=true":              false,
	} {
		_, err := load(t, kerberized, "KAFKA_OPTS=-D"+option)
		if (err != nil) != rejected || rejected && !strings.Contains(err.Error(), "could admit clients") {
			t.Errorf("%s: got %v", option, err)
		}
	}
}

func TestKerberosOptionsThatJavaReadsDifferently(t *testing.T) {
	latin1 := filepath.Join(t.TempDir(), "krb5.conf")
	if err := os.WriteFile(latin1, []byte("# f\xfcr"), 0o600); err != nil {
		t.Fatal(err)
	}
	for variable, want := range map[string]string{
		`JAVA_TOOL_OPTIONS="-Djava.security.krb5.conf=/a" -Db=c`:           "remove the quotes",
		`KAFKA_OPTS=-Djava.security.krb5.conf="/a"`:                        "remove the quotes",
		`KAFKA_OPTS=-Db="c" -Dsun.security.krb5.debug="true"`:              "<nil>",
		"KAFKA_LOG4J_OPTS=-Djava.security.krb5.conf=/a":                    "move the option",
		"KAFKA_GC_LOG_OPTS=-Dsun.security.jgss.native=true":                "move the option",
		"KAFKA_OPTS=@/options":                                             "file with JVM options",
		"KAFKA_OPTS=-XX:VMOptionsFile=/options":                            "file with JVM options",
		"KAFKA_OPTS=-Djava.security.krb5.realm=R":                          "both or neither",
		"KAFKA_OPTS=-Djava.security.krb5.kdc=k":                            "both or neither",
		"KAFKA_OPTS=-Djava.security.krb5.realm= -Djava.security.krb5.kdc=": "applies an empty",
		"KAFKA_OPTS=-Djava.security.krb5.conf=":                            "single file",
		"KAFKA_OPTS=-Djava.security.krb5.conf=" + latin1:                   "not UTF-8",
		"CHRONIK_KERBEROS_CONFIG_FILE=" + latin1:                           "<nil>",
	} {
		if _, err := load(t, kerberized, variable); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", variable, err, want)
		}
		if _, err := load(t, kerberized+"sasl.enabled.mechanisms=PLAIN", variable); err != nil {
			t.Errorf("%s without Kerberos: %v", variable, err)
		}
	}
}

func TestKerberosOptionsAndOwnListenerVariables(t *testing.T) {
	const own = "CHRONIK_LISTENER_NAME_SASL_PLAINTEXT_"
	file, module, _ := strings.Cut(kerberized, "listener.name.sasl_plaintext.gssapi.sasl.jaas.config=")
	for variable, want := range map[string]string{
		own + "SASL_ENABLED_MECHANISMS=PLAIN":     "<nil>",
		own + "GSSAPI_SASL_JAAS_CONFIG=" + module: admitsMore,
	} {
		if _, err := load(t, file, variable, "KAFKA_OPTS=-Dsun.security.jgss.native=true"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", variable, err, want)
		}
	}
}

func TestKerberosOptionsApplyToEveryKerberosListener(t *testing.T) {
	const enabling = "CHRONIK_LISTENER_NAME_SASL_PLAINTEXT_SASL_ENABLED_MECHANISMS"
	file, module, _ := strings.Cut(kerberized, "listener.name.sasl_plaintext.gssapi.sasl.jaas.config=")
	dir := t.TempDir()
	jaasFile, mechanisms := filepath.Join(dir, "jaas"), filepath.Join(dir, "mechanisms")
	for path, content := range map[string]string{jaasFile: "KafkaServer { " + module + "};", mechanisms: "GSSAPI\n"} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	options := "KAFKA_OPTS=-Djava.security.krb5.realm=R -Djava.security.krb5.kdc=k -D" + JAASOption + "=" + jaasFile
	for _, tt := range []struct{ properties, own, realm string }{
		{kerberized + "sasl.enabled.mechanisms=PLAIN", enabling + "=GSSAPI", "R"},
		{kerberized + "sasl.enabled.mechanisms=PLAIN", enabling + "_FILE=" + mechanisms, "R"},
		{file + "sasl.enabled.mechanisms=PLAIN", enabling + "=GSSAPI", "R"},
		{kerberized, enabling + "=", "R"},
		{kerberized, enabling + "=PLAIN", ""},
		{kerberized, enabling + "=PLAIN -olistener.name.sasl_plaintext.sasl.enabled.mechanisms=GSSAPI", "R"},
		{"advertised.listeners=PLAINTEXT://a:9092\n" + mapping + "PLAINTEXT:SASL_PLAINTEXT\nlistener.name.plaintext.gssapi.sasl.jaas.config=" + module, "", "R"},
	} {
		cfg, err := load(t, tt.properties, append(strings.Fields(tt.own), options)...)
		if err != nil {
			t.Errorf("%+v: %v", tt, err)
		} else if cfg.KerberosDefaultRealm != tt.realm {
			t.Errorf("%+v: the realm is %q", tt, cfg.KerberosDefaultRealm)
		}
	}
}

func TestKerberosRulesThatKafkaDecodesDifferently(t *testing.T) {
	const rules = "sasl.kerberos.principal.to.local.rules=RULE:[1:$1]"
	for properties, rejected := range map[string]bool{
		kerberized + rules + "(jürgen)":                             true,
		"\ufeff" + rules + "\n" + kerberized:                        true,
		kerberized + rules + `(j\u00fcrgen)` + "\n# für Jürgen":     false,
		kerberized + rules + "(j\xfcrgen)":                          false,
		kerberized + rules + "(ü)\nsasl.enabled.mechanisms=PLAIN\n": false,
	} {
		if _, err := load(t, properties); (err != nil) != rejected || rejected && !strings.Contains(err.Error(), "ISO-8859-1") {
			t.Errorf("%q: got %v", properties, err)
		}
	}
}

func TestKerberosSessionLimitNeedsItsListener(t *testing.T) {
	for prefix, want := range map[string]string{"": "", "listener.name.SASL_PLAINTEXT.": "", "listener.name.sasl_plaintext.": "0"} {
		cfg, err := load(t, kerberized+prefix+kerberosReauth+"=0")
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.ForListener("SASL_PLAINTEXT", kerberosReauth).Text; got != want {
			t.Errorf("with the prefix %q, the limit is %q", prefix, got)
		}
	}
}

func TestKerberosIncludesMustAgree(t *testing.T) {
	for _, tt := range []struct{ before, other, own, want string }{
		{"", "default_realm = B", "", "different values of default_realm"},
		{"", "default_realm = A\nclockskew = 60", "", "<nil>"},
		{"[libdefaults]\ndefault_realm = C\n", "default_realm = B", "", "an include after a section"},
		{"", "default_realm = B", "CHRONIK_KERBEROS_CONFIG_FILE=", "<nil>"},
	} {
		dir := t.TempDir()
		main := filepath.Join(dir, "krb5.main") // includedir skips this name
		for name, content := range map[string]string{
			"krb5.main": tt.before + "includedir " + dir, "a.conf": "[libdefaults]\ndefault_realm = A", "b.conf": "[libdefaults]\n" + tt.other,
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, err := load(t, kerberized, cmp.Or(tt.own, "KAFKA_OPTS=-Djava.security.krb5.conf=")+main)
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

func TestJAASFilesThatJavaReadsDifferently(t *testing.T) {
	properties, module, _ := strings.Cut(kerberized, "listener.name.sasl_plaintext.gssapi.sasl.jaas.config=")
	general := "KafkaServer { " + module + "};\n"
	const invisible = "Kafka ignores the section or option"
	const cutPlain = "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=b/c; "
	for content, want := range map[string]string{
		"\ufeffsasl_plaintext." + general + general:                                         invisible,
		general + "\u00a0sasl_plaintext." + general:                                         invisible,
		strings.Replace(general, " storeKey", " \u00a0storeKey", 1):                         invisible,
		strings.Replace(general, "required storeKey=true", "required// storeKey=true\n", 1): "slash outside quotes",
		strings.Replace(general, "{", "{ "+cutPlain, 1):                                     "slash outside quotes",
		"Client { " + cutPlain + "}; " + general:                                            "slash outside quotes",
		general + "sasl_plaintext.KafkaServer/*external*/ { " + module + "};":               "comment directly after",
		general + "sasl_plaintext.KafkaServer /*external*/ { " + module + "};":              "<nil>",
		"// a\u00a0comment\n" + general + "Client { a required b=\"\u00a0\"; };":            "<nil>",
	} {
		path := filepath.Join(t.TempDir(), "jaas.conf")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		option := "KAFKA_OPTS=-D" + JAASOption + "=" + path
		if _, err := load(t, properties, option); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", content, err, want)
		}
		if _, err := load(t, properties+"sasl.enabled.mechanisms=PLAIN", option); err != nil && want == invisible {
			t.Errorf("%q without Kerberos: %v", content, err)
		}
	}
}
