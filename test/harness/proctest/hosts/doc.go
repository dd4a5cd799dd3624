// Package hosts gives each node of a test a machine of its own, on Linux and for root: a network namespace, whose links to the others can be cut in
// either direction, be slow or be reset; and a small disk that can fill up, freeze or lose power.
//
// All of that lives in namespaces of the program (Isolate), whose only members are the program and what it starts. So nothing is left of it, however
// the program ends.
package hosts
