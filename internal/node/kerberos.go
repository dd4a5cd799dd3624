package node

import (
	"cmp"
	"fmt"
	"os"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

func kerberosRules(cfg *config.Config, listener string) config.Value {
	return cfg.ForListener(listener, config.KerberosRules)
}

func parseKerberosRules(cfg *config.Config, listener string) (kerberos.Rules, error) {
	setting := kerberosRules(cfg, listener)
	rules, err := kerberos.ParseRules(config.Items(setting.Text))
	if err != nil {
		return nil, &config.Error{Place: setting.Origin.Place, Name: setting.Property.Name, Why: err.Error()}
	}
	return rules, nil
}

// CheckKerberos returns an error if a GSSAPI listener has an invalid rule. It reads no files.
func CheckKerberos(cfg *config.Config) error {
	for _, l := range cfg.Listeners() {
		if !cfg.EnablesKerberos(&l) {
			continue
		}
		if _, err := parseKerberosRules(cfg, l.Name); err != nil {
			return err
		}
	}
	return nil
}

// newAcceptor reads the Kerberos files of a listener. It returns nil if the listener does not enable GSSAPI.
func (n *Node) newAcceptor(l *config.Listener) (*kerberos.Acceptor, error) {
	cfg := n.cfg // without dynamic settings
	if !cfg.EnablesKerberos(l) {
		return nil, nil
	}
	rules, err := parseKerberosRules(cfg, l.Name)
	if err != nil {
		return nil, err
	}
	krb5, err := krb5conf.Load(n.env.FS, cmp.Or(cfg.KerberosConfigFile, os.Getenv(krb5conf.Variable)))
	if err != nil {
		return nil, &config.Error{
			Why:  "cannot read the Kerberos configuration: " + err.Error(),
			Hint: "correct the file, or set kerberos.config.file to another one",
		}
	}
	krb5.DefaultRealm = cmp.Or(cfg.KerberosDefaultRealm, krb5.DefaultRealm)
	if krb5.DefaultRealm == "" && rules.NeedDefaultRealm() {
		return nil, &config.Error{
			Name: "kerberos.default.realm", Why: "is missing: no Kerberos principal could be mapped to a user on listener " + l.Name,
			Hint: "set it, or set default_realm in krb5.conf",
		}
	}
	principal, keytab := cfg.KerberosService(l.Name)
	acceptor, err := kerberos.NewAcceptor(kerberos.AcceptorOptions{
		Principal: principal, Keytab: keytab, Rules: rules, Config: krb5, Replays: &n.net.replays,
		FS: n.env.FS, Clock: n.env.Clock, Logger: n.log.With("listener", l.Name),
	})
	if err != nil {
		module := cfg.ForListener(l.Name, config.KerberosModule)
		return nil, &config.Error{Place: module.Origin.Place, Name: module.Property.Name, Why: err.Error()}
	}
	if name := cfg.ForListener(l.Name, "sasl.kerberos.service.name").Text; name != "" && name != acceptor.ServiceName() {
		n.log.Warn("service name differs from the Kerberos principal; clients that use the name will be rejected",
			"listener", l.Name, "service_name", name, "principal", principal)
	}
	return acceptor, nil
}

// keytabComponent reports a keytab with which the node would not start again.
func (n *Node) keytabComponent(p *clientPort) component {
	place := fmt.Sprintf("listener %s of node %d", p.Name, n.cfg.NodeID)
	return component{name: "keytab check", run: p.kerberos.Run, problems: func() []problem.Problem { return p.kerberos.Problems(place) }}
}

// checkKerberosChange rejects the dynamic settings that would decide who a Kerberos client is. Kafka applies them only at a
// restart. Applying them would let a user who may alter configurations become any other user.
func (n *Node) checkKerberosChange(now, next *config.Config) error {
	for _, l := range next.Listeners() {
		rules := kerberosRules(next, l.Name)
		stored, _ := now.Lookup(rules.Property.Name)
		switch {
		case !next.EnablesKerberos(&l):
		case !now.EnablesKerberos(&l) && !n.cfg.EnablesKerberos(&l):
			return fmt.Errorf("GSSAPI cannot be enabled on listener %s while the node runs; enable it in the configuration file, and restart the node", l.Name)
		case rules.Origin.Kind == config.FromBroker && rules.Text != stored.Text:
			return fmt.Errorf("%s is read only at startup; set it in the configuration file, and restart the node", rules.Property.Name)
		}
	}
	return nil
}
