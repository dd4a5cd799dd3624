package broker

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/wire"
)

var update = flag.Bool("update", false, "write docs/reference/PROTOCOL.md anew")

// TestProtocolPage holds docs/reference/PROTOCOL.md against the API table it is made from.
func TestProtocolPage(t *testing.T) {
	const path = "../../docs/reference/PROTOCOL.md"
	want := protocolPage()
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil || string(got) != want {
		t.Errorf("docs/reference/PROTOCOL.md is not what the API table says (%v): go test ./internal/broker -run TestProtocolPage -update", err)
	}
}

func protocolPage() string {
	var b strings.Builder
	b.WriteString(`# The Kafka protocol as Chronik serves it

This page is made from the API table in internal/broker/apis.go:
` + "`go test ./internal/broker -run TestProtocolPage -update`" + `.

Every API is served in all versions of Kafka 4.4. What is not in the table is not advertised by ApiVersions, and a
request for it closes its connection, as Kafka does with what it does not know.

How a request is handled: **immediate**, the response is ready when the handler returns; **deferred**, the response follows an
event (a flush, a rebalance), and the next requests of the connection are served meanwhile; **blocking**, the handler may wait for
the disk, the controller or another broker, and the next requests of the connection wait too. Responses leave a connection in the order of its requests.

Where there is an authorizer, a client needs the rights in the table: by ACLs, or as a super user. A request for several resources gets as far as the
rights go, with TOPIC_, GROUP_ or CLUSTER_AUTHORIZATION_FAILED for the others; lists leave them out.

| key | API | versions | answered by | handling | rights | left out |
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
			note = fmt.Sprintf("advertised from %s=%d on", r.feature.Name, r.feature.Level)
		}
		fmt.Fprintf(&b, "| %d | %s | %d-%d | %s | %s | %s | %s |\n", r.key, r.name, r.min, r.max, r.where, handling, r.rightsText(), note)
	}
	b.WriteString("\nKafka 4.4's broker has these APIs too; they are to come:\n\n")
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
## Bounds

| what | bound |
|---|---|
| a frame | socket.request.max.bytes, and but for Produce half of queued.max.request.bytes; memory for it is taken as its bytes arrive |
| an array | as many elements as the bytes that are left can hold |
| all arrays of a request | 100,000 elements |
| a request for the controller | 8 MiB; then POLICY_VIOLATION |
| responses that are owed on a connection | 16; then it is not read |
| read buffers of all connections together | what queued.max.request.bytes leaves; then connections wait |
| a frame's arrival, and a response in memory to be taken | 30 s and 64 KiB/s; while others wait for memory, a pace at which it takes 30 s |
| a connection without requests | connections.max.idle.ms |
| connections that have sent no request for 10 s | what a quarter of the memory for clients would hold at 16 KiB each, and none while others wait for a place; the oldest go first |
| a client id | 1 KiB |
| members of a group | group.max.size, and 10,000 |
| member ids given out and not used yet | 10,000 in all groups of the broker, each for its session timeout; then NOT_COORDINATOR |
| memory for members | a sixteenth of memory.limit, 256 MiB without one, at least half of what clients may take, in all groups of the broker; then NOT_COORDINATOR for who is new, and for a member that brings more than half as much beyond that |
| memory for committed offsets | as much as for members; then COORDINATOR_LOAD_IN_PROGRESS for the first commit of a group for a partition |
| a group with its assignments, a commit | 8 MiB |
| producer ids that are remembered | 100,000 a partition, a million a broker; those that have been silent longest go first |
| fetch sessions | max.incremental.fetch.session.cache.slots, 250,000 partitions together; each until ten minutes after its last request |
`)
	return b.String()
}
