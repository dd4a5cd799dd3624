package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// loginMechanisms are those with which clients can log in.
var loginMechanisms = slices.Concat([]string{"PLAIN"}, scramMechanisms, []string{oauthBearer})

var scramMechanisms = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}

// saslProperties declares the logins of clients. They are read by their names, for each listener.
func saslProperties() []Property {
	return append([]Property{
		{
			Name: "sasl.enabled.mechanisms", Type: List, Default: "GSSAPI", Change: PerBroker,
			Doc: "The mechanisms with which clients may log in at listeners with SASL_PLAINTEXT or SASL_SSL: " + strings.Join(loginMechanisms, ", ") + ". Such a listener needs one; the default, Kerberos, is not among them.",
		},
		{
			Name: "sasl.jaas.config", Type: Password, Unset: true, Limit: checked("a login module of Kafka's", jaas.Check),
			Doc: "With plain. before its name: passwords of users who can log in with PLAIN at this node, beside those that the cluster knows, as user_<name>=\"<password>\" behind " + jaas.Plain + " required, and a semicolon at the end.",
		},
		{
			Name: "initial.users", Type: Password, Own: true, Unset: true, Limit: notEmpty(checked("as kafka-storage --add-scram has them", checkInitialUsers)),
			Doc: "The users that the cluster is founded with: SCRAM-SHA-256=[name=admin,password=secret], one after the other. They count at the first start of a cluster only, and every founder must name them; " +
				"if these name different ones, those of the first that is registered.",
			field: func(s *Settings) any { return &s.InitialUsers },
		},
		{
			Name: "initial.users.file", Type: String, Own: true, Unset: true,
			Doc:   "The file that has them, if initial.users is not set.",
			field: func(s *Settings) any { return &s.InitialUsersFile },
		},
		{
			Name: "sasl.server.max.receive.size", Type: Int, Default: "524288", Limit: atLeast(1 << 10),
			Doc: "The longest message of a login, in bytes.",
		},
		{
			Name: reauth, Type: Long, Default: "0",
			Doc: "After what time a client must log in again, on the same connection; 0 for never. Any other request closes the connection then.",
		},
		{
			Name: "connection.failed.authentication.delay.ms", Type: Int, Default: "100", Limit: between(0, 20_000),
			Doc: "How long a client waits for the answer that its login is refused.",
		},
	}, tokenProperties()...)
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
					Name: v.Property.Name, Value: m, Why: fmt.Sprintf("clients of the listener %s cannot log in with it", l.Name),
					Hint: "take one or more of " + strings.Join(loginMechanisms, ", "),
				}
				if near := Nearest(m, loginMechanisms); near != "" {
					e.Why, e.Hint = "there is no such mechanism", "did you mean "+near+"?"
				}
				return e
			}
		}
		if len(list) == 0 {
			return &Error{Name: v.Property.Name, Why: fmt.Sprintf("the listener %s needs a mechanism", l.Name), Hint: "take one or more of " + strings.Join(loginMechanisms, ", ")}
		}
		if slices.Contains(list, oauthBearer) {
			if e := c.checkTokens(&l); e != nil {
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
