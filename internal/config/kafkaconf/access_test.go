package kafkaconf

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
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
	environ := []string{"ADMIN=a", "OTHER=jürgen", "PROVIDERS=env"}
	for first, want := range map[string]string{
		"super.users=User:jürgen":                   "ISO-8859-1",
		`super.users=User:a;\u00a0User:b`:           "no-break spaces",
		`super.users=User:a\u00a0`:                  "no-break spaces",
		"\ufeffallow.everyone.if.no.acl.found=true": "byte order mark",
		`super.users=User:j\u00fcrgen`:              "<nil>",
		"super.users=User:ü\nsuper.users=User:a":    "<nil>",
		"broker.rack=zürich":                        "<nil>",

		`super.users=User:a\nUser:b`:  "line breaks",
		`super.users=User:a,\nUser:b`: "line breaks",
		`super.users=User:a;\nUser:b`: "<nil>",

		reauth:                           "upper case",
		reauth + strings.ToLower(reauth): "<nil>",

		reference:            "config.providers lists",
		reference + class:    "config.providers lists",
		reference + provider: "<nil>",
		reference + provider + "config.providers.env.param.allowlist.pattern=KAFKA_.*": "config.providers lists",
		reference + provider + "config.providers.env.param.allowlist.pattern=":         "config.providers lists",
		reference + provider + "config.providers.env.param.allowlist.pattern=.*":       "<nil>",

		reference + class + "config.providers=file, env":        "config.providers lists",
		reference + class + "config.providers=env ":             "config.providers lists",
		reference + class + "config.providers=env, file":        "<nil>",
		reference + class + "config.providers=${env:PROVIDERS}": "config.providers lists",
		"\ufeffconfig.providers=env\n" + reference + class:      "config.providers lists",

		provider + "super.users=User:${env:OTHER}": "according to its locale",
	} {
		if _, err := load(t, first+"\n"+kerberized, environ...); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", first, err, want)
		}
		if _, err := load(t, first+"\n"+kerberized+"sasl.enabled.mechanisms=PLAIN", environ...); err != nil {
			t.Errorf("%q without Kerberos: %v", first, err)
		}
	}
}

func TestOwnAccessSettingsNeedNotSuitKafka(t *testing.T) {
	if _, err := load(t, kerberized+"super.users=User:jürgen", "CHRONIK_SUPER_USERS=User:jürgen\nUser:b"); err != nil {
		t.Error(err)
	}
}

