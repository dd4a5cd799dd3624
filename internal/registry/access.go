package registry

import (
	"net/netip"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

const codeForbidden state.Code = 40301

// access is the client of a request, with its permissions.
type access struct {
	who        audit.Who
	principal  acl.Subject
	authorizer *acl.Authorizer // nil allows everything
	rule       string          // granted the last permission that was required
}

func principalOf(user string) string { return "User:" + user }

func (a *API) accessOf(caller *registryv1.Caller) access {
	who := audit.Who{User: string(caller.GetUser()), Address: caller.GetAddress(), Listener: config.RegistryListener}
	granted := access{who: who, principal: acl.Subject{Principal: principalOf(who.User)}}
	granted.principal.Address, _ = netip.ParseAddr(who.Address) // an invalid address matches only ACLs for all hosts
	if !caller.GetNoAuthorizer() {
		settings := &acl.Settings{AllowIfNoACL: caller.GetAllowIfNoAcl()}
		if caller.GetSuperUser() {
			settings.SuperUsers = []string{granted.principal.Principal}
		}
		granted.authorizer = settings.Authorizer(a.o.ACLs())
	}
	return granted
}

// resourceOf returns the resource whose ACLs apply to a subject.
func resourceOf(subject string) (acl.ResourceType, string) {
	if subject == state.Global {
		return acl.Cluster, acl.ClusterName
	}
	subject = state.Undisplaced(subject)
	for _, suffix := range []string{"-key", "-value"} {
		if topic, found := strings.CutSuffix(subject, suffix); found && topic != "" {
			return acl.Topic, topic
		}
	}
	return acl.Topic, subject
}

func (a *access) allowed(op acl.Operation, subject string) bool {
	on, name := resourceOf(subject)
	return a.authorizer.Allowed(a.principal, op, on, name)
}

// visible filters lists. It audits nothing.
func (a *access) visible(subject string) bool { return a.allowed(acl.Describe, subject) }

// denied reports whether an ACL denies reading a subject, which differs from having no ACL that allows it.
func (a *access) denied(subject string) bool {
	on, name := resourceOf(subject)
	return a.authorizer.Denied(a.principal, acl.Describe, on, name)
}

// require returns an error, and audits it, unless the client may perform an operation on a subject.
func (c *call) require(op acl.Operation, subject string) error {
	on, name := resourceOf(subject)
	allowed, rule := c.authorizer.Explain(c.principal, op, on, name)
	if allowed {
		c.rule = rule
		return nil
	}
	c.o.Denied(c.who, op, on, name, rule)
	if subject == state.Global {
		return state.Errorf(codeForbidden, "User is denied operation %s on the cluster.", op)
	}
	return state.Errorf(codeForbidden, "User is denied operation %s on subject '%s', which uses the ACLs of topic '%s'.", op, subject, name)
}

// subject returns the subject in the path, or the target of its alias. The operation must be allowed on both.
func (c *call) subject(op acl.Operation) (string, error) {
	name, err := state.ParseSubject(c.vars["subject"])
	if err != nil {
		return "", err
	}
	if name == state.Global {
		return "", state.Errorf(state.CodeInvalidSubject, "Invalid subject: the name is empty.")
	}
	target := c.state.Target(name)
	if err = c.require(op, name); err == nil && target != name {
		err = c.require(op, target)
	}
	return target, err
}
