package broker

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/wire"
)

var update = flag.Bool("update", false, "write docs/reference/protocol.md anew")

// TestProtocolPage holds docs/reference/protocol.md against the API table it is made from.
func TestProtocolPage(t *testing.T) {
	const path = "../../docs/reference/protocol.md"
	want := protocolPage()
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil || string(got) != want {
		t.Errorf("docs/reference/protocol.md is not what the API table says (%v): go test ./internal/broker -run TestProtocolPage -update", err)
	}
}

func protocolPage() string {
	var b strings.Builder
	b.WriteString(`# Kafka protocol support

This page is generated from the API table in internal/broker/apis.go:
` + "`go test ./internal/broker -run TestProtocolPage -update`" + `.

Each API in the table is supported in every version that Kafka 4.4 supports. ApiVersions does not advertise other
APIs. A request for one of them closes the connection, as an unknown API does in Kafka.

The broker sends the responses of a connection in request order. It handles each API in one of three ways:

- **immediate**: the response is ready when the handler returns.
- **deferred**: the response waits for an event, such as a flush or a rebalance. Later requests of the connection
  are processed in the meantime.
- **blocking**: the handler may wait for the disk, the controller or another broker. Later requests of the connection
  wait too.

If an authorizer is configured, a client must be a super user or have ACLs for the listed permissions. A request for
several resources succeeds for the authorized ones. The others get TOPIC_AUTHORIZATION_FAILED,
GROUP_AUTHORIZATION_FAILED or CLUSTER_AUTHORIZATION_FAILED, and listings omit them.

| key | API | versions | handled by | handling | permissions | not supported |
|---:|---|---|---|---|---|---|
`)
	for _, r := range apis() {
		handling := "immediate"
		switch {
		case r.blocking != nil, r.key == saslAuthenticateKey:
			handling = "blocking"
		case r.deferred != nil, r.raw != nil:
			handling = "deferred"
		}
		note := r.note
		if r.feature.Level > 0 {
			note = fmt.Sprintf("advertised only at %s=%d or higher", r.feature.Name, r.feature.Level)
		}
		fmt.Fprintf(&b, "| %d | %s | %d-%d | %s | %s | %s | %s |\n", r.key, r.name, r.min, r.max, r.where, handling, r.permissionsText(), note)
	}
	b.WriteString("\nThese APIs of a Kafka 4.4 broker are not served:\n\n")
	served := map[int16]bool{}
	for _, r := range apis() {
		served[r.key] = true
	}
	var missing []string
	for key := int16(0); key <= wire.MaxKey; key++ {
		if api, ok := wire.LookupAPI(key); ok && !served[key] {
			missing = append(missing, fmt.Sprintf("%s (%d)", api.Name, key))
		}
	}
	b.WriteString(strings.Join(missing, ", ") + ".\n")
	b.WriteString(`
| keys | reason |
|---|---|
| 38 to 41 | Chronik has no delegation tokens. Use SCRAM or OAUTHBEARER. |
| 80, 81, 94 | Chronik selects its Raft voters itself. |
| 83 to 87 | Only Kafka's brokers send these, and FindCoordinator for share state (key type 2). Chronik's nodes exchange share state on the Raft port. |

## Limits

| resource | limit |
|---|---|
| request size | socket.request.max.bytes; except for Produce, also half of queued.max.request.bytes. Memory is reserved as the bytes arrive |
| elements of one array | as many as the remaining bytes of the request can hold |
| elements of all arrays in a request | 100,000 |
| request forwarded to the controller | 8 MiB; larger requests get POLICY_VIOLATION |
| pending responses per connection | 16; the broker then stops reading from the connection |
| read buffers of all connections | the unused part of queued.max.request.bytes; connections then wait |
| time to send a request, or to read a buffered response | 30 s plus 1 s per 64 KiB; while other clients wait for memory, a rate that completes it in 30 s |
| idle connection | connections.max.idle.ms |
| connections that have sent no request for 10 s | as many as fit in a quarter of the client memory at 16 KiB each, and none while new connections wait for a slot; the oldest are closed first |
| requests for a group that another broker coordinates | 5 consecutive attempts per connection, counted at most once per second; the broker then closes the connection, so that Java clients use the coordinator's current address |
| client id | 1 KiB |
| members per group | group.max.size, at most 10,000 |
| pending member ids (assigned but not used yet) | 10,000 per broker, each kept for its session timeout; further members get NOT_COORDINATOR |
| memory for group members, per broker | 1/16 of memory.limit (256 MiB if there is no limit), and at least half of the client memory. Above it, new members get NOT_COORDINATOR; above 1.5 times the limit, so do members whose metadata grows |
| memory for committed offsets | the same as for members; above it, a group's first commit for a partition gets COORDINATOR_LOAD_IN_PROGRESS |
| group metadata with assignments, or one offset commit | 8 MiB |
| tracked producer ids | 100,000 per partition and 1,000,000 per broker; the longest idle are evicted first |
| fetch sessions | max.incremental.fetch.session.cache.slots, with 250,000 partitions in total; a session expires ten minutes after its last request |
`)
	b.WriteString(extensionsSection())
	return b.String()
}
