// Package streams has the topologies and tasks of streams groups (KIP-1071). It is pure: package group supplies
// the log, the timers and the view of the cluster.
//
// A group's first member declares a Topology. Resolving it against the cluster's topics gives a Layout: the
// tasks, or the reason why the group cannot run. Sticky assigns the tasks, and Reconcile moves each member
// toward its share by the rules of package membership.
package streams
