// Package sasl is the server's side of logins, as a state machine without I/O: the tokens of a client go in, those of the server and the user's name come
// out. Package broker has the requests that carry them, their order on a connection, and the clock.
//
// # Mechanisms
//
//   - SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677), with the credentials in the metadata.
//   - PLAIN (RFC 4616), with the same credentials, and with the passwords that a node's own settings name.
//   - OAUTHBEARER (RFC 7628), with tokens that the caller checks.
//
// # What a stranger learns
//
// A user that does not exist cannot be told from one whose password is wrong: the answers are the same, and so is the work. SCRAM shows salt and iterations
// before the proof, so an unknown user has some too. They look like those of most users, and are the same each time and on every node, because they follow
// from the name and a secret that the nodes share. PLAIN hashes a wrong password with as many rounds for every user, those with fewer iterations and unknown ones
// too. That takes milliseconds: callers bound how many do it at once (Login.Hashes). A right password is remembered, and not hashed again while the user has it.
//
// Errors say why, for the log; a client is told only that it was refused.
//
// A Login belongs to one goroutine at a time. Users are immutable, but for the passwords that were right, which are under a mutex. The package starts no goroutine.
package sasl
