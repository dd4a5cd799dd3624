package serde

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
)

// recordUnion returns an Avro union of records with int fields. Each argument has a name and the fields, as in "R a b".
func recordUnion(records ...string) sr.Schema {
	for i, record := range records {
		words := strings.Fields(record)
		for j, name := range words[1:] {
			words[1+j] = fmt.Sprintf(`{"name":%q,"type":"int","default":0}`, name)
		}
		records[i] = fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, words[0], strings.Join(words[1:], ","))
	}
	return sr.Schema{Schema: "[" + strings.Join(records, ",") + "]"}
}

func TestOutputOfAnotherVersionKeepsItsTypeOrIsRejected(t *testing.T) {
	messages := func(text string) sr.Schema { return sr.Schema{Type: sr.TypeProtobuf, Schema: proto3 + text} }
	const (
		paid     = `message Paid { int32 cents = 1; }`
		noted    = `message Paid { int32 cents = 1; string note = 2; }`
		refunded = `message Refunded { int32 cents = 1; string note = 2; }`
		quote    = `message Quote { int32 cents = 1; }`
	)
	for name, c := range map[string]struct {
		old, latest            sr.Schema
		payload, want, problem string
	}{
		"a field is added to the first message": {
			old: messages(paid + refunded), latest: messages(noted + refunded), payload: "\x02\x02\x08\x05", problem: "fields of Refunded in version 1",
		},
		"a message is inserted": {old: messages(paid), latest: messages(quote + paid), payload: "\x00\x08\x05", problem: "fields of Paid in version 1"},
		"the first message has a rival": {
			old: messages(paid + refunded), latest: messages(noted + refunded), payload: "\x00\x08\x05", want: "\x00\x08\x05",
		},
		"the output names its message": {
			old: messages(paid + quote), latest: messages(quote + paid), payload: "\x00\x08\x05", want: "\x02\x02\x08\x05",
		},
		"the message is renamed": {old: messages(paid), latest: messages(quote + refunded), payload: "\x00\x08\x05", want: "\x00\x08\x05"},
		"a field moves to another branch": {
			old: recordUnion("Created id", "Cancelled id why"), latest: recordUnion("Created id why", "Cancelled id"),
			payload: "\x02\x0e\x02", problem: "fields of Cancelled in version 1",
		},
		"a field moves to a new branch": {
			old: recordUnion("Cancelled id why"), latest: recordUnion("Created id why", "Cancelled id"),
			payload: "\x00\x0e\x02", problem: "fields of Cancelled in version 1",
		},
		"a branch gets a field": {
			old: recordUnion("Created id", "Cancelled why"), latest: recordUnion("Created id", "Cancelled why when"),
			payload: "\x02\x02", want: "\x02\x02\x00",
		},
	} {
		t.Run(name, func(t *testing.T) {
			registry := srfake.New()
			defer registry.Close()
			registry.SeedSchema("events", 1, 1, c.old)
			registry.SeedSchema("events", 2, 2, c.latest)
			decoder := withRegistry(t, registry.URL())
			e, err := NewEncoder(t.Context(), decoder.Registry.Client(), Selection{}, Selection{Subject: "events"})
			if err != nil {
				t.Fatal(err)
			}
			printed := decoder.Value(t.Context(), kgo.StringRecord(framed(1, c.payload))).Data
			r := &kgo.Record{Value: printed}
			err = e.Encode(r)
			if c.problem == "" && (err != nil || string(r.Value) != framed(2, c.want)) || c.problem != "" && !strings.Contains(fmt.Sprint(err), c.problem) {
				t.Errorf("%s: got %q, %v; want %q%s", printed, r.Value, err, c.want, c.problem)
			}
		})
	}
}
