package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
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
