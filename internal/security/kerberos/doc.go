// Package kerberos implements both sides of the SASL mechanism GSSAPI (RFC 4752) with Kerberos 5 (RFC 4120, RFC 4121).
//
// An authentication has these messages:
//
//	client: a service ticket, and an authenticator that proves possession of the ticket's session key
//	broker: the proof of its identity, only if the client requests mutual authentication
//	client: an empty message, only after that proof
//	broker: the signed offer of security layers
//	client: the signed choice of a layer, and an optional authorization ID
//
// As in Kafka, the only layer is "none": Kerberos authenticates a connection, and TLS protects it.
//
// An Acceptor is the broker's side. It needs only a keytab, and never contacts the KDC. A Client is the side of
// commands and mirrors. It gets its tickets from the KDC, with a keytab or a ticket cache.
//
// Messages, file formats and ciphers come from a library, whose types do not leave this package. The library's parsers
// can panic, and their errors can quote keys, so this package reports its own errors instead.
//
// Acceptor, Client, Replays and Rules are safe for concurrent use. An Exchange or a Session belongs to one connection.
package kerberos
