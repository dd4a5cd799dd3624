package node

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/broker"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	"github.com/chronik-stream/chronik/internal/security/certs"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// local reports whether an address that was bound can be reached from this machine alone.
func local(addr string) bool {
	a, err := netip.ParseAddrPort(addr)
	return err == nil && a.Addr().IsLoopback()
}

// warnOfAdminPort says what strangers can do at the admin port.
func (n *Node) warnOfAdminPort() {
	switch {
	case local(n.net.admin.Addr()):
	case n.authorization == nil:
		n.log.Warn("admin port serves metrics and profiles without authorization", "admin", n.net.admin.Addr(),
			"advice", "keep it on a private network, or set authorizer.class.name")
	case !n.cfg.PortProtocol(config.AdminListener).TLS():
		n.log.Warn("admin port receives passwords in plaintext", "admin", n.net.admin.Addr(),
			"advice", "add ADMIN:SSL to listener.security.protocol.map, or keep the port on a private network")
	}
}

// errStarting: the password may be right.
var errStarting = errors.New("the node is starting and has not loaded its users yet; retry later")

// admit implements admin.Options.Admit: with an authorizer, clients from other machines must be users who may describe the cluster, and super users to take profiles.
func (n *Node) admit(r *http.Request, profiles bool) error {
	if n.authorization == nil || local(n.net.admin.Addr()) {
		return nil
	}
	who := audit.Who{Listener: config.AdminListener}
	who.Address, _, _ = net.SplitHostPort(r.RemoteAddr)
	if err := n.identify(r, &who); err != nil {
		return err
	}
	subject := acl.Subject{Principal: "User:" + who.User}
	subject.Address, _ = netip.ParseAddr(who.Address)
	if profiles {
		if slices.Contains(n.authorization.SuperUsers, subject.Principal) {
			return nil
		}
		n.broker.Rejected(who, acl.All, acl.Cluster, acl.ClusterName, "profiles are for super users")
		return fmt.Errorf("%w: only super.users may read profiles", adminhttp.ErrForbidden)
	}
	allowed, rule := n.authorization.Authorizer(n.cluster.Image().ACLs()).Explain(subject, acl.Describe, acl.Cluster, acl.ClusterName)
	if !allowed {
		n.broker.Rejected(who, acl.Describe, acl.Cluster, acl.ClusterName, rule)
		return fmt.Errorf("%w: DESCRIBE permission on the cluster is required", adminhttp.ErrForbidden)
	}
	return nil
}

// identify finds out who asks: by name and password, or by the certificate.
func (n *Node) identify(r *http.Request, who *audit.Who) (err error) {
	setting := func(property string) string { return n.live.Config().ForListener(who.Listener, property).Text }
	user, password, named := r.BasicAuth()
	if !named {
		if r.TLS != nil {
			rules, err := certs.ParseRules(setting("ssl.principal.mapping.rules"))
			if err != nil {
				return err
			}
			who.User, err = userOf(rules, r.TLS)
			if err != nil || who.User != "" {
				return err
			}
		}
		return adminhttp.ErrLogin
	}
	who.User = user
	err = n.broker.AuthenticatePassword(r.Context(), &broker.Authentication{
		Server: &sasl.Server{Users: n.broker.Users, Passwords: jaas.PlainPasswords(setting("plain.sasl.jaas.config"))},
		Delay:  time.Duration(number(setting("connection.failed.authentication.delay.ms"))) * time.Millisecond,
	}, *who, password)
	if errors.Is(err, broker.ErrWrongPassword) {
		if n.cluster.Image().ClusterID() == "" {
			return errStarting
		}
		return fmt.Errorf("%w; %w", err, adminhttp.ErrLogin)
	}
	return err
}
