package node

import (
	"errors"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// anonymous is the principal of clients that nothing identifies.
const anonymous = "User:ANONYMOUS"

// checkAdministrators refuses to serve clients of whom none could change ACLs: nobody could mend that from outside.
func (n *Node) checkAdministrators() error {
	cfg, img := n.live.Config(), n.cluster.Image()
	if !whoComes(cfg, img).has(acl.Everyone) {
		n.log.Warn("no client can authenticate: no user has a password for this node's SASL mechanisms", "advice",
			"enable PLAIN and define a user with plain.sasl.jaas.config on this node, then create users; a new cluster can use initial.users instead")
	}
	if e := lacksAdministrator(cfg, img); e != nil {
		return e
	}
	return nil
}

// checkLockout rejects a change of the dynamic settings after which no client could revert it.
func checkLockout(now, next *config.Config, img *metadata.Image) error {
	hasAdministrator := func(cfg *config.Config) bool {
		return whoComes(cfg, img).has(acl.Everyone) && lacksAdministrator(cfg, img) == nil
	}
	if hasAdministrator(now) && !hasAdministrator(next) {
		return errors.New("no administrator could authenticate on this node after the change; " +
			"first give one a password for the new SASL mechanisms, or keep the current way to authenticate")
	}
	return nil
}

// lacksAdministrator returns an error if no client of a node could change ACLs.
func lacksAdministrator(cfg *config.Config, img *metadata.Image) *config.Error {
	if cfg.HasOnlyLocalListener() { // administrators connect to the brokers
		return nil
	}
	clients, rights := whoComes(cfg, img), cfg.Rights()
	if rights.Authorizer(img.ACLs()).Somebody(acl.Alter, acl.Cluster, acl.ClusterName, clients.has) {
		return nil
	}
	e := &config.Error{Name: "super.users", Value: cfg.SuperUsers}
	switch {
	case !clients.named:
		e.Why = "no user could change ACLs: clients do not authenticate on this node, so all of them are " + anonymous
		e.Hint = "add a SASL_SSL listener, or make that principal a super user: " + strings.TrimPrefix(cfg.SuperUsers+";"+anonymous, ";")
	case len(rights.SuperUsers) == 0:
		e.Why, e.Hint = "no user could change ACLs", "specify an administrator, such as User:admin"
	default:
		user := strings.TrimPrefix(rights.SuperUsers[0], "User:")
		e.Why = "no user could change ACLs: none of these users has a password"
		e.Hint = "enable the PLAIN mechanism and set a password on this node: " +
			"plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_" + user + "=\"...\";"
		if clients.dynamic != "" {
			e.Hint = "the dynamic " + clients.dynamic + " overrides the configuration, so add a SASL listener with its own " +
				"listener.name.<name>.sasl.enabled.mechanisms; there, " + e.Hint
		}
	}
	return e
}

// clients says who can be a client of this node.
type clients struct {
	anonymous bool     // some do not have to say who they are
	named     bool     // some have to
	any       bool     // certificates, tokens or Kerberos tickets can name any user
	users     []string // who have passwords
	dynamic   string   // a dynamic property that selects the mechanisms of a listener, if there is one
}

func (c *clients) has(principal string) bool {
	switch principal {
	case acl.Everyone:
		return c.anonymous || c.any || len(c.users) > 0
	case anonymous:
		return c.anonymous
	}
	user, typed := strings.CutPrefix(principal, "User:")
	return typed && (c.any || slices.Contains(c.users, user))
}

func whoComes(cfg *config.Config, img *metadata.Image) *clients {
	c := &clients{}
	for _, l := range cfg.Listeners() {
		setting := func(property string) string { return cfg.ForListener(l.Name, property).Text }
		if !l.Protocol.SASL() {
			auth := setting("ssl.client.auth")
			shown := l.Protocol.TLS() && (auth == "required" || auth == "requested")
			c.any, c.named = c.any || shown, c.named || shown
			c.anonymous = c.anonymous || !shown || auth != "required"
			continue
		}
		c.named = true
		enabled := cfg.ForListener(l.Name, "sasl.enabled.mechanisms")
		if enabled.Origin.Kind == config.FromBroker {
			c.dynamic = enabled.Property.Name
		}
		mechanisms := config.Items(enabled.Text)
		c.any = c.any || slices.Contains(mechanisms, sasl.OAuthBearer) || slices.Contains(mechanisms, sasl.GSSAPI)
		plain := slices.Contains(mechanisms, "PLAIN")
		if plain {
			for user := range jaas.PlainPasswords(setting("plain.sasl.jaas.config")) {
				c.users = append(c.users, user)
			}
		}
		for _, credential := range img.ScramCredentials() {
			if plain || slices.Contains(mechanisms, credential.Mechanism.String()) {
				c.users = append(c.users, credential.User)
			}
		}
	}
	return c
}
