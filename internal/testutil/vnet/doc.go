// Package vnet is a virtual network of hosts in one process, for tests in testing/synctest bubbles. Connections
// have latency, back-pressure and deadlines in fake time. Each direction of a link can be cut, set to refuse
// connections, reset and healed independently.
//
// To a program, a connection behaves like TCP: bytes arrive in order, up to 64 KiB are in flight, the
// connection is half-open when the network drops its packets, and it is reset when the other host is gone. A
// working link loses nothing. Data sent over a cut link arrives when the link is healed, as with TCP
// retransmission.
//
// All waits use sync.Cond, which is durably blocking in a bubble. A Network's single mutex is never held across
// a wait. The package starts no goroutines; timers deliver the data in flight.
package vnet
