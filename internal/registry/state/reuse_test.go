package state

import (
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

func TestALossCannotReviveTheEarlierSchemaOfAReference(t *testing.T) {
	earlier := registration(t, new(State), "color", `{"type":"enum","name":"Color","symbols":["RED","BLUE"]}`)
	deletion := []coordinator.Record{Key{Kind: KindVersion, Number: 1, Subject: "color"}.tombstone()}
	deleted := loaded(t, coordinator.Committed, slices.Concat(earlier, deletion)).newest
	later := registration(t, deleted, "color", `{"type":"enum","name":"Color","symbols":["BLUE","RED"]}`)
	m := loaded(t, coordinator.Committed, slices.Concat(earlier, deletion, later))
	referrer := registerReferrer(t, m)

	_, err := Replay(slices.Concat(earlier, referrer), 0, "")
	if err == nil || !strings.Contains(err.Error(), "lost schema 2, which version 1 of subject 'color' uses") {
		t.Errorf("without the deletion and the later schema, loading returns %v", err)
	}
	intact, err := m.newest.Apply(referrer...)
	if err != nil {
		t.Fatal(err)
	}
	if intact.subjects.get("color") != m.newest.subjects.get("color") {
		t.Error("the repeated record counts as a change of its subject")
	}
	if plain := registerReferrer(t, loaded(t, coordinator.Committed, earlier)); len(plain) != len(referrer)-1 {
		t.Errorf("without a reused version, the batch has %d records, want %d", len(plain), len(referrer)-1)
	}
}

func registerReferrer(t *testing.T, m *Machine) []coordinator.Record {
	t.Helper()
	r, err := m.newest.Prepare(t.Context(), &Submission{Subject: "car", Content: Content{
		Text:       `{"type":"record","name":"Car","fields":[{"name":"color","type":"Color"}]}`,
		References: []Reference{{Name: "Color", Subject: "color", Version: 1}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	records, err := m.decide(coordinator.Now{}, func(s *State, now int64) ([]coordinator.Record, error) {
		_, _, records, err := r.Commit(s, now)
		return records, err
	})
	if err != nil {
		t.Fatal(err)
	}
	return records
}
