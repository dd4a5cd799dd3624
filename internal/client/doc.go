// Package client holds what the commands and the web console share as Kafka clients: the wording of errors, and the
// syntax of positions, times and sizes. Its subpackages implement the operations on a cluster.
package client
