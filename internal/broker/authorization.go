package broker

import (
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// Each row of apis() documents the permissions that a client needs, and its handler checks them. A client that
// may not describe a resource gets the same response whether or not the resource exists, and listings omit it.

// authorize returns nil if the client may perform op on a resource, and otherwise the error for the response.
// The error does not name the resource, because the client may know only its id.
func (s *session) authorize(op acl.Operation, on acl.ResourceType, name string) error {
	a := s.broker.authorizer()
	if a.Allowed(s.subject, op, on, name) {
		return nil
	}
	return s.denied(a, op, on, name)
}

// authorizeCluster is authorize for the cluster.
func (s *session) authorizeCluster(op acl.Operation) error {
	return s.authorize(op, acl.Cluster, acl.ClusterName)
}

// authorizeDescribeTopics returns an error unless the client may describe every topic.
func (s *session) authorizeDescribeTopics(topics []string) error {
	for _, topic := range topics {
		if err := s.authorize(acl.Describe, acl.Topic, topic); err != nil {
			return err
		}
	}
	return nil
}

// allowed is like authorize, but does not record a denial. It is for resources that the client did not request
// by name.
func (s *session) allowed(op acl.Operation, on acl.ResourceType, name string) bool {
	return s.broker.authorizer().Allowed(s.subject, op, on, name)
}

// denied records a denial, and returns the error for the response.
func (s *session) denied(a *acl.Authorizer, op acl.Operation, on acl.ResourceType, name string) error {
	_, rule := a.Explain(s.subject, op, on, name)
	s.rejected(op, on, name, rule)
	code := codeClusterAuthorizationFailed
	switch on {
	case acl.Topic:
		code = codeTopicAuthorizationFailed
	case acl.Group:
		code = codeGroupAuthorizationFailed
	case acl.TransactionalID:
		code = codeTransactionalIDUnauthorized
	}
	return metadata.Errorf(code, "%s needs %s permission on the %s", s.subject.Principal, op, strings.ToLower(on.String()))
}

// authorizeCreation returns an error if the client may not create a topic.
func (s *session) authorizeCreation(topic string) error {
	if s.allowed(acl.Create, acl.Cluster, acl.ClusterName) {
		return nil
	}
	return s.authorize(acl.Create, acl.Topic, topic)
}

// authorizeProducer returns an error if the client may not get a producer id, because it may not write to any
// topic. IDEMPOTENT_WRITE on the cluster is also sufficient. The check takes a millisecond if there are many
// ACLs, so its result is cached until the ACLs change.
func (s *session) authorizeProducer() error {
	a := s.broker.authorizer()
	if e := a.Edition(); s.producer.by != e {
		s.producer.by = e
		s.producer.allowed = a.Allowed(s.subject, acl.IdempotentWrite, acl.Cluster, acl.ClusterName) || a.AllowedAny(s.subject, acl.Write, acl.Topic)
	}
	if a == nil || s.producer.allowed {
		return nil
	}
	return s.denied(a, acl.IdempotentWrite, acl.Cluster, acl.ClusterName)
}

// authorizeConfigs authorizes op on a configuration resource. Topics and groups use their own ACLs, and all
// other kinds use the cluster's ACLs.
func (s *session) authorizeConfigs(op acl.Operation, kind config.Kind, name string) error {
	switch kind {
	case config.KindTopic:
		return s.authorize(op, acl.Topic, name)
	case config.KindGroup:
		return s.authorize(op, acl.Group, name)
	}
	return s.authorizeCluster(op)
}

// The operations that apply to each resource type, as bit sets in the format of the AuthorizedOperations
// fields.
const (
	topicOperations int32 = 1<<acl.Read | 1<<acl.Write | 1<<acl.Create | 1<<acl.Delete | 1<<acl.Alter | 1<<acl.Describe |
		1<<acl.DescribeConfigs | 1<<acl.AlterConfigs
	groupOperations   int32 = 1<<acl.Read | 1<<acl.Describe | 1<<acl.Delete | 1<<acl.DescribeConfigs | 1<<acl.AlterConfigs
	clusterOperations int32 = 1<<acl.Create | 1<<acl.Alter | 1<<acl.Describe | 1<<acl.ClusterAction |
		1<<acl.DescribeConfigs | 1<<acl.AlterConfigs | 1<<acl.IdempotentWrite
)

// operations returns the bit set of the client's authorized operations on a topic or group.
func (s *session) operations(on acl.ResourceType, name string) int32 {
	all := topicOperations
	if on == acl.Group {
		all = groupOperations
	}
	return s.operationsOf(all, on, name)
}

// clusterOperations returns the bit set of the client's authorized operations on the cluster. It is empty
// without DESCRIBE permission.
func (s *session) clusterOperations() int32 {
	if !s.allowed(acl.Describe, acl.Cluster, acl.ClusterName) {
		return 0
	}
	return s.operationsOf(clusterOperations, acl.Cluster, acl.ClusterName)
}

func (s *session) operationsOf(all int32, on acl.ResourceType, name string) int32 {
	a := s.broker.authorizer()
	if a == nil {
		return all
	}
	may := int32(0)
	for op := acl.Read; op <= acl.IdempotentWrite; op++ {
		if all&(1<<op) != 0 && a.Allowed(s.subject, op, on, name) {
			may |= 1 << op
		}
	}
	return may
}

// permission is a permission that an API requires on each requested resource of a type.
type permission struct {
	op      acl.Operation
	on      acl.ResourceType
	instead bool   // this permission is an alternative to the previous one in row.permissions
	to      string // the action that needs this permission; empty if the whole API needs it
}

// needs adds a required operation on each of the resource types.
func (r row) needs(op acl.Operation, on ...acl.ResourceType) row {
	for _, t := range on {
		r.permissions = append(r.permissions, permission{op: op, on: t})
	}
	return r
}

// or adds an alternative to the previous permission.
func (r row) or(op acl.Operation, on acl.ResourceType) row {
	r.permissions = append(r.permissions, permission{op: op, on: on, instead: true})
	return r
}

// to documents what the previous permission is for, if the rest of the API works without it.
func (r row) to(do string) row {
	r.permissions[len(r.permissions)-1].to = do
	return r
}

// free marks an API that needs no permission.
func (r row) free() row {
	r.isFree = true
	return r
}

// Permission returns the operation that an API needs on a type of resource, so that a caller can report which
// permission is missing after a denial.
func Permission(key int16, on acl.ResourceType) (op acl.Operation, found bool) {
	for _, r := range apis() {
		for _, n := range r.permissions {
			if r.key == key && n.on == on {
				return n.op, true
			}
		}
	}
	return op, false
}

// permissionsText describes the API's permissions for docs/reference/protocol.md.
func (r *row) permissionsText() string {
	if r.isFree {
		return "none"
	}
	var b strings.Builder
	for i, n := range r.permissions {
		switch {
		case n.instead:
			b.WriteString(" or ")
		case i > 0:
			b.WriteString(", ")
		}
		if i == 0 || r.permissions[i-1].op != n.op {
			b.WriteString(n.op.String() + " ")
		}
		b.WriteString(strings.ToLower(n.on.String()))
		if n.to != "" {
			b.WriteString(" to " + n.to)
		}
	}
	return b.String()
}
