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
			Doc:   "The class that decides who may do what, the same on all nodes. With " + StandardAuthorizer + " the ACLs of the cluster decide; without a class, everybody may do everything.",
			field: func(s *Settings) any { return &s.Authorizer },
		},
		{
			Name: "super.users", Type: String, Unset: true, Limit: notEmpty(Limit{}),
			Doc:   "The users who may do everything, whatever the ACLs say: User:admin;User:CN=ops,O=Example. Clients that do not log in are User:ANONYMOUS.",
			field: func(s *Settings) any { return &s.SuperUsers },
		},
		{
			Name: "allow.everyone.if.no.acl.found", Type: Boolean, Default: "false",
			Doc:   "Whether everybody may do everything with a resource that no ACL names.",
			field: func(s *Settings) any { return &s.AllowIfNoACL },
		},
	}
}

func checkAuthorizer(class string) error {
	if class != StandardAuthorizer {
		return fmt.Errorf("classes are not loaded: take %s", StandardAuthorizer)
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
