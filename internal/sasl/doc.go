// Package sasl is the server side of SASL authentication, as a state machine without I/O: it consumes the client's
// messages and returns the server's messages and the user name. Package broker handles the requests that carry them,
// their order on a connection, and timing.
//
// # Mechanisms
//
//   - SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677), with the credentials in the cluster metadata.
//   - PLAIN (RFC 4616), with the same credentials and with the passwords in the node's configuration.
//   - OAUTHBEARER (RFC 7628), with tokens that the caller validates.
//   - GSSAPI (RFC 4752), with an exchange of package kerberos that the caller supplies.
//
// # User enumeration
//
// An unauthenticated client cannot distinguish an unknown user from a wrong password: both get the same responses and
// cost the same work. SCRAM reveals the salt and iteration count before the proof, so an unknown user gets plausible
// ones. They are derived from the name and a secret that the nodes share, so they are stable across attempts and
// nodes. PLAIN hashes a wrong password with the same number of iterations for every user, known or not. That takes
// milliseconds, so callers limit its concurrency (Login.Hashes). A correct password is cached until it changes.
//
// Errors state the reason for the log. The client learns only that authentication failed.
//
// A Login is used by one goroutine at a time. Users is immutable except for the password cache, which a mutex guards.
// The package starts no goroutine.
package sasl
