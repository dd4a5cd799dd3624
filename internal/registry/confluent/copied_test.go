package confluent

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

// exportAfter returns the exported content of each submission. Those with an ID are copies.
func exportAfter(t *testing.T, submissions ...state.Submission) ([]state.Content, Differences) {
	t.Helper()
	return exportWith(t, "{}", submissions...)
}

// exportWith is exportAfter with global settings, which follow the submissions.
func exportWith(t *testing.T, config string, submissions ...state.Submission) (contents []state.Content, _ Differences) {
	t.Helper()
	log := records()
	var versions []string
	for _, sub := range submissions {
		mode := state.ReadWrite
		if sub.ID != 0 {
			mode, sub.Copied = state.Import, true
		}
		log = append(log, records(fmt.Sprintf(`mode/0/ {"mode":%q}`, mode))...)
		s, err := state.Replay(log, 0, schema.None)
		if err != nil {
			t.Fatal(err)
		}
		r, err := s.Prepare(t.Context(), &sub)
		if err != nil {
			t.Fatal(err)
		}
		v, _, added, err := r.Commit(s, 1)
		if err != nil {
			t.Fatal(err)
		}
		log, versions = append(log, added...), append(versions, fmt.Sprint(v.Subject, v.Number))
	}
	file, differences, err := encode(append(log, records("config/0/ "+config)...), 0, "")
	if err != nil {
		t.Fatal(err)
	}
	contents = make([]state.Content, len(versions))
	for line := range strings.Lines(string(file)) {
		var value schemaValue
		err := json.Unmarshal([]byte(line[strings.Index(line, "\t"):]), &value)
		if err != nil {
			t.Fatal(err)
		}
		if i := slices.Index(versions, fmt.Sprint(value.Subject, value.Version)); i >= 0 {
			contents[i] = value.Content
		}
	}
	return contents, differences
}

func TestACopiedProtobufSchemaIsExportedWithTheTextOfItsGUID(t *testing.T) {
	for body, restored := range map[string]bool{
		"  N n = 1;\n\n  message N {}\n":              true,
		"  map<string, N> m = 1;\n\n  message N {}\n": false, // Go would find another message at the index of N
	} {
		text := "syntax = \"proto3\";\n\nmessage M {\n" + body + "}\n"
		got, differences := exportAfter(t, state.Submission{Subject: "a", ID: 1, Content: state.Content{Type: schema.Protobuf, Text: text}})
		if (got[0].Text == text) != restored || (len(differences.Respelled) == 0) != restored {
			t.Errorf("%q is exported as %q, with %v", text, got[0].Text, differences)
		}
	}
}

func TestCopiedEmptyMetadataIsExportedUnlessSerializersWouldMissTheSchema(t *testing.T) {
	empty, owner := new(state.Metadata), &state.Metadata{Properties: map[string]string{"owner": "me"}}
	send := func(subject string, id int32, text string, metadata *state.Metadata) state.Submission {
		return state.Submission{Subject: subject, ID: id, Content: state.Content{Text: text, Metadata: metadata}}
	}
	for name, c := range map[string]struct {
		later  []state.Submission
		config string
		want   string // whether each version has metadata, and the reported subjects
	}{
		"unchanged":          {nil, "{}", "[true] []"},
		"default metadata":   {nil, `{"defaultMetadata":{"properties":{"a":"b"}}}`, "[false] [a]"},
		"default rules":      {nil, `{"defaultRuleSet":{"domainRules":[{"name":"r"}]}}`, "[false] [a]"},
		"inherited metadata": {[]state.Submission{send("a", 2, `"int"`, owner)}, "{}", "[true true] []"},
		"later version":      {[]state.Submission{send("a", 0, `"long"`, nil)}, "{}", "[false false] [a]"},
		"not copied":         {[]state.Submission{send("b", 0, `"long"`, empty)}, "{}", "[true false] [b]"},
		"shared twin":        {[]state.Submission{send("a", 2, `"int"`, nil), send("b", 0, `"int"`, nil)}, "{}", "[true false false] []"},
		"twin in another subject": {
			[]state.Submission{send("a", 2, `"int"`, nil), send("b", 1, `"int"`, empty), send("b", 0, `"long"`, nil)},
			"{}", "[true false false false] [b]",
		},
	} {
		contents, differences := exportWith(t, c.config, slices.Insert(c.later, 0, send("a", 1, `"int"`, empty))...)
		var got []bool
		for _, content := range contents {
			got = append(got, content.Metadata != nil)
		}
		if fmt.Sprint(got, differences.EmptyMetadata) != c.want {
			t.Errorf("%s: got %v %v, want %s", name, got, differences.EmptyMetadata, c.want)
		}
	}
}

func TestAllVersionsOfAnIDAreExportedWithOneText(t *testing.T) {
	plain := state.Content{Type: schema.Protobuf, Text: "syntax = \"proto3\";\n\nmessage M {}\n"}
	empty := plain
	empty.Metadata = new(state.Metadata)
	got, _ := exportAfter(t, state.Submission{Subject: "a", ID: 1, Content: empty}, state.Submission{Subject: "b", Content: plain})
	if got[0].Text != got[1].Text {
		t.Errorf("got %q and %q", got[0].Text, got[1].Text)
	}
}

func TestARestoredTextIsReportedIfItsSubjectNormalizes(t *testing.T) {
	relative := state.Content{Type: schema.Protobuf, Text: `syntax = "proto3"; message M { M m = 1; }`}
	_, differences := exportWith(t, `{"normalize":true}`, state.Submission{Subject: "a", ID: 1, Content: relative})
	if !slices.Equal(differences.Unnormalized, []string{"a"}) {
		t.Errorf("got %v", differences)
	}
}

func TestAReferenceFromASchemaWithAnotherGUIDIsReported(t *testing.T) {
	base := state.Submission{Subject: "base", Content: state.Content{Text: `{"type":"fixed","name":"B","size":1}`}}
	user := state.Submission{Subject: "user", Content: state.Content{
		Text: `["B"]`, References: []state.Reference{{Name: "B", Subject: "base", Version: 1}},
	}}
	for id, want := range map[int32][]string{1: nil, 1_000_001: {"base"}} {
		base.ID = id
		if _, differences := exportAfter(t, base, user); !slices.Equal(differences.Unprotected, want) {
			t.Errorf("after ID %d, got %v, want %v", id, differences.Unprotected, want)
		}
	}
}
