package broker

import (
	"errors"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// who identifies the client for the audit log.
func (s *session) who() audit.Who {
	return audit.Who{User: s.user, Address: s.host, Listener: s.client.Endpoint().Name}
}

// rejected records that the client was denied an operation on a resource, and by which rule. Every authorization
// failure on a Kafka connection goes through here.
func (s *session) rejected(op acl.Operation, on acl.ResourceType, name, rule string) {
	s.broker.Rejected(s.who(), op, on, name, rule)
}

// Rejected records a denied operation, from any port, in the audit log and in the metrics.
func (b *Broker) Rejected(who audit.Who, op acl.Operation, on acl.ResourceType, name, rule string) {
	b.metrics.rejected.WithLabelValues(op.String(), on.String()).Inc()
	b.opts.Audit.Refused(who, op.String(), resource(on, name), rule)
}

func resource(on acl.ResourceType, name string) string {
	return strings.ToLower(on.String()) + " " + name
}

// audit logs the changes that a command made or, if response is nil, may have made. a is the authorizer that
// allowed the command. repeats marks a command that clients retry automatically. If that command gets no
// response, the audit log counts identical entries instead of writing each one.
func (s *session) audit(a *acl.Authorizer, cmd *clusterv1.Command, response *clusterv1.Answer, repeats bool) {
	switch {
	case response != nil:
		s.changed(a, changes(cmd, response)...)
	case repeats:
		for _, c := range possibleChanges(cmd) {
			s.broker.opts.Audit.UnansweredAgain(s.who(), c.action, c.name, s.rule(a, c))
		}
	default:
		s.outstanding(a, possibleChanges(cmd)...)
	}
}

// outstanding writes changes with an unknown outcome to the audit log.
func (s *session) outstanding(a *acl.Authorizer, list ...change) {
	for _, c := range list {
		s.broker.opts.Audit.Unanswered(s.who(), c.action, c.name, s.rule(a, c), c.more...)
	}
}

// changed writes completed changes to the audit log.
func (s *session) changed(a *acl.Authorizer, list ...change) {
	for _, c := range list {
		s.broker.opts.Audit.Changed(s.who(), c.action, c.name, s.rule(a, c), c.more...)
	}
}

// auditCallback returns a callback that audits the outcome of a change that a coordinator has started. It captures the
// client's identity now, because the callback runs later on another goroutine. After an error the outcome is
// unknown, since the records may be in the log, unless they were rejected as too large.
func (s *session) auditCallback(c change) func(error) {
	who, rule := s.who(), s.rule(s.broker.authorizer(), c)
	return func(err error) {
		switch {
		case err == nil:
			s.broker.opts.Audit.Changed(who, c.action, c.name, rule, c.more...)
		case !errors.Is(err, coordinator.ErrTooLarge):
			s.broker.opts.Audit.Unanswered(who, c.action, c.name, rule, c.more...)
		}
	}
}

// rule returns the ACL rule that allowed a change, or "" without an authorizer.
func (s *session) rule(a *acl.Authorizer, c change) string {
	if a == nil {
		return ""
	}
	if c.on == acl.Cluster || !c.own && (c.op == acl.Create || c.op == acl.Delete) {
		if allowed, rule := a.Explain(s.subject, c.op, acl.Cluster, acl.ClusterName); allowed || c.on == acl.Cluster {
			return rule
		}
	}
	_, rule := a.Explain(s.subject, c.op, c.on, c.name)
	return rule
}
