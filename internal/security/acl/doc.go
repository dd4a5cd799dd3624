// Package acl represents the cluster's access control lists as values, and makes the same authorization decisions as
// Kafka's StandardAuthorizer.
//
//   - A Binding is one ACL: it allows or denies a principal, from a host, an operation on a resource pattern.
//   - A Set indexes all bindings. Each metadata image has one.
//   - An Authorizer decides from a Set and the node's settings. A nil Authorizer allows everything.
//
// An Authorizer is immutable and is replaced whenever a binding changes. A caller that caches a decision stores the
// Edition with it, and discards the decision when the Edition differs.
//
// The package starts no goroutine and does no I/O.
package acl
