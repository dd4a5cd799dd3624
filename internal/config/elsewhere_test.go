package config

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// place writes files into a directory, and returns it.
func place(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// Secrets come from files and the environment, however people have saved them.
func TestValuesFromElsewhere(t *testing.T) {
	dir := place(t, map[string]string{
		"kafka.properties": "\ufeff# the passwords\r\nkeystore = old\r\nkeystore = s3 cret\r\nkey: k\\u0065y\r\nalice=wonder \\\r\n  land\r\n",
		"password":         "plain\r\n",
		"wide":             "\xff\xfew\x00i\x00d\x00e\x00\r\x00\n\x00",
		"ssl.key.password": "by systemd\n",
		"node.pem":         "not a property",
	})
	const listeners = "INSIDE://:9093,SASL_SSL://:9094"
	c := load(t, Sources{
		File: file(t, `
listeners: `+listeners+`
listener.security.protocol.map: INSIDE:SSL
config.providers: file
config.providers.file.class: org.apache.kafka.common.config.provider.FileConfigProvider
ssl.keystore.password: ${file:`+dir+`/kafka.properties:keystore}
listener.name.inside.ssl.key.password: ${directory:`+dir+`:password}
sasl.enabled.mechanisms: PLAIN
plain.sasl.jaas.config: org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="${file:`+dir+`/kafka.properties:alice}" user_bob="${env:BOB}";
`),
		Environ: []string{
			"CREDENTIALS_DIRECTORY=" + dir, "BOB=builder", "CHRONIK_SSL_TRUSTSTORE_PASSWORD_FILE=" + dir + "/wide", "CHRONIK_LISTENER_NAME_INSIDE_SSL_TRUSTSTORE_PASSWORD_FILE=" + dir + "/password",
			"CHRONIK_LISTENER_NAME_SASL_SSL_SSL_KEY_PASSWORD=${env:BOB}",
		},
	})
	for name, want := range map[string]string{
		"ssl.keystore.password": "s3 cret", "ssl.key.password": "by systemd", "ssl.truststore.password": "wide",
		"listener.name.inside.ssl.key.password": "plain", "listener.name.inside.ssl.truststore.password": "plain",
		"listener.name.sasl_ssl.ssl.key.password": "builder",
	} {
		if v, _ := c.Lookup(name); v.Text != want || v.Shown() != "***" {
			t.Errorf("%s is %q, shown as %s; want %q", name, v.Text, v.Shown(), want)
		}
	}
	v, _ := c.Lookup("plain.sasl.jaas.config")
	if p := jaas.PlainPasswords(v.Text); p["alice"] != "wonder land" || p["bob"] != "builder" {
		t.Errorf("the passwords of users are %v", p)
	}
	// What clients set is not looked up.
	n, err := c.With(Dynamic{Broker: map[string]string{"listener.name.inside.ssl.keystore.location": "${file:" + dir + "/kafka.properties:key}"}})
	if err != nil {
		t.Fatal(err)
	}
	if v, _ := n.Lookup("listener.name.inside.ssl.keystore.location"); !strings.HasPrefix(v.Text, "${file:") {
		t.Errorf("a client has read %q", v.Text)
	}
}

func TestMistakesWithValuesFromElsewhere(t *testing.T) {
	dir := place(t, map[string]string{"p": "a=b\n\\u12=secret\n", "ok": "a=b\n", "empty": "\n", "bytes": "\x80\x81secret", "password": "x"})
	pipe := filepath.Join(dir, "pipe")
	if err := exec.Command("mkfifo", pipe).Run(); err != nil {
		t.Skip(err)
	}
	const password, variable = "ssl.keystore.password", "CHRONIK_SSL_KEYSTORE_PASSWORD"
	option := func(value string) Sources { return Sources{Flags: set(password+"="+value, "listeners=SSL://:9093")} }
	environ := func(entries ...string) Sources { return Sources{Environ: entries} }
	for _, tt := range []struct {
		src  Sources
		want string
	}{
		{option("${file:DIR/none:a}"), "-o ssl.keystore.password: DIR/none cannot be read: no such file or directory"},
		{option("${file:DIR/ok:c}"), "-o ssl.keystore.password: DIR/ok does not set c"},
		{option("${file:DIR/p:a}"), `-o ssl.keystore.password: DIR/p: line 2: \u must be followed by four hexadecimal digits`},
		{option("${file:ok}"), "-o ssl.keystore.password: ${file:ok} is incomplete; use ${file:/path/of/file:key} or ${directory:/path:file}"},
		{option("${directory:DIR:../x}"), "-o ssl.keystore.password: ../x is not the name of a file in DIR"},
		{option("${env:NONE}"), "-o ssl.keystore.password: environment variable NONE is not set"},
		{option("${vault:secret/kafka:password}"), "-o ssl.keystore.password=***: unknown config provider vault; use ${file:path:key}, ${directory:path:file} or ${env:name}"},
		{environ(variable + "_FILE=DIR/none"), variable + "_FILE: DIR/none cannot be read: no such file or directory; use a file that this process has permission to read"},
		{environ(variable + "_FILE=DIR/empty"), variable + "_FILE: DIR/empty is empty; write the value to the file, or remove the setting"},
		{environ(variable + "_FILE=DIR/bytes"), variable + "_FILE: DIR/bytes cannot be read: not UTF-8 text; use a file that this process has permission to read"},
		{environ(variable + "_FILE=DIR/pipe"), variable + "_FILE: DIR/pipe cannot be read: not a regular file; use a file that this process has permission to read"},
		{environ(variable+"_FILE=DIR/password", variable+"=y"), variable + "_FILE: " + variable + " is also set; remove one of them"},
		{
			Sources{Flags: set("config.providers.vault.class=com.example.Vault")},
			"-o config.providers.vault.class: unknown property; remove it: the providers ${file:path:key}, ${directory:path:file} and ${env:name} are built in, and others are not supported",
		},
	} {
		for i := range tt.src.Flags {
			tt.src.Flags[i].Value = strings.ReplaceAll(tt.src.Flags[i].Value, "DIR", dir)
		}
		for i := range tt.src.Environ {
			tt.src.Environ[i] = strings.ReplaceAll(tt.src.Environ[i], "DIR", dir)
		}
		_, err := Load(tt.src)
		if want := strings.ReplaceAll(tt.want, "DIR", dir); err == nil || err.Error() != want {
			t.Errorf("got  %v\nwant %s", err, want)
		}
	}
}
