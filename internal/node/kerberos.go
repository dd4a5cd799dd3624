package node

import (
	"cmp"
	"fmt"
	"os"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

// kerberosAcceptor is the acceptor of a listener. GSSAPI can be enabled, and its rules changed, while the node runs.
type kerberosAcceptor struct {
	*kerberos.Acceptor
	rules string // the text from which it was built
}

func kerberosRules(cfg *config.Config, listener string) config.Value {
	return cfg.ForListener(listener, config.KerberosRules)
}

// newAcceptor reads the Kerberos files of a listener. It returns nil if the listener does not enable GSSAPI.
func (n *Node) newAcceptor(cfg *config.Config, l *config.Listener) (*kerberosAcceptor, error) {
	if !cfg.EnablesKerberos(l) {
		return nil, nil
	}
	setting := kerberosRules(cfg, l.Name)
	rules, err := kerberos.ParseRules(config.Items(setting.Text))
	if err != nil {
		return nil, &config.Error{Place: setting.Origin.Place, Name: setting.Property.Name, Why: err.Error()}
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
	return &kerberosAcceptor{acceptor, setting.Text}, nil
}

// beginKerberos starts an authentication with the rules that are in force.
func (n *Node) beginKerberos(p *clientPort) (sasl.KerberosExchange, error) {
	cfg, acceptor := n.live.Config(), p.kerberos.Load()
	if acceptor == nil || acceptor.rules != kerberosRules(cfg, p.Name).Text {
		var err error
		if acceptor, err = n.newAcceptor(cfg, &p.Listener); err != nil {
			return nil, err
		}
		if acceptor == nil { // disabled since the handshake checked it
			return nil, sasl.ErrMechanism
		}
		p.kerberos.Store(acceptor)
	}
	return acceptor.Begin(), nil
}

// checkKerberosChange rejects a dynamic configuration with which a listener could not authenticate Kerberos clients.
func (n *Node) checkKerberosChange(now, next *config.Config) error {
	for _, l := range next.Listeners() {
		if now.EnablesKerberos(&l) && kerberosRules(now, l.Name).Text == kerberosRules(next, l.Name).Text {
			continue
		}
		if _, err := n.newAcceptor(next, &l); err != nil {
			return fmt.Errorf("listener %s cannot use the new configuration: %w", l.Name, err)
		}
	}
	return nil
}
