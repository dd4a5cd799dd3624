package follower

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// busyStore is a registry in which another write precedes each Update.
type busyStore struct {
	current   *state.State
	overtaken int
	locked    bool
}

func (s *busyStore) Served() *state.State { return s.current }

func (s *busyStore) Read(context.Context) (*state.State, error) { return s.current, nil }

func (s *busyStore) Update(ctx context.Context, change state.Change) (bool, error) {
	s.overtaken++
	if s.overtaken > 10 {
		return false, errors.New("other writes overtake every merge")
	}
	s.current = new(*s.current)
	return s.update(ctx, change)
}

func (s *busyStore) Exclusive(_ context.Context, work func(state.Updater) error) error {
	s.locked = true
	defer func() { s.locked = false }()
	return work(s.update)
}

func (s *busyStore) update(_ context.Context, change state.Change) (bool, error) {
	records, err := change(s.current, 0)
	if err != nil {
		return false, err
	}
	s.current, err = s.current.Apply(records...)
	return true, err
}

func noObjections(context.Context, *state.State, string) (state.Objection, error) { return nil, nil }

func TestAnIDOfTheLocalExternalTopicIsAConflict(t *testing.T) {
	store, unavailable := &busyStore{current: state.Empty("")}, errors.New("offline")
	taken := map[int32]string{1: "taken"}
	objections := func(context.Context, *state.State, string) (state.Objection, error) {
		return func(_ *state.State, _ string, copied *state.Schema) string {
			return taken[copied.ID]
		}, unavailable
	}
	f := New(Options{Store: store, Objections: objections, MaxBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	w := newWorker(f, &clusterv1.Mirror{Name: "m", SourceClusterId: "source"}, nil)
	source := fixedReader{Topic: "_schemas", First: true, Last: true, Records: []schemalog.Record{
		{Key: []byte(`{"keytype":"SCHEMA","subject":"a","version":1}`), Value: []byte(`{"id":1,"schema":"\"int\""}`)},
		{Key: []byte(`{"keytype":"SCHEMA","subject":"b","version":1}`), Value: []byte(`{"id":2,"schema":"\"long\""}`)},
	}}
	if _, err := w.step(t.Context(), source); !errors.Is(err, unavailable) || store.current.HasVersions() {
		t.Fatalf("while the local IDs are unknown, a merge returns %v", err)
	}
	unavailable = nil
	if _, err := w.step(t.Context(), source); err != nil {
		t.Fatal(err)
	}
	if store.current.Assigned(1) != nil || store.current.Schema(2) == nil {
		t.Error("the registry must have only ID 2")
	}
	const want = `version 1 of subject "a" (ID 1) is not copied: taken`
	if got := w.progress.Load().conflicts; len(got) != 1 || string(got[0]) != want {
		t.Errorf("the conflicts are %q", got)
	}
	if notes := w.progress.Load().notes; len(notes) > 0 {
		t.Errorf("the notes are %q", notes)
	}
	if store.current.WithheldFrom(1) != "source" || store.current.WithheldFrom(2) != "" {
		t.Error("only ID 1 must be withheld")
	}
	delete(taken, 1)
	w.objectedAt = w.objectedAt.Add(-objectionPause)
	if _, err := w.step(t.Context(), fixedReader{Topic: "_schemas", Last: true}); err != nil || store.current.Schema(1) == nil {
		t.Errorf("ID 1 is not copied after the local topic has deleted it: %v", err)
	}
	if store.current.WithheldFrom(1) != "" {
		t.Error("ID 1 is still withheld")
	}
}

func TestSteadyLocalWritesDoNotStallAMerge(t *testing.T) {
	store := &busyStore{current: state.Empty("")}
	f := New(Options{Store: store, Objections: noObjections, MaxBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	w := newWorker(f, &clusterv1.Mirror{Name: "m", SourceClusterId: "source"}, nil)
	record := schemalog.Record{Key: []byte(`{"keytype":"SCHEMA","subject":"s","version":1}`), Value: []byte(`{"id":1,"schema":"\"int\""}`)}
	err := w.apply(schemalog.Chunk{Topic: "_schemas", First: true, Records: []schemalog.Record{record}})
	if err != nil {
		t.Fatal(err)
	}
	err = w.merge(t.Context(), fixedReader{}, &progress{})
	if err != nil || store.current.Schema(1) == nil {
		t.Errorf("the schema is not copied: %v", err)
	}
}

// deletingReader is a source that has deleted all topics.
type deletingReader struct {
	fixedReader
	onRequest func()
}

func (r deletingReader) HasTopic(context.Context, string, []byte) (bool, error) {
	r.onRequest()
	return false, nil
}

func TestRegistrationsDoNotWaitForARequestToTheSource(t *testing.T) {
	store, id := &busyStore{current: state.Empty("")}, metadata.ID{1}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.TopicRecord(id, "orders"),
		metadata.PartitionRecord(id, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, Directories: make([]metadata.ID, 1)}),
		metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "m", SourceClusterId: "source", State: clusterv1.MirrorState_MIRROR_STATE_MIRRORING}),
	})
	f := New(Options{Store: store, Objections: noObjections, MaxBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	f.image.Store(img)
	w := newWorker(f, &clusterv1.Mirror{Name: "m", SourceClusterId: "source"}, nil)
	key := []byte(`{"keytype":"SCHEMA","subject":"orders-value","version":1}`)
	registered := fixedReader{Topic: "_schemas", First: true, Last: true, Records: []schemalog.Record{{Key: key, Value: []byte(`{"id":1,"schema":"\"int\""}`)}}}
	if _, err := w.step(t.Context(), registered); err != nil {
		t.Fatal(err)
	}
	requests := 0
	deleted := deletingReader{fixedReader{Topic: "_schemas", Last: true, Records: []schemalog.Record{{Offset: 1, Key: key}}}, func() {
		requests++
		if store.locked {
			t.Error("the merge sends a request while it blocks registrations")
		}
	}}
	if _, err := w.step(t.Context(), deleted); err != nil {
		t.Fatal(err)
	}
	if requests != 1 || store.current.Schema(1) == nil {
		t.Errorf("after %d requests, ID 1 has the schema %v", requests, store.current.Schema(1))
	}
}

// fixedReader returns the same chunk for each read.
type fixedReader schemalog.Chunk

func (r fixedReader) Read(context.Context) (schemalog.Chunk, error) { return schemalog.Chunk(r), nil }

func (fixedReader) HasTopic(context.Context, string, []byte) (bool, error) { return true, nil }

func (fixedReader) Close() {}

func TestAPreviewFailsIfCopiedSchemasAreNoLongerReadable(t *testing.T) {
	store, m := &busyStore{current: state.Empty("")}, &clusterv1.Mirror{Name: "m", SourceClusterId: "source"}
	f := New(Options{
		Store: store, Objections: noObjections, MaxBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler),
		Open: func(*clusterv1.Mirror) Reader { return fixedReader{Obstacle: "denied"} },
	})
	if _, _, err := f.readSource(t.Context(), m, store.current); err != nil {
		t.Fatalf("a source that may have no schemas: %v", err)
	}
	if _, err := newWorker(f, m, nil).step(t.Context(), fixedReader{Topic: "_schemas", First: true, Last: true}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := f.readSource(t.Context(), m, store.current); err == nil {
		t.Error("the preview shows no displaced versions, although they are unknown")
	}
}

func TestATopicThatHasBecomeEmptyIsAnError(t *testing.T) {
	store, m := &busyStore{current: state.Empty("")}, &clusterv1.Mirror{Name: "m", SourceClusterId: "source"}
	empty := fixedReader{Topic: "_schemas", First: true, Last: true}
	filled := empty
	filled.Records = []schemalog.Record{{Key: []byte(`{"keytype":"SCHEMA","subject":"s","version":1}`), Value: []byte(`{"id":1,"schema":"\"int\""}`)}}
	f := New(Options{Store: store, Objections: noObjections, MaxBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler), Open: func(*clusterv1.Mirror) Reader { return empty }})
	w := newWorker(f, m, nil)
	for i, reader := range []fixedReader{empty, empty, filled, {Topic: "_schemas", Last: true}} {
		if _, err := w.step(t.Context(), reader); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
	if _, err := w.step(t.Context(), empty); err == nil {
		t.Error("the mirror has followed the empty topic")
	}
	if _, _, err := f.readSource(t.Context(), m, store.current); err == nil {
		t.Error("the preview accepts the empty topic")
	}
	if _, err := w.step(t.Context(), filled); err != nil {
		t.Errorf("after the recovery: %v", err)
	}
}
