package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// yamlFile returns the sources for a configuration file with this content.
func yamlFile(t *testing.T, content string) Sources {
	t.Helper()
	return Sources{File: place(t, map[string]string{"chronik.yaml": content}) + "/chronik.yaml"}
}

func TestErrorsDoNotQuoteSecrets(t *testing.T) {
	key := place(t, map[string]string{"key": "-----BEGIN PRIVATE KEY-----\npeppermint\n-----END PRIVATE KEY-----\n"}) + "/key"
	for what, src := range map[string]Sources{
		"joined by a space":     {Flags: set("listeners=SSL://:9093 ssl.key.password=peppermint")},
		"joined by nothing":     {Flags: set("ssl.client.auth=nonessl.key.password=peppermint")},
		"joined by a written n": {Environ: []string{`CHRONIK_NODE_ID=1\nplain.sasl.jaas.config=` + jaas.Plain + ` required user_a="peppermint";`}},
		"joined in YAML":        yamlFile(t, "super.users: admin\n  ssl.key.password=peppermint\n"),
		"an unknown secret":     {Flags: set("node.id=1 basic.auth.user.info=a:peppermint")},
		"a free-form value":     {Flags: set("broker.rack=a ssl.key.password=peppermint")},
		"given twice":           {Flags: set("broker.rack=a", "broker.rack=a ssl.key.password=peppermint")},
		"users for their file":  {Flags: set("initial.users.file=SCRAM-SHA-256=[name=a,password=peppermint]")},
		"a key for its path":    {Environ: []string{"CHRONIK_LISTENERS=SSL://:9093", "CHRONIK_SSL_KEYSTORE_LOCATION_FILE=" + key}},
		"a key for its file":    {Environ: []string{"CHRONIK_SSL_KEYSTORE_KEY_FILE=-----BEGIN PRIVATE KEY----- peppermint"}},
		"a colon in a flag":     {Flags: set("ssl.key.password:peppermint==")},
		"an = in a YAML key":    yamlFile(t, "node.id: 1\nssl.key.password=peppermint: tea\nssl.key.password=peppermint: [[a]]\n"),
		"a flow mapping":        yamlFile(t, "{ssl.key.password:peppermint}"),
	} {
		_, err := Load(src)
		if err == nil || strings.Contains(fmt.Sprint(err.(Errors).Unwrap()), "peppermint") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestOrdinaryValuesAreNotTakenForSecrets(t *testing.T) {
	for _, value := range []string{
		"User:CN=ops.example.org, OU=a.b, O=Example;User:admin", `RULE:^CN=(.*?)\.example\.org,OU=.*$/$1/L, DEFAULT`,
		"https://login.example.org/keys?api.version=2&password=x", "/etc/my files/keystore.password", "a.example.org:9092, b.example.org:9092",
		"User:1.2.840.113549.1.9.1=#1603,CN=a", "broker.secret:9092", "User:svc.password\nUser:b", "/run/tls/tls.key.pem",
	} {
		if err := CheckNoSecret(value); err != nil {
			t.Errorf("%s: %v", value, err)
		}
	}
}

// A template produces "," from "$A,$B". No security setting may take that for its default.
func TestSecurityListsWithoutItems(t *testing.T) {
	const listeners = "listeners: SASL_SSL://:9093\n"
	for _, name := range []string{
		"sasl.oauthbearer.expected.audience", "listener.name.sasl_ssl.oauthbearer.sasl.oauthbearer.expected.audience",
		"ssl.cipher.suites", "ssl.enabled.protocols", "ssl.principal.mapping.rules", "super.users", "initial.users", "raft.new.nodes",
		"listeners", "advertised.listeners", "listener.security.protocol.map",
	} {
		for _, value := range []string{`","`, `["", ""]`, `" ; "`, `",\r,"`} {
			content := "sasl.enabled.mechanisms: PLAIN\n" + name + ": " + value + "\n"
			if name != "listeners" {
				content += listeners
			}
			if _, err := Load(yamlFile(t, content)); err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "only separators") {
				t.Errorf("%s: %s: %v", name, value, err)
			}
		}
	}
	for _, content := range []string{"listeners: []\n", listeners + "sasl.enabled.mechanisms: ','\n"} {
		if _, err := Load(yamlFile(t, content)); err == nil {
			t.Errorf("%q is accepted", content)
		}
	}
}

func TestEmptyValueDisablesHostNameVerification(t *testing.T) {
	const property = "ssl.endpoint.identification.algorithm"
	for _, name := range []string{property, "listener.name.raft." + property} {
		variable := (&Property{Name: name}).EnvName()
		for source, src := range map[string]Sources{
			"a file": yamlFile(t, name+": ''\n"), "a file, as null": yamlFile(t, name+":\n"), "a flag": {Flags: set(name + "=")},
			"the environment": {Environ: []string{variable + "="}}, "the environment, in quotes": {Environ: []string{variable + `=""`}},
			"nowhere": {Environ: []string{variable + "_FILE=", "CHRONIK_LISTENER_NAME_RAFT_SSL_CLIENT_AUTH="}},
		} {
			c, err := Load(src)
			if err != nil {
				t.Fatalf("%s in %s: %v", name, source, err)
			}
			if got := c.ForListener(RaftListener, property).Text; (got == "https") != (source == "nowhere") {
				t.Errorf("%s in %s: %q", name, source, got)
			}
		}
	}
}

func TestCarriageReturnsEndLines(t *testing.T) {
	dir := place(t, map[string]string{"secrets": "a=b\rrack=r1\r", "users": "User:a\rUser:b\r"})
	src := yamlFile(t, "broker.rack: ${file:"+dir+"/secrets:rack}\rauthorizer.class.name: "+StandardAuthorizer+"\r")
	src.Environ = []string{"CHRONIK_SUPER_USERS_FILE=" + dir + "/users"}
	c, err := Load(src)
	if err != nil {
		t.Fatal(err)
	}
	if rack, _ := c.Lookup("broker.rack"); rack.Text != "r1" || len(c.Rights().SuperUsers) != 2 {
		t.Errorf("rack %q, super users %q", rack.Text, c.Rights().SuperUsers)
	}
	if _, err := Load(yamlFile(t, "node.id: 1\r\tbroker.rack: a\r")); err == nil || !strings.Contains(err.Error(), "chronik.yaml:2") {
		t.Errorf("the line of a tab: %v", err)
	}
}
