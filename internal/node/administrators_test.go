package node

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// A node on which no user could change ACLs does not serve clients, and says what to add.
func TestSomebodyCanChangeACLs(t *testing.T) {
	rights := []string{"authorizer.class.name", config.StandardAuthorizer}
	sasl := append([]string{"kafka.port", "", "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "SCRAM-SHA-256,PLAIN"}, rights...)
	for _, c := range []struct {
		what     string
		settings []string
		want     string // "" if the node starts
	}{
		{"all are strangers", rights, "super.users: no user could change ACLs: clients do not authenticate on this node, so all of them are User:ANONYMOUS; " +
			"add a SASL_SSL listener, or make that principal a super user: User:ANONYMOUS"},
		{"a user who cannot come", append([]string{"super.users", "User:admin"}, rights...), "super.users=User:admin: no user could change ACLs: clients do not authenticate on this node, " +
			"so all of them are User:ANONYMOUS; add a SASL_SSL listener, or make that principal a super user: User:admin;User:ANONYMOUS"},
		{"strangers may", append([]string{"super.users", "User:ANONYMOUS"}, rights...), ""},
		{"everybody may, as there are no ACLs", append([]string{"allow.everyone.if.no.acl.found", "true"}, rights...), ""},
		{"no administrator", sasl, "super.users: no user could change ACLs; specify an administrator, such as User:admin"},
		{"no password", append([]string{"super.users", "User:admin"}, sasl...), "super.users=User:admin: no user could change ACLs: none of these users has a password; " +
			"enable the PLAIN mechanism and set a password on this node: " +
			`plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="...";`},
		{"a password here", append([]string{
			"super.users", "User:admin", "plain.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="x";`,
		}, sasl...), ""},
		{"a password in the cluster", append([]string{"super.users", "User:admin", "initial.users", "SCRAM-SHA-256=[name=admin,password=x]"}, sasl...), ""},
	} {
		t.Run(c.what, func(t *testing.T) {
			t.Parallel()
			err := runUntilReady(t, settings(t, c.settings...), nil)
			switch mistake := (*config.Error)(nil); {
			case c.want == "" && err != nil:
				t.Error(err)
			case c.want != "" && (!errors.As(err, &mistake) || mistake.Error() != c.want):
				t.Errorf("got  %v\nwant %s", err, c.want)
			}
		})
	}
}

// ACLs are created, told and deleted, and outlive a restart. One of them lets a user be the administrator.
func TestACLs(t *testing.T) {
	listeners := []string{
		"kafka.port", "", "listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "PLAIN",
		"authorizer.class.name", config.StandardAuthorizer, "plain.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="x";`,
	}
	cfg := settings(t, append(listeners, "super.users", "User:ANONYMOUS")...)
	told := func(adm *kadm.Client, b *kadm.ACLBuilder) string {
		results, err := adm.DescribeACLs(t.Context(), b)
		if err != nil {
			t.Fatal(err)
		}
		var list []string
		for _, r := range results {
			if r.Err != nil {
				t.Fatal(r.Err, r.ErrMessage)
			}
			for _, a := range r.Described {
				list = append(list, strings.Join([]string{a.Principal, a.Host, a.Type.String(), a.Name, a.Pattern.String(), a.Operation.String(), a.Permission.String()}, " "))
			}
		}
		return strings.Join(list, "; ")
	}
	everything := func() *kadm.ACLBuilder {
		return kadm.NewACLs().AnyResource().Allow().AllowHosts().Deny().DenyHosts().Operations().ResourcePatternType(kadm.ACLPatternAny)
	}
	if err := runUntilReady(t, cfg, func(n *Node) {
		adm := kadm.NewClient(n.client(t, 0, nil))
		for _, b := range []*kadm.ACLBuilder{
			kadm.NewACLs().Topics("orders.").ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:alice").AllowHosts("10.0.0.0/8").Operations(kadm.OpRead, kadm.OpWrite),
			kadm.NewACLs().Clusters().Allow("User:alice").Operations(kadm.OpAlter),
		} {
			results, err := adm.CreateACLs(t.Context(), b)
			for _, r := range results {
				err = errors.Join(err, r.Err)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if got, want := told(adm, everything()), "User:alice 10.0.0.0/8 TOPIC orders. PREFIXED READ ALLOW; User:alice 10.0.0.0/8 TOPIC orders. PREFIXED WRITE ALLOW; "+
			"User:alice * CLUSTER kafka-cluster LITERAL ALTER ALLOW"; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		deleted, err := adm.DeleteACLs(t.Context(), kadm.NewACLs().Topics("orders.new").ResourcePatternType(kadm.ACLPatternMatch).Allow().AllowHosts().Operations(kadm.OpWrite))
		if err != nil || len(deleted) != 1 || deleted[0].Err != nil || len(deleted[0].Deleted) != 1 || deleted[0].Deleted[0].Operation != kmsg.ACLOperationWrite {
			t.Errorf("deleted %+v, %v", deleted, err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	cfg = settings(t, append(listeners, "data.dir", cfg.DataDir)...)
	if err := runUntilReady(t, cfg, func(n *Node) {
		want := "User:alice 10.0.0.0/8 TOPIC orders. PREFIXED READ ALLOW; User:alice * CLUSTER kafka-cluster LITERAL ALTER ALLOW"
		if got := told(kadm.NewClient(n.client(t, 1, byPlain("alice", "x"))), everything()); got != want {
			t.Errorf("after a restart: got  %s\nwant %s", got, want)
		}
	}); err != nil {
		t.Fatal(err)
	}
}

// What was changed at run time counts at the next start: logins go by it too.
func TestAdministratorsLogInByWhatIsInForce(t *testing.T) {
	const mechanisms = "sasl.enabled.mechanisms"
	cfg := settings(t, "kafka.port", "", "listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", mechanisms, "SCRAM-SHA-256")
	if err := runUntilReady(t, cfg, func(n *Node) {
		adm := kadm.NewClient(n.client(t, 0, nil))
		altered, err := adm.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "admin", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "x"}})
		if err := errors.Join(err, altered.Error()); err != nil {
			t.Fatal(err)
		}
		both := "SCRAM-SHA-256,SCRAM-SHA-512"
		set, err := adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: mechanisms, Value: &both}}, 1)
		if err != nil || set[0].Err != nil {
			t.Fatal(err, set)
		}
	}); err != nil {
		t.Fatal(err)
	}
	cfg = settings(t, "kafka.port", "", "listeners", "SASL_PLAINTEXT://127.0.0.1:0", mechanisms, "SCRAM-SHA-256", "data.dir", cfg.DataDir,
		"authorizer.class.name", config.StandardAuthorizer, "super.users", "User:admin")
	if err := runUntilReady(t, cfg, nil); err != nil {
		t.Error(err)
	}
}

func TestADynamicSettingCannotLockOutTheAdministrators(t *testing.T) {
	const mechanisms = "sasl.enabled.mechanisms"
	static := []string{
		"kafka.port", "", "listeners", "SASL_PLAINTEXT://127.0.0.1:0", mechanisms, "PLAIN,SCRAM-SHA-256",
		"authorizer.class.name", config.StandardAuthorizer, "super.users", "User:admin",
	}
	cfg := settings(t, append(static, "plain.sasl.jaas.config", jaas.Plain+` required user_admin="x";`)...)
	if err := runUntilReady(t, cfg, func(n *Node) {
		adm := kadm.NewClient(n.client(t, 0, byPlain("admin", "x")))
		for _, c := range []struct{ value, want string }{{"SCRAM-SHA-256", "no administrator could authenticate"}, {"PLAIN", ""}} {
			set, err := adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: mechanisms, Value: &c.value}}, 1)
			if err != nil || (set[0].Err == nil) != (c.want == "") || !strings.Contains(set[0].ErrMessage, c.want) {
				t.Errorf("%s: got %v, %v", c.value, set, err)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}

	err := runUntilReady(t, settings(t, append(static, "data.dir", cfg.DataDir)...), nil)
	if err == nil || !strings.Contains(err.Error(), "the dynamic "+mechanisms+" overrides the configuration") {
		t.Errorf("without the password: %v", err)
	}
}
