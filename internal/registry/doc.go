// Package registry serves the HTTP API of Confluent Schema Registry.
//
// A request passes two parts. The Server of any node bounds it, authenticates it and forwards it. The API, on the leader of
// __schema_registry, routes it, authorizes it and computes the response from an immutable schemas.State. A request
// therefore takes one round trip between nodes, and no node holds a copy that could be stale.
//
// # Schema registry path
//
//  1. Any node with registry.listeners bounds and authenticates the HTTP request (registry/forward.go).
//  2. It forwards the request to the leader of __schema_registry, and retries through a failover
//     (registry/coordinator_client.go, ADR 11).
//  3. The leader proves its leadership, takes an immutable state, and authorizes the request
//     (registry/access.go, registry/state/machine.go).
//  4. The request's goroutine parses the schema and compares it with the subject's versions
//     (registry/state/register.go).
//  5. The shard assigns the ID and writes one batch. If the subject has changed meanwhile, step 4 repeats
//     (registry/state/register.go).
//
// # Concurrency
//
// All work runs in the goroutine of its request. Work that grows with schemas or with the registry takes a turn, so that it
// leaves half of the processors to the broker. Registrations that compete for a subject's next version wait in a queue,
// without a turn.
package registry
