package node

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

func TestKerberosUsersDoNotChangeAtRunTime(t *testing.T) {
	const mechanisms, rules = "sasl.enabled.mechanisms=", config.KerberosRules + "=RULE:[1:admin]"
	for _, tt := range []struct{ started, before, after, want string }{
		{"GSSAPI", "", rules, "is read only at startup"},
		{"GSSAPI", "", "listener.name.sasl_plaintext." + rules, "is read only at startup"},
		{"GSSAPI", rules, rules + " max.connections=9", "<nil>"}, // stored before the listener had GSSAPI
		{"GSSAPI", rules, "", "<nil>"},
		{"PLAIN", "", rules, "<nil>"},
		{"PLAIN", "", mechanisms + "GSSAPI", "GSSAPI cannot be enabled"},
		{"GSSAPI", "", mechanisms + "PLAIN", "<nil>"},
		{"GSSAPI", mechanisms + "PLAIN", "", "<nil>"},
	} {
		started, err := config.Load(config.Sources{Flags: []config.Setting{
			{Name: "listeners", Value: "SASL_PLAINTEXT://:9092", Flag: "-o"},
			{Name: "sasl.enabled.mechanisms", Value: tt.started, Flag: "-o"},
			{Name: config.KerberosModule, Value: `com.sun.security.auth.module.Krb5LoginModule required keyTab="/k" principal="kafka/b1";`, Flag: "-o"},
		}})
		if err != nil {
			t.Fatal(err)
		}
		with := func(settings string) *config.Config {
			dynamic := config.Dynamic{Broker: map[string]string{}}
			for setting := range strings.FieldsSeq(settings) {
				name, value, _ := strings.Cut(setting, "=")
				dynamic.Broker[name] = value
			}
			cfg, err := started.With(dynamic)
			if err != nil {
				t.Fatal(err)
			}
			return cfg
		}
		if err := (&Node{cfg: started}).checkKerberosChange(with(tt.before), with(tt.after)); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

func TestCertificateDoesNotReplaceATicketOnAController(t *testing.T) {
	ca, dir := certstest.New(t, "ca"), t.TempDir()
	own := ca.Server("node-1")
	cfg := settings(
		t, "kafka.port", "", "listeners", "LOCAL://127.0.0.1:0", "listener.security.protocol.map", "LOCAL:SSL", "inter.broker.listener.name", "LOCAL",
		"ssl.keystore.location", write(t, filepath.Join(dir, "node.pem"), own.Key, own.Cert),
		"ssl.truststore.location", write(t, filepath.Join(dir, "ca.pem"), ca.PEM),
		"ssl.client.auth", "required", "local.listener.only.own.certificate", "true",
	)
	if err := runUntilReady(t, cfg, func(n *Node) {
		for name, certificate := range map[string]certstest.Issued{"own": own, "client": ca.Client("ada"), "server": ca.Server("web")} {
			cl, err := kgo.NewClient(kgo.SeedBrokers(n.net.ports[0].bound.Addr().String()), kgo.DialTLSConfig(ca.Trust(certificate)))
			if err != nil {
				t.Fatal(err)
			}
			if err := cl.Ping(t.Context()); (err == nil) != (name == "own") {
				t.Errorf("%s certificate: got %v", name, err)
			}
			cl.Close()
		}
	}); err != nil {
		t.Fatal(err)
	}
}
