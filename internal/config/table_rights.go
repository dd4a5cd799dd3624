package config

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

// StandardAuthorizer is Kafka's name of the class for authorizer.class.name by which ACLs decide who may do what.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// authorizerClass is the property that turns ACLs on.
const authorizerClass = "authorizer.class.name"

// rightsProperties declares who decides what clients may do.
func rightsProperties() []Property {
	return []Property{
		{
			Name: authorizerClass, Type: String, Unset: true, Empty: true, Limit: checked(StandardAuthorizer, checkAuthorizer),
			Doc:   "The authorizer, which must be the same on all nodes. " + StandardAuthorizer + " enforces the cluster's ACLs. If unset, all operations are allowed.",
			field: func(s *Settings) any { return &s.Authorizer },
		},
		{
			Name: "super.users", Type: String, Unset: true, Limit: notEmpty(Limit{}),
			Doc: "The users who are allowed all operations regardless of ACLs, as in User:admin;User:CN=ops,O=Example. " +
				"Unauthenticated clients are User:ANONYMOUS.",
			field: func(s *Settings) any { return &s.SuperUsers },
		},
		{
			Name: "allow.everyone.if.no.acl.found", Type: Boolean, Default: "false",
			Doc:   "Whether all operations are allowed on a resource that has no ACL.",
			field: func(s *Settings) any { return &s.AllowIfNoACL },
		},
	}
}

func checkAuthorizer(class string) error {
	if class != StandardAuthorizer {
		return fmt.Errorf("custom authorizers are not supported; use %s", StandardAuthorizer)
	}
	return nil
}

// checkRights refuses super users that the authorizer would not find.
func (c *Config) checkRights() *Error {
	if _, err := acl.SuperUsers(c.SuperUsers); err != nil && c.Authorizer != "" {
		return &Error{Name: "super.users", Value: c.SuperUsers, Why: err.Error()}
	}
	return nil
}

// Rights returns the settings of the authorizer, nil if there is none.
func (c *Config) Rights() *acl.Settings {
	if c.Authorizer == "" {
		return nil
	}
	users, _ := acl.SuperUsers(c.SuperUsers) // checked
	return &acl.Settings{SuperUsers: users, AllowIfNoACL: c.AllowIfNoACL}
}
