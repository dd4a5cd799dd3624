package external

import (
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAnImportGivesNoUncopiedIDAnotherSchema(t *testing.T) {
	current := state.Empty("")
	g, _ := watch(t, &leader{subjects: []string{"a"}}, current)
	for _, c := range []struct {
		subject, text string
		id            int32
		rejected      bool
	}{
		{"a", `"long"`, 1, true},
		{"b", `"long"`, 1, true},
		{"b", `{"type":"int"}`, 1, false},
		{"b", `"long"`, 2, false},
		{schema.PlaceholderSubject, `"long"`, 1, false},
	} {
		g.latest.Store(nil) // as before the first replay
		g.findings = nil
		imported := &state.Schema{ID: c.id, Content: state.Content{Type: schema.Avro, Text: c.text}}
		if err := g.AdmitImport(t.Context(), current, c.subject, imported); state.IsRejection(err) != c.rejected {
			t.Errorf("the import of %+v returns %v", c, err)
		}
	}
}

func TestAnImportIsComparedWithTheMeaningOfItsReferences(t *testing.T) {
	fixed := func(size int) string { return fmt.Sprintf(`{"type":"fixed","name":"Money","size":%d}`, size) }
	for size, rejected := range map[int]bool{8: false, 4: true} {
		current := registryWith(t, "renamed", fixed(size))
		g, topic := watch(t, &leader{subjects: []string{"-unused"}}, current)
		for subject, value := range map[string]string{
			"money": fmt.Sprintf(`{"id":5,"schema":%q}`, fixed(8)),
			"order": `{"id":6,"schema":"[\"Money\"]","references":[{"name":"Money","subject":"money","version":1}]}`,
		} {
			key := fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1}`, subject)
			g.replay.log.Apply(schemalog.Record{Key: key, Value: []byte(value)})
		}
		g.latest.Store(g.find(topic, current))
		for _, name := range []string{"Money", "money.avsc"} {
			imported := &state.Schema{ID: 6, Content: state.Content{
				Type: schema.Avro, Text: `["Money"]`, References: []state.Reference{{Name: name, Subject: "renamed", Version: 1}},
			}}
			if err := g.AdmitImport(t.Context(), current, "order", imported); state.IsRejection(err) != rejected {
				t.Errorf("if the referenced type %s has %d bytes, the import returns %v", name, size, err)
			}
		}
	}
}

func TestAnImportMayRepeatTheNameOfAReference(t *testing.T) {
	current := registryWith(t, "a", `"int"`)
	other := &version{schema: schemalog.Schema{ID: 2, Type: schema.Avro, Text: `"long"`}}
	theirs := &version{referenced: []*version{{schema: schemalog.Schema{ID: 1}}, other}, schema: schemalog.Schema{
		Type: schema.Avro, Text: `"int"`, References: []schema.Reference{{Name: "A", Subject: "a", Version: 1}, {Name: "A", Subject: "a", Version: 2}},
	}}
	imported := &state.Schema{ID: 3, Content: state.Content{
		Type: schema.Avro, Text: `"int"`, References: []state.Reference{{Name: "A", Subject: "a", Version: 1}, {Name: "A", Subject: "a", Version: 2}},
	}}
	if !theirs.means(current, imported, comparisons{}) {
		t.Error("the schema differs from itself")
	}
}

func TestARecoveryRestoresAnIDThatTheTopicHasAssignedAgain(t *testing.T) {
	current := state.Empty("")
	g, _ := watch(t, &leader{subjects: []string{"later"}}, current)
	img, _ := g.image.Load().Apply(2, []*metadata.Record{(&metadata.RetiredTopic{ID: metadata.ID{3}, Name: state.Topic}).Record()})
	g.OnImage(img, nil)
	if err := g.AdmitImport(t.Context(), current, "earlier", &state.Schema{ID: 1, Content: state.Content{Type: schema.Avro, Text: `"long"`}}); err != nil {
		t.Error(err)
	}
}

func TestAMirrorGivesNoUncopiedIDAnotherSchema(t *testing.T) {
	current := state.Empty("")
	g, _ := watch(t, &leader{subjects: []string{"a"}}, current)
	objection, err := g.Objections(t.Context(), current, "source")
	if err != nil {
		t.Fatal(err)
	}
	for text, objects := range map[string]bool{`"int"`: false, `"long"`: true} {
		source := registryWith(t, "b", text)
		if got := objection(source, "b", source.Schema(1)); (got != "") != objects {
			t.Errorf("the objection to %s is %q", text, got)
		}
	}
}

func TestNoPermanentDeletionOfAnotherSchemaTakesAnUncopiedID(t *testing.T) {
	current := state.Empty("")
	g, _ := watch(t, &leader{subjects: []string{"a"}}, current)
	for text, rejected := range map[string]bool{`"int"`: false, `"long"`: true} {
		source := registryWith(t, "b", text)
		for _, permanent := range []bool{false, true} {
			_, records, err := source.DeleteVersion("b", 1, permanent)
			if err == nil {
				source, err = source.Apply(records...)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := g.AdmitImport(t.Context(), current, "", source.Assigned(1)); state.IsRejection(err) != rejected {
			t.Errorf("the import of the deleted %s returns %v", text, err)
		}
	}
}

func TestAMirrorIsComparedWithItsOwnTopicOnlyAfterTheCutover(t *testing.T) {
	current := state.Empty("")
	g, topic := watch(t, &leader{subjects: []string{"a"}}, current)
	for _, c := range []struct {
		state    clusterv1.MirrorState
		source   string
		compared bool
	}{
		{clusterv1.MirrorState_MIRROR_STATE_MIRRORING, "source", false},
		{clusterv1.MirrorState_MIRROR_STATE_MIRRORING, "other", true},
		{clusterv1.MirrorState_MIRROR_STATE_PROMOTED, "source", true},
	} {
		link := &clusterv1.MirrorTopic{Mirror: "m", SourceClusterId: c.source, State: c.state}
		img, _ := g.image.Load().Apply(g.image.Load().Index()+1, []*metadata.Record{metadata.MirrorTopicRecord(topic.ID, link)})
		g.OnImage(img, nil)
		if objection, err := g.Objections(t.Context(), current, "source"); err != nil || (objection != nil) != c.compared {
			t.Errorf("%+v: compared is %t: %v", c, objection != nil, err)
		}
	}
}

func TestAnImportDoesNotTakeAnIDThatAMirrorWithholds(t *testing.T) {
	current := state.Empty("")
	g, _ := watch(t, &leader{subjects: []string{"a"}}, current)
	objection, err := g.Objections(t.Context(), current, "source")
	if err != nil {
		t.Fatal(err)
	}
	follows := func(string) state.Claim { return state.SourceClaim }
	merge, err := current.Merge(registryWith(t, "b", `"long"`), state.MergeOptions{Pair: state.Pair{Source: "source"}, Claim: follows, Objection: objection})
	if err == nil {
		current, err = current.Apply(merge.Records...)
	}
	if err != nil {
		t.Fatal(err)
	}
	img, _ := g.image.Load().Apply(2, []*metadata.Record{metadata.MirrorRecord(&clusterv1.Mirror{Name: "m", SourceClusterId: "source"})})
	g.o.Selects = func(*clusterv1.Mirror) bool { return true }
	g.OnImage(img, nil)
	ofTopic := &state.Schema{ID: 1, Content: state.Content{Type: schema.Avro, Text: `"int"`}}
	if err := g.AdmitImport(t.Context(), current, "a", ofTopic); !state.IsRejection(err) {
		t.Errorf("the import returns %v", err)
	}
	g.OnImage(metadata.Empty(), nil)
	if err := g.AdmitImport(t.Context(), current, "a", ofTopic); err != nil {
		t.Errorf("after the deletion of the topic: %v", err)
	}
}
