package validation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

const (
	avroOrder  = `{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"item","type":"string"}]}`
	protoOrder = `syntax = "proto3"; package shop; message Order { string item = 1; } message Refund { string item = 1; }`
	jsonOrder  = `{"title":"Order","type":"object","properties":{"item":{"type":"string"}},"required":["item"]}`

	item = "\x06tea" // an avroOrder

	values  = "confluent.value.schema.validation=true"
	keys    = "confluent.key.schema.validation=true"
	payload = "schema.payload.validation=true"
)

// scriptedRegistry reads its state at the start of a lookup, and responds after a delay.
type scriptedRegistry struct {
	mu      sync.Mutex
	schemas map[schema.Key]*state.Resolved
	delay   time.Duration
	lookups int
}

func (s *scriptedRegistry) Resolve(ctx context.Context, key schema.Key) (*state.Resolved, error) {
	s.mu.Lock()
	found, delay := s.schemas[key], s.delay
	s.lookups++
	s.mu.Unlock()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(delay):
	}
	if found == nil {
		return nil, state.ErrNotFound
	}
	return found, nil
}

// set stores a schema under an ID and under guidOf(id). A subject that starts with "-" has only deleted versions.
func (s *scriptedRegistry) set(id int32, kind schema.Type, text string, subjects ...string) {
	r := &state.Resolved{ID: id, Type: kind, Text: text}
	for _, subject := range subjects {
		name, deleted := strings.CutPrefix(subject, "-")
		r.Subjects = append(r.Subjects, state.Membership{Subject: name, Deleted: deleted})
	}
	s.change(func() { s.schemas[schema.Key{ID: id}], s.schemas[schema.Key{GUID: schema.GUID{15: byte(id)}}] = r, r })
}

func (s *scriptedRegistry) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

func (s *scriptedRegistry) setDelay(d time.Duration) { s.change(func() { s.delay = d }) }

// takeLookups returns the number of lookups since its last call.
func (s *scriptedRegistry) takeLookups() (n int) {
	s.change(func() { n, s.lookups = s.lookups, 0 })
	return n
}

func idOf(id int32) string   { return string(schema.AppendPrefix(nil, id)) }
func guidOf(id int32) string { return "\x01" + string(make([]byte, 15)) + string([]byte{byte(id)}) }

type rig struct {
	*Validator
	*scriptedRegistry
	t testing.TB
}

func newRig(t testing.TB) *rig {
	registry := &scriptedRegistry{schemas: map[schema.Key]*state.Resolved{}, delay: time.Millisecond}
	return &rig{New(registry, 0, slog.New(slog.DiscardHandler), prometheus.NewRegistry()), registry, t}
}

func withRig(t *testing.T, test func(r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		go r.Run(t.Context())
		test(r)
	})
}

// message is a record. An empty key or value is null, and "\xff" stands for an empty one.
type message struct {
	key, value string
	headers    []record.Header
}

func header(name, value string) record.Header { return record.Header{Key: name, Value: bytesOf(value)} }

func bytesOf(s string) []byte {
	switch s {
	case "":
		return nil
	case "\xff":
		return []byte{}
	}
	return []byte(s)
}

func topicOf(settings ...string) *config.Topic {
	overrides := map[string]string{}
	for _, p := range config.TopicProperties() {
		overrides[p.Name] = p.Default
	}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		overrides[name] = value
	}
	return new(new(config.Config).Topic(overrides))
}

