package state

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
)

// The behavior of requests is tested through HTTP, in internal/registry.

func registration(t testing.TB, s *State, subject, text string) []coordinator.Record {
	t.Helper()
	r, err := s.Prepare(t.Context(), &Submission{Subject: subject, Content: Content{Text: text}})
	if err != nil {
		t.Fatal(err)
	}
	_, _, records, err := r.Commit(s, 5)
	if err != nil {
		t.Fatal(err)
	}
	return records
}

func loaded(t *testing.T, position coordinator.Position, records []coordinator.Record) *Machine {
	t.Helper()
	m := New(Options{MaxBytes: 1 << 20, Publish: func(*State, error) {}})
	for _, r := range records {
		r.Position = position
		if err := m.Apply(r); err != nil {
			t.Fatal(err)
		}
	}
	m.Loaded(coordinator.Now{})
	return m
}

func read(m *Machine) (s *State, waits bool, err error) {
	result := m.Read(func(state *State, e error) { s, err = state, e })
	result.Replies[0](nil)
	return s, !result.NoWait, err
}

func TestStoredForm(t *testing.T) {
	var got []string
	for _, r := range registration(t, new(State), "a/b", `{"type": "string"}`) {
		got = append(got, string(r.Key)+" "+string(r.Value))
	}
	want := []string{
		`schema/1/ {"guid":"095d71cf-1255-6b9d-5e33-0ad575b3df5d","schemaType":"AVRO","schema":"\"string\""}`,
		`counter/0/ {"lastId":1}`,
		`version/1/a/b {"id":1,"ts":5,"registered":true}`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("the records are\n%q, want\n%q", got, want)
	}
}

func TestReadsSeeOnlyCommittedWrites(t *testing.T) {
	const position = 7
	m := loaded(t, position, registration(t, new(State), "a", `"int"`))
	if s, waits, _ := read(m); s.Schema(1) != nil || waits {
		t.Errorf("a read sees an uncommitted schema, or waits for it (%t)", waits)
	}
	m.Committed(position)
	if s, _, _ := read(m); s.Schema(1) == nil {
		t.Error("a read misses a committed schema")
	}
}

func TestReadsWaitForInheritedWrites(t *testing.T) {
	m := loaded(t, coordinator.Inherited, registration(t, new(State), "a", `"int"`))
	if s, waits, _ := read(m); s.Schema(1) == nil || !waits {
		t.Errorf("a read misses a schema that the previous leader may have acknowledged, or does not wait for its commit (%t)", waits)
	}
}

// inheriting returns the error of a read after a new leader has loaded records, of which the last ones cannot commit.
func inheriting(t *testing.T, committed, inherited []coordinator.Record) *UnsettledError {
	t.Helper()
	m := New(Options{MaxBytes: 1 << 20, Publish: func(*State, error) {}})
	for i, r := range slices.Concat(committed, inherited) {
		r.Position = coordinator.Committed
		if i >= len(committed) {
			r.Position = coordinator.Inherited
		}
		if err := m.Apply(r); err != nil {
			t.Fatal(err)
		}
	}
	m.Loaded(coordinator.Now{})
	var err error
	m.Read(func(_ *State, e error) { err = e }).Replies[0](coordinator.ErrUncommitted)
	unsettled, ok := errors.AsType[*UnsettledError](err)
	if !ok {
		t.Fatalf("the read returns %v", err)
	}
	return unsettled
}

func TestASchemaResolvesWhileInheritedWritesCannotCommit(t *testing.T) {
	first := registration(t, new(State), "a", `"int"`)
	s := loaded(t, coordinator.Committed, first).newest
	second, shared := registration(t, s, "b", `"long"`), registration(t, s, "c", `"int"`)
	for name, committed := range map[string][]coordinator.Record{
		"a complete log":            first,
		"an old counter, compacted": slices.Delete(slices.Clone(first), 1, 2),
	} {
		unsettled := inheriting(t, committed, slices.Concat(second, shared))
		for id, want := range map[int32]error{1: nil, 2: coordinator.ErrUncommitted, 3: ErrNotFound} {
			if _, err := unsettled.Resolve(schema.Key{ID: id}); !errors.Is(err, want) {
				t.Errorf("%s, ID %d: the error is %v, want %v", name, id, err, want)
			}
		}
		r, _ := unsettled.Resolve(schema.Key{ID: 1})
		if want := []Membership{{Subject: "a"}, {Subject: "c"}}; r == nil || !slices.Equal(r.Subjects, want) {
			t.Errorf("%s: ID 1 is %+v, want the subjects %v", name, r, want)
		}
	}
}

func TestLostRecordsAreReported(t *testing.T) {
	for lost := range 2 { // the schema, the counter
		m := loaded(t, coordinator.Committed, slices.Delete(registration(t, new(State), "a", `"int"`), lost, lost+1))
		_, _, err := read(m)
		if e, ok := errors.AsType[*Error](err); !ok || e.Code != CodeStore {
			t.Errorf("without record %d, a read returns %v", lost, err)
		}
	}
}

