// Package acl says who may do what: the access control lists of the cluster as values, and the decisions that follow from them, as Kafka's
// StandardAuthorizer makes them.
//
//   - A Binding is one ACL: a principal from a host is allowed or denied an operation on the resources that a pattern names.
//   - A Set is an index over all bindings. Package metadata has one in each image.
//   - An Authorizer decides by a Set and by the settings of this node. A nil Authorizer allows everything.
//
// An Authorizer is immutable, and another one takes its place whenever a binding has changed. So who keeps a decision keeps the Edition with it, and
// asks again when that is another one.
//
// The package starts no goroutine and does no I/O.
package acl