func batchOf(t testing.TB, messages ...message) record.Batch {
	builder := record.NewBuilder()
	for _, m := range messages {
		builder.Add(0, bytesOf(m.key), bytesOf(m.value), m.headers...)
	}
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// produce validates a batch for the topic "orders" as the broker does.
func (r *rig) produce(topic *config.Topic, messages ...message) error {
	b, request := batchOf(r.t, messages...), new(Request)
	for {
		if err := r.Check(request, "orders", topic, b, b.Payload()); !errors.Is(err, ErrLookup) {
			return err
		}
		if err := r.Lookup(r.t.Context(), request); err != nil {
			return err
		}
	}
}

// want produces one value to a topic that validates values.
func (r *rig) want(want error, value string) {
	r.t.Helper()
	if err := r.produce(topicOf(values), message{value: value}); !errors.Is(err, want) {
		r.t.Fatalf("%q: got %v, want %v", value, err, want)
	}
}

func indexes(err error) (all []int32) {
	if rejected, ok := errors.AsType[*record.RejectedError](err); ok {
		for _, r := range rejected.Records {
			all = append(all, r.Index)
		}
	}
	return all
}

func TestVerdicts(t *testing.T) {
	const (
		byRecord      = "confluent.value.subject.name.strategy=io.confluent.kafka.serializers.subject.RecordNameStrategy"
		byTopicRecord = "confluent.value.subject.name.strategy=TopicRecordNameStrategy"
		tea           = "\x0a\x03tea" // a protoOrder
	)
	inHeader := func(value string, frames ...string) message {
		m := message{value: value}
		for _, f := range frames {
			m.headers = append(m.headers, header(schema.ValueHeader, f), header("trace", "1"))
		}
		return m
	}
	type with = []string
	for name, tc := range map[string]struct {
		settings with
		message  message
		want     string // a part of the reason; "" if the record is valid
	}{
		"ID in the prefix":            {with{values}, message{key: "any", value: idOf(1)}, ""},
		"GUID in the prefix":          {with{values}, message{value: guidOf(1)}, ""},
		"ID in the header":            {with{values, payload}, inHeader(item, idOf(1)), ""},
		"GUID in the header":          {with{values, payload}, inHeader(item, guidOf(1)), ""},
		"the last header applies":     {with{values}, inHeader(item, guidOf(1), guidOf(2)), `subject "orders-value"`},
		"a header overrides a prefix": {with{values}, inHeader(idOf(1), guidOf(2)), `subject "orders-value"`},
		"a null header does not":      {with{values}, inHeader(idOf(1), guidOf(2), ""), ""},
		"an empty header does":        {with{values}, inHeader(idOf(1), "\xff"), "no valid schema ID"},
		"the header of the key":       {with{values}, message{value: item, headers: []record.Header{header(schema.KeyHeader, guidOf(1))}}, "no valid schema ID"},
		"nulls":                       {with{keys, values, payload}, message{}, ""},
		"an empty value":              {with{values}, message{value: "\xff"}, "no valid schema ID"},
		"a short prefix":              {with{values}, message{value: idOf(1)[:4]}, "no valid schema ID"},
		"a GUID of zeros":             {with{values}, message{value: guidOf(0)}, "not registered"},
		"an unknown ID":               {with{values}, message{value: idOf(99)}, "schema 99, which is not registered"},
		"a deleted version":           {with{values}, message{value: idOf(3)}, `subject "orders-value"`},
		"a valid key":                 {with{keys}, message{key: idOf(2), value: "any"}, ""},
		"the value's schema as a key": {with{keys, values}, message{key: idOf(1), value: idOf(1)}, `subject "orders-key"`},
		"headers of a dead letter":    {with{values}, message{value: item, headers: []record.Header{header("__dlq.errors.topic", "jobs")}}, "no valid schema ID"},

		"an Avro record name":        {with{values, byRecord}, message{value: idOf(3)}, ""},
		"not under its record name":  {with{values, byRecord}, message{value: idOf(1)}, `subject "shop.Order"`},
		"the topic and record name":  {with{values, byTopicRecord}, message{value: idOf(4) + "\x00"}, ""},
		"another Protobuf message":   {with{values, byTopicRecord}, message{value: idOf(4) + "\x02\x02"}, `subject "orders-shop.Refund"`},
		"indexes in the header":      {with{values, byRecord, payload}, inHeader(tea, guidOf(4)+"\x02\x02"), ""},
		"an index without a message": {with{values, byRecord}, message{value: idOf(4) + "\x02\x08"}, "no record name"},
		"a JSON title":               {with{values, byRecord}, message{value: idOf(5)}, ""},
		"the key's own strategy":     {with{keys, values, byRecord}, message{key: idOf(2), value: idOf(3)}, ""},

		"valid Avro":              {with{values, payload}, message{value: idOf(1) + item}, ""},
		"truncated Avro":          {with{values, payload}, message{value: idOf(1) + item[:3]}, "does not match schema 1"},
		"Avro with more bytes":    {with{values, payload}, message{value: idOf(1) + item + "!"}, "does not match schema 1"},
		"an invalid key":          {with{keys, payload}, message{key: idOf(2) + "\x7f"}, "the key does not match"},
		"valid Protobuf":          {with{values, payload}, message{value: idOf(4) + "\x00" + tea}, ""},
		"truncated Protobuf":      {with{values, payload}, message{value: idOf(4) + "\x00" + tea[:3]}, "does not match schema 4"},
		"valid JSON":              {with{values, payload}, message{value: idOf(5) + `{"item":"tea"}`}, ""},
		"JSON without a property": {with{values, payload}, message{value: idOf(5) + `{}`}, "does not match schema 5"},
		"an unusable schema":      {with{values, payload}, message{value: idOf(6)}, "cannot compile"},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				r.set(1, schema.Avro, avroOrder, "orders-value")
				r.set(2, schema.Avro, `"string"`, "orders-key", "other-value")
				r.set(3, schema.Avro, avroOrder, "-orders-value", "shop.Order")
				r.set(4, schema.Protobuf, protoOrder, "orders-shop.Order", "orders-value", "shop.Refund")
				r.set(5, schema.JSON, jsonOrder, "Order", "orders-value")
				r.set(6, schema.Avro, "{", "orders-value")
				for _, cache := range []string{"cold", "warm"} {
					err := r.produce(topicOf(tc.settings...), message{}, tc.message)
					if tc.want == "" && err != nil || tc.want != "" && (!slices.Equal(indexes(err), []int32{1}) || !strings.Contains(err.Error(), tc.want)) {
						r.t.Errorf("%s cache: got %v, want %q for record 1", cache, err, tc.want)
					}
				}
			})
		})
	}
}