func TestAFullSubjectCanBeDeletedInOneBatch(t *testing.T) {
	if testing.Short() {
		t.Skip("fills a subject")
	}
	subject := strings.Repeat("s", maxSubjectBytes)
	records := []coordinator.Record{Key{Kind: KindConfig}.record(Config{Level: schema.None})}
	for i := range int32(maxVersions) {
		stored := &Schema{ID: 1<<30 + i, Content: Content{Type: schema.Avro, Text: `"int"`}}
		stored.GUID = stored.guid()
		records = append(records, stored.record(), (&Version{Subject: subject, Number: stored.ID, ID: stored.ID, Millis: 1 << 42}).record())
	}
	s, err := new(State).Apply(records...)
	if err != nil {
		t.Fatal(err)
	}
	r, err := s.Prepare(t.Context(), &Submission{Subject: subject, Content: Content{Text: `"long"`}})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, _, err := r.Commit(s, 0); err == nil || !strings.Contains(err.Error(), "maximum") {
		t.Errorf("one more version: %v", err)
	}
	importing, _ := s.Apply(Key{Kind: KindMode, Subject: subject}.record(modeValue{Mode: Import}))
	r, err = importing.Prepare(t.Context(), &Submission{Subject: subject, ID: 1, Version: 1, Content: Content{Text: `"long"`}})
	if err == nil {
		_, _, _, err = r.Commit(importing, 0)
	}
	if err != nil {
		t.Errorf("one more imported version: %v", err)
	}
	for _, permanent := range []bool{false, true} {
		if _, records, err = s.DeleteSubject(subject, permanent); err != nil || coordinator.Size(records) > maxDeletionBytes {
			t.Fatalf("the deletion has %d bytes: %v", coordinator.Size(records), err)
		}
		if !permanent {
			s, _ = s.Apply(records...)
		}
	}
}

func TestASubjectThatExceedsOneBatchIsNotDeleted(t *testing.T) {
	if testing.Short() {
		t.Skip("fills a subject")
	}
	subject := strings.Repeat("s", maxSubjectBytes)
	stored := &Schema{ID: 1, Content: Content{Type: schema.Avro, Text: `"int"`}}
	stored.GUID = stored.guid()
	records := []coordinator.Record{stored.record()}
	for i := range int32(maxDeletionBytes / maxSubjectBytes) {
		records = append(records, (&Version{Subject: subject, Number: i + 1, ID: stored.ID}).record())
	}
	s, err := new(State).Apply(records...)
	if err != nil {
		t.Fatal(err)
	}
	if _, records, err = s.DeleteSubject(subject, false); !IsRejection(err) || len(records) > 0 {
		t.Errorf("the deletion has %d records: %v", len(records), err)
	}
}

func TestResolveAppliesAliases(t *testing.T) {
	s := new(State)
	apply := func(records ...coordinator.Record) {
		var err error
		if s, err = s.Apply(records...); err != nil {
			t.Fatal(err)
		}
	}
	for _, subject := range []string{"deleted", "kept", "redirected"} {
		apply(registration(t, s, subject, `"int"`)...)
	}
	_, deletion, _ := s.DeleteSubject("deleted", false)
	apply(deletion...)
	apply(Key{Kind: KindConfig, Subject: "alias"}.record(Config{Alias: "kept"}), Key{Kind: KindConfig, Subject: "redirected"}.record(Config{Alias: "other"}))

	r, err := s.Resolve(schema.Key{ID: 1})
	if want := []Membership{{"alias", false}, {"deleted", true}, {"kept", false}}; err != nil || !slices.Equal(r.Subjects, want) {
		t.Errorf("got %+v, %v; want the subjects %v", r, err, want)
	}
	if _, err := s.Resolve(schema.Key{ID: 2}); !errors.Is(err, ErrNotFound) {
		t.Errorf("an unknown ID returns %v", err)
	}
}

// FuzzRecords checks that a record is rejected or can be applied, replaced and deleted without a trace.
func FuzzRecords(f *testing.F) {
	for _, r := range registration(f, new(State), "a", `"int"`) {
		f.Add(r.Key, r.Value)
	}
	f.Add([]byte("config/0/a"), []byte(`{"alias":"b"}`))
	f.Add([]byte("mode/0/"), []byte(`{"mode":"IMPORT"}`))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		r := coordinator.Record{Key: key, Value: value}
		if _, err := new(State).Apply(r); err != nil {
			return
		}
		s, err := new(State).Apply(r, r, coordinator.Record{Key: key})
		if err != nil || s.Usage() != (Usage{}) {
			t.Errorf("the tombstone leaves %+v: %v", s, err)
		}
	})
}