func TestOwnListenerVariableReplacesAnAccessSetting(t *testing.T) {
	const variable = "CHRONIK_LISTENER_NAME_SASL_PLAINTEXT_SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES=DEFAULT"
	if _, err := load(t, kerberized+"sasl.kerberos.principal.to.local.rules=RULE:[1:ü]", variable); err != nil {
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

func TestReferencesThatKafkaDoesNotTrim(t *testing.T) {
	const (
		rule      = "sasl.kerberos.principal.to.local.rules=RULE:[1:$1]"
		providers = `config.providers=d,f,s
config.providers.d.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.s.class=io.strimzi.kafka.KubernetesSecretConfigProvider
config.providers.s.param.mount.path=DIR
`
	)
	dir := t.TempDir()
	for _, tt := range []struct {
		setting, content string
		rejected         bool
	}{
		{rule + "s/.+/${d:DIR:v}/", "admin\n", true},
		{rule + "s/.+/${d:DIR:v}/", "admin", false},
		{rule + "(${s:.:v})", "admin\r\n", true},
		{rule + "s/.+/${f:DIR/v:k}/", "k=admin \r\n", true},
		{rule + "s/.+/${f:DIR/v:k}/", "k=ad\\\n  min\t", true},
		{rule + "s/.+/${f:DIR/v:k}/", "k=admin\nkey=other \n", false},
		{rule + "${d:DIR:v},DEFAULT", "/L\n", false},
		{"super.users=User:${d:DIR:v};User:${d:DIR:v}", "admin\n", false},
		{"super.users=User:${d:DIR:v}-1", "admin\n", true},
		{"super.users=${d:DIR:v}", "\ufeffUser:admin", true},
		{"allow.everyone.if.no.acl.found=${f:DIR/v:k}", "\ufeffk=true", true},
		{"super.users=User:${f:DIR/v:k}-1", "k=admin \rother=x\r", true},
		{"super.users=User:${f:DIR/v:k}-1", "k=admin \\\n", true},
		{"super.users=User:${f:DIR/v:a.b}-1", `a\.b=admin `, true},
		{"super.users=User:${f:DIR/v:k}-1", "k=old \nk=admin\r\n", false},
		{"super.users=User:${f:DIR/v:k}-1", `k=admin\u0020`, false},
		{"super.users=${d:DIR:v}", "User:a;\r\nUser:b\r\n", false},
		{"super.users=User:${d:DIR:v}", "\xff\xfea\x00", true},
		{"super.users=User:a${f:DIR/v:k}", "\ufeffk=", true},
		{"super.users=User:a;${d:DIR:v}", "", false},
		{"super.users=User:${d:DIR/a:b/..:v}", "admin", true},
	} {
		if err := os.WriteFile(filepath.Join(dir, "v"), []byte(tt.content), 0o600); err != nil {
			t.Fatal(err)
		}
		properties := strings.ReplaceAll(kerberized+providers+tt.setting, "DIR", filepath.ToSlash(dir))
		if _, err := load(t, properties); (err != nil) != tt.rejected || err != nil && !strings.Contains(err.Error(), otherValue.Why) {
			t.Errorf("%s with %q: got %v", tt.setting, tt.content, err)
		}
		if _, err := load(t, properties+"\nsasl.enabled.mechanisms=PLAIN"); err != nil {
			t.Errorf("%s with %q, without Kerberos: %v", tt.setting, tt.content, err)
		}
	}
}

func TestProvidersWithAllowedPaths(t *testing.T) {
	const settings = `config.providers=d
config.providers.d.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.d.param.allowed.paths=DIR/other,DIR/in
`
	dir := t.TempDir()
	for _, name := range []string{"in/v", "in/below/v", "inner/v", "other/v"} {
		writeFile(t, filepath.Join(dir, name), "User:a")
	}
	if err := errors.Join(os.Symlink("../inner", filepath.Join(dir, "in/out")), os.Symlink("in", filepath.Join(dir, "link"))); err != nil {
		t.Skip(err)
	}
	for path, isAllowed := range map[string]bool{"in": true, "in/below": true, "inner": false, "in/../inner": false, "in/out": false, "link": false} {
		_, err := load(t, strings.ReplaceAll(kerberized+settings+"super.users=${d:DIR/"+path+":v}", "DIR", filepath.ToSlash(dir)))
		if (err == nil) != isAllowed || err != nil && !strings.Contains(err.Error(), unresolved.Why) {
			t.Errorf("%s: got %v", path, err)
		}
	}
}

func TestAPatternOfTrustedCertificatesIsNoLeniency(t *testing.T) {
	s := salvage(t, kerberized+mountSecrets(t)+`config.providers=k8s
config.providers.k8s.class=io.strimzi.kafka.KubernetesSecretConfigProvider
listener.name.sasl_plaintext.ssl.truststore.certificates=${k8s:prod/trust:*.crt}`)
	wantValues(t, s, nil)
	for _, note := range s.Config.Notes() {
		if note.Lenient != "" {
			t.Errorf("%s: %s", note.Name, note.Lenient)
		}
	}
}

func TestProvidersMayHaveEachOthersNames(t *testing.T) {
	path := filepath.Join(t.TempDir(), "v")
	if err := os.WriteFile(path, []byte("k=a"), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := load(t, `config.providers.file.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.env.class=org.apache.kafka.common.config.provider.FileConfigProvider
broker.rack=${env:`+filepath.ToSlash(path)+":k}-${file:B}", "B=b")
	if err != nil {
		t.Fatal(err)
	}
	if rack, _ := cfg.Lookup("broker.rack"); rack.Text != "a-b" {
		t.Errorf("the rack is %q", rack.Text)
	}
}
