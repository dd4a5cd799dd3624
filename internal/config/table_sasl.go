package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/security/jaas"
)

var (
	scramMechanisms           = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}
	mechanismsWithoutKerberos = slices.Concat([]string{"PLAIN"}, scramMechanisms, []string{oauthBearer})
	// loginMechanisms are those with which clients can log in.
	loginMechanisms = slices.Concat(mechanismsWithoutKerberos, []string{gssapi})
)

// saslProperties declares the logins of clients. They are read by their names, for each listener.
func saslProperties() []Property {
	return append([]Property{
		{
			Name: "sasl.enabled.mechanisms", Type: List, Default: "GSSAPI", Change: PerBroker,
			Doc: "The SASL mechanisms enabled on SASL_PLAINTEXT and SASL_SSL listeners: " + strings.Join(loginMechanisms, ", ") + ". Such a listener needs at least one. The default, GSSAPI (Kerberos), needs a keytab in " + KerberosModule + ".",
		},
		{
			Name: "sasl.jaas.config", Type: Password, Unset: true, Limit: checked("a Kafka login module", jaas.Check),
			Doc: "The JAAS configuration of the mechanism that prefixes the name. In plain.sasl.jaas.config, options " +
				"user_<name>=\"<password>\" of " + jaas.Plain + " define users who can authenticate with PLAIN on this node, in addition to the cluster's users. In " +
				"oauthbearer.sasl.jaas.config, the ssl.* options, such as ssl.truststore.location, configure TLS to the " +
				"identity provider. In " + KerberosModule + ", keyTab and principal of " + jaas.Kerberos + " name the keytab and the service principal.",
		},
		{
			Name: "initial.users", Type: Password, Own: true, Unset: true, Limit: notEmpty(checked("the format of kafka-storage --add-scram", checkInitialUsers)),
			Doc: "The users to create when the cluster is bootstrapped, each as SCRAM-SHA-256=[name=admin,password=secret]. It " +
				"applies only to the first start of a cluster, and every initial voter must set it. If their lists differ, " +
				"the list of the first node to register applies.",
			field: func(s *Settings) any { return &s.InitialUsers },
		},
		{
			Name: "initial.users.file", Type: String, Own: true, Unset: true,
			Doc:   "A file with the initial users, read if initial.users is unset.",
			field: func(s *Settings) any { return &s.InitialUsersFile },
		},
		{
			Name: "sasl.server.max.receive.size", Type: Int, Default: "524288", Limit: atLeast(1 << 10),
			Doc: "The maximum size of a SASL authentication message in bytes.",
		},
		{
			Name: reauth, Type: Long, Default: "0",
			Doc: "How long a SASL session lasts before the client must reauthenticate on its connection; 0 means no limit. " +
				"After that, any other request closes the connection.",
		},
		{
			Name: "connection.failed.authentication.delay.ms", Type: Int, Default: "100", Limit: between(0, 20_000),
			Doc: "The delay before the response to a failed authentication.",
		},
	}, slices.Concat(tokenProperties(), kerberosProperties())...)
}

// checkLogins refuses a listener at which nobody could log in.
func (c *Config) checkLogins() *Error {
	const property = "sasl.enabled.mechanisms"
	for _, l := range c.listeners {
		if !l.Protocol.SASL() {
			continue
		}
		v := c.ForListener(l.Name, property)
		list := splitList(v.Text)
		for _, m := range list {
			if !slices.Contains(loginMechanisms, m) {
				e := &Error{
					Name: v.Property.Name, Value: m, Why: fmt.Sprintf("unsupported mechanism for listener %s", l.Name),
					Hint: "use one or more of " + strings.Join(loginMechanisms, ", "),
				}
				if near := Nearest(m, loginMechanisms); near != "" {
					e.Why, e.Hint = "unknown mechanism", "did you mean "+near+"?"
				}
				return e
			}
		}
		if len(list) == 0 {
			return &Error{Name: v.Property.Name, Why: fmt.Sprintf("listener %s needs a mechanism", l.Name), Hint: "use one or more of " + strings.Join(loginMechanisms, ", ")}
		}
		if slices.Contains(list, oauthBearer) {
			if e := c.checkTokens(&l); e != nil {
				return e
			}
		}
		if slices.Contains(list, gssapi) {
			if e := c.checkKerberos(&l, v); e != nil {
				return e
			}
		}
	}
	return nil
}

// isOfLogins reports whether a property concerns listeners with SASL alone.
func isOfLogins(name string) bool {
	return strings.HasPrefix(name, "sasl.") || name == reauth || name == "connection.failed.authentication.delay.ms"
}