func TestEveryInvalidRecordIsNamed(t *testing.T) {
	withRig(t, func(r *rig) {
		r.set(1, schema.Protobuf, protoOrder, "shop.Order")
		order, refund := message{value: idOf(1) + "\x00"}, message{value: idOf(1) + "\x02\x02"}
		topic := topicOf(values, "confluent.value.subject.name.strategy=RecordNameStrategy")
		err := r.produce(topic, order, refund, refund, order, message{value: idOf(7)}, message{value: "text"}, order)
		if got := indexes(err); !slices.Equal(got, []int32{1, 2, 4, 5}) {
			r.t.Errorf("rejected %v: %v", got, err)
		}
	})
}

func TestAJustRegisteredSchemaPasses(t *testing.T) {
	withRig(t, func(r *rig) {
		r.want(record.ErrInvalidRecord, idOf(1))
		r.set(1, schema.Avro, avroOrder, "other-value")
		r.want(record.ErrInvalidRecord, idOf(1))
		r.set(1, schema.Avro, avroOrder, "orders-value", "other-value")
		r.want(nil, idOf(1))

		// A lookup that started before the registration must not decide a later request.
		r.setDelay(time.Second)
		earlier := make(chan error)
		go func() { earlier <- r.produce(topicOf(values), message{value: idOf(2)}) }()
		synctest.Wait()
		r.set(2, schema.Avro, `"int"`, "orders-value")
		r.want(nil, idOf(2))
		if err := <-earlier; !errors.Is(err, record.ErrInvalidRecord) {
			r.t.Errorf("before the registration: %v", err)
		}
	})
}

func TestADeletionAppliesWithinFiveSeconds(t *testing.T) {
	for _, pause := range []time.Duration{100 * time.Millisecond, 5 * time.Second} {
		withRig(t, func(r *rig) {
			r.set(1, schema.Avro, avroOrder, "orders-value")
			r.want(nil, idOf(1))
			r.set(1, schema.Avro, avroOrder, "-orders-value")
			for range 5*time.Second/pause - 1 {
				time.Sleep(pause)
				_ = r.produce(topicOf(values), message{value: idOf(1)})
			}
			time.Sleep(pause)
			r.want(record.ErrInvalidRecord, idOf(1))
		})
	}
}

func TestAnIDOfARebuiltRegistryIsCompiledAgain(t *testing.T) {
	withRig(t, func(r *rig) {
		for text, value := range map[string]string{avroOrder: item, `"boolean"`: "\x01"} {
			r.set(1, schema.Avro, text, "orders-value")
			time.Sleep(maxAge)
			if err := r.produce(topicOf(values, payload), message{value: idOf(1) + value}); err != nil {
				r.t.Errorf("%s: %v", text, err)
			}
		}
	})
}

func TestASchemaInUseNeverWaitsForItsRefresh(t *testing.T) {
	withRig(t, func(r *rig) {
		r.set(1, schema.Avro, avroOrder, "orders-value")
		topic, m := topicOf(values, payload), message{value: idOf(1) + item}
		if err := r.produce(topic, m); err != nil {
			r.t.Fatal(err)
		}
		b := batchOf(r.t, m)
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			if err := r.Check(new(Request), "orders", topic, b, b.Payload()); err != nil {
				r.t.Fatal(err)
			}
		}
		if n := r.takeLookups(); n > 11 {
			r.t.Errorf("%d lookups in 20 s", n)
		}
	})
}

func TestOutage(t *testing.T) {
	withRig(t, func(r *rig) {
		r.set(1, schema.Avro, avroOrder, "orders-value")
		r.set(2, schema.Avro, `"int"`, "orders-value")
		r.set(3, schema.Avro, `"long"`, "other-value")
		r.want(nil, idOf(1))
		r.want(record.ErrInvalidRecord, idOf(3))
		time.Sleep(time.Hour)

		r.setDelay(time.Hour)
		r.want(nil, idOf(1))
		r.takeLookups()
		for range 10 {
			r.want(nil, idOf(1))
			r.want(ErrUnavailable, idOf(2))
			r.want(ErrUnavailable, idOf(3)) // it may have been added to the subject
			r.want(record.ErrInvalidRecord, "text")
		}
		if n := r.takeLookups(); n > 1 {
			r.t.Errorf("%d lookups during a known outage; want only the probe", n)
		}
		err := r.produce(topicOf(values, payload), message{value: idOf(1) + item}, message{value: idOf(2)}, message{value: idOf(1)})
		if got := indexes(err); !slices.Equal(got, []int32{2}) {
			r.t.Errorf("payloads of a schema that was cached but not compiled: rejected %v: %v", got, err)
		}

		r.set(1, schema.Avro, avroOrder)
		r.setDelay(time.Millisecond)
		time.Sleep(lookupTimeout + 2*probeInterval)
		r.want(record.ErrInvalidRecord, idOf(1))
		r.want(nil, idOf(2))
	})
}

func TestLookupsAreBounded(t *testing.T) {
	withRig(t, func(r *rig) {
		var many []message
		for id := range int32(500) {
			many = append(many, message{value: idOf(1 + id)})
		}
		if err := r.produce(topicOf(values), many...); !errors.Is(err, record.ErrInvalidRecord) || r.takeLookups() != maxMissing {
			r.t.Errorf("unknown IDs: %v", err)
		}

		// The schemas of one batch need not fit into the cache.
		r.cache.limit = 20 * entryBytes
		for id := range int32(500) {
			r.set(1+id, schema.Avro, fmt.Sprintf(`{"type":"int","doc":"%d"}`, id), "orders-value")
		}
		if err := r.produce(topicOf(values), many...); err != nil || r.cache.size > r.cache.limit || r.cache.len() == 0 {
			r.t.Errorf("%v, with %d cached bytes", err, r.cache.size)
		}
		r.setDelay(time.Second)
		if err := r.produce(topicOf(values), many...); !errors.Is(err, ErrUnavailable) {
			r.t.Errorf("slow lookups: %v", err)
		}
	})
}

func TestCompiledSchemasAreBounded(t *testing.T) {
	withRig(t, func(r *rig) {
		const room = 3
		r.cache.compiledLimit = room * compiledFactors[schema.Avro] * int64(len(avroOrder))
		for id := range int32(10) {
			r.set(1+id, schema.Avro, avroOrder, "orders-value")
		}
		if err := r.produce(topicOf(values), message{value: idOf(10) + item}); err != nil {
			r.t.Fatal(err)
		}
		for range 2 {
			for id := range int32(9) {
				if err := r.produce(topicOf(values, payload), message{value: idOf(1+id) + item}); err != nil {
					r.t.Fatal(err)
				}
			}
			time.Sleep(maxAge) // the lookups then replace the entries
		}
		if r.cache.len() != room+1 || r.cache.get(schema.Key{ID: 10}) == nil {
			r.t.Errorf("the cache has %d schemas, want %d compiled ones, and the one that needs no compilation", r.cache.len(), room)
		}
	})
}

func TestSlowPayloadsEndTheBatch(t *testing.T) {
	withRig(t, func(r *rig) {
		r.set(1, schema.JSON, jsonOrder, "orders-value")
		r.payloadTimeout = 0
		m := message{value: idOf(1) + `{"item":"tea"}`}
		if err := r.produce(topicOf(values, payload), m); err != nil {
			r.t.Errorf("a single record, which no producer can split: %v", err)
		}
		if err := r.produce(topicOf(values, payload), m, m); !errors.Is(err, record.ErrTooLarge) {
			r.t.Errorf("two records: %v", err)
		}
	})
}

func TestOnePauseDoesNotEndTheBatch(t *testing.T) {
	s, err := schema.Parse(schema.JSON, jsonOrder, nil)
	if err != nil {
		t.Fatal(err)
	}
	withRig(t, func(r *rig) {
		c := check{Validator: r.Validator}
		delays := []time.Duration{0, r.payloadTimeout / 2, time.Hour, 0, r.payloadTimeout / 2}
		for i, delay := range delays {
			time.Sleep(delay)
			err := c.payload(s, schema.Frame{}, []byte(`{"item":"tea"}`))
			if isLast := i == len(delays)-1; err != nil || (c.abort != nil) != isLast {
				r.t.Fatalf("record %d: %v, %v", i, err, c.abort)
			}
		}
	})
}

// warm returns a check of 16 records of 1 KiB whose schema is cached.
func warm(t testing.TB, settings ...string) func() {
	r := newRig(t)
	r.set(1, schema.Avro, avroOrder, "orders-value", "orders-shop.Order")
	messages := slices.Repeat([]message{{value: idOf(1) + "\xf2\x0f" + strings.Repeat("x", 1017)}}, 16)
	topic, b, request := topicOf(settings...), batchOf(t, messages...), new(Request)
	if err := r.produce(topic, messages...); err != nil {
		t.Fatal(err)
	}
	r.cache.get(schema.Key{ID: 1}).fetched = time.Now().Add(time.Hour)
	return func() {
		if err := r.Check(request, "orders", topic, b, b.Payload()); err != nil {
			t.Fatal(err)
		}
	}
}

var warmSettings = map[string][]string{
	"id":      {values},
	"name":    {values, "confluent.value.subject.name.strategy=TopicRecordNameStrategy"},
	"payload": {values, payload},
}

func TestCachedSchemasAllocateNothing(t *testing.T) {
	for name, settings := range warmSettings {
		if n := testing.AllocsPerRun(20, warm(t, settings...)); n > 0 {
			t.Errorf("%s: %v allocations per batch", name, n)
		}
	}
}

func BenchmarkCheck(b *testing.B) {
	for name, settings := range warmSettings {
		b.Run(name, func(b *testing.B) {
			check := warm(b, settings...)
			for b.Loop() {
				check()
			}
		})
	}
}
