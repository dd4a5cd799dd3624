package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// put applies a record. For a schema, its key names version 1.
func (o *otherRegistry) put(kind, subject, value string) {
	o.log.Apply(schemalog.Record{Key: fmt.Appendf(nil, `{"keytype":%q,"subject":%q,"version":1}`, kind, subject), Value: []byte(value)})
}

func TestAMirrorRepeatsADeletionFromBeforeItsRestart(t *testing.T) {
	a, b := newOtherRegistry(t)
	a.add("s", 1, 1, recordSchema("x"), "")
	a.add("t", 1, 2, recordSchema("y"), "")
	a.sync()

	a.restart()
	a.add("s", 1, 1, recordSchema("x"), "")
	a.add("t", 1, 2, recordSchema("unrelated"), "")
	a.put("SCHEMA", "s", "")
	a.put("SCHEMA", "t", "")
	a.sync()
	b.want("t/1=2")
	a.add("s", 1, 3, recordSchema("z"), "")
	a.sync()
	b.want("*s/1=3 t/1=2")
}

func TestAMirrorKeepsTheIDOfAnOverwrittenVersion(t *testing.T) {
	a, b := newOtherRegistry(t)
	a.add("s", 1, 1, recordSchema("x"), "")
	a.sync()
	a.put("SCHEMA", "s", "")
	a.add("s", 1, 1, recordSchema("x"), "") // this undoes the deletion
	a.add("s", 1, 2, recordSchema("y"), "")
	a.sync()
	b.want("*s/1=2 s.displaced-1/1=1")
}

func TestAMirrorKeepsTheStartupLevelOfAConfiguredSubject(t *testing.T) {
	a, b := newOtherRegistry(t)
	b.State = Empty(schema.Full)
	b.configure("s", schema.Full) // as after a copy from the running registry
	a.put("CONFIG", "s", `{}`)
	wantFindings(t, a.sync().Notes)
	a.put("CONFIG", "s", `{"normalize":true}`)
	a.put("CONFIG", Global, `{"compatibilityLevel":"NONE"}`)
	a.sync()
	if b.Config("s").Level != schema.Full || b.Config("other").Level != schema.None {
		t.Errorf("the levels are %s with settings, and %s without", b.Config("s").Level, b.Config("other").Level)
	}
}

func TestAMirrorOmitsOnlyUnsupportedSettings(t *testing.T) {
	a, b := newOtherRegistry(t)
	a.put("CONFIG", Global, `{"alias":"s"}`)
	a.put("CONFIG", "s", `{"alias":":.eu:s","compatibilityLevel":"FULL","future":1,"unset":null,"validateRules":true}`)
	a.put("MODE", "s", `{"mode":"FORWARD"}`)
	a.sync()
	wantFindings(t, a.omitted.Notes, `global setting "alias"`, `"alias" of subject "s"`, `"future"`, `"validateRules"`, "FORWARD")
	if b.Config("s") != (Config{Level: schema.Full}) || b.Config(Global).Alias != "" {
		t.Errorf("the settings are %+v, and globally %+v", b.Config("s"), b.Config(Global))
	}
}

func TestAVersionThatAMirrorCannotCopyIsAConflict(t *testing.T) {
	a, _ := newOtherRegistry(t)
	a.add("first", 1, 1, `"int"`, "")
	a.add("duplicate", 1, 1, `"string"`, "")
	a.add("zero", 1, 0, `"long"`, "")
	a.add("in\tvalid", 1, 2, `"float"`, "")
	a.sync()
	wantFindings(t, a.omitted.Conflicts, `"duplicate"`, `"zero"`, "ID 2 is not copied")
	for _, subject := range []string{"duplicate", "zero", "in\tvalid"} {
		a.put("SCHEMA", subject, "")
	}
	a.log.Apply(schemalog.Record{Offset: 9, Key: []byte(`{"keytype":"CONFIG","seq":5}`), Value: []byte(`{}`)})
	a.sync()
	wantFindings(t, a.omitted.Conflicts, "Redpanda")
}

// restart makes the mirror read an empty topic, to which the test adds the records that remain.
func (o *otherRegistry) restart() {
	o.translation = Translation{}
	o.log = o.translation.NewLog()
}

func TestAMirrorReportsASubjectThatCompactionHasRemoved(t *testing.T) {
	a, b := newOtherRegistry(t)
	for i, subject := range []string{"changed", "deleted", "returns"} {
		a.add(subject, 1, i+1, recordSchema(subject), "")
	}
	a.sync()
	for range 2 {
		a.restart()
		a.put("SCHEMA", "deleted", "") // a tombstone alone does not show which schema it has deleted
		wantFindings(t, a.sync().Notes, `no longer has subject "changed"`, `no longer has subject "deleted"`, `no longer has subject "returns"`)
		b.want("changed/1=1 deleted/1=2 returns/1=3")
	}

	b.register("changed", "ours")
	b.remove("deleted", 1, false, true)
	a.add("changed", 1, 4, recordSchema("x"), "")
	a.add("returns", 1, 5, recordSchema("y"), "")
	wantFindings(t, a.sync().Notes, `"changed" differs`, "changed.displaced-4", "returns.displaced-3")
	b.want("changed/1=1 changed/2=60001 changed.displaced-4/1=4 *returns/1=5 returns.displaced-3/1=3")
	if b.copies.get("deleted") != nil {
		t.Error("the mark of the deleted subject remains")
	}
}

func TestAnIDInAnotherSubjectProvesNoDeletionInAnotherRegistry(t *testing.T) {
	a, b := newOtherRegistry(t)
	for _, subject := range []string{"kept", "purged", "lost"} {
		a.add(subject, 1, 1, `"int"`, "")
	}
	a.sync()
	a.restart()
	a.add("kept", 1, 1, `"int"`, "")
	a.add("purged", 1, 1, `"int"`, "")
	a.put("SCHEMA", "purged", "")
	a.sync()
	b.want("*kept/1=1 lost/1=1")
}

func TestAMirrorRepeatsNoDeletionThatALostRecordHasUndone(t *testing.T) {
	a, b := newOtherRegistry(t)
	const value = `{"id":1,"schema":"\"int\""}`
	for _, topic := range [][]string{{value, "", value}, {value, ""}} {
		a.restart()
		for i, v := range topic {
			a.log.Apply(schemalog.Record{Millis: int64(i), Key: []byte(`{"keytype":"SCHEMA","subject":"s","version":1}`), Value: []byte(v)})
		}
		a.sync()
	}
	b.want("s/1=1")
}

func TestAnInvalidSubjectIsNoConflictIfItsIDIsCopied(t *testing.T) {
	a, _ := newOtherRegistry(t)
	a.add("in\tvalid", 1, 1, `"int"`, "")
	a.add("valid", 1, 1, `"int"`, "")
	a.sync()
	wantFindings(t, a.omitted.Conflicts)
	wantFindings(t, a.omitted.Notes, "ID 1 is copied only in its other subjects")
}

func TestAMirrorNotesAnOverwrittenIDOnlyWhileItIsMissing(t *testing.T) {
	a, _ := newOtherRegistry(t)
	a.add("s", 1, 1, recordSchema("copied"), "")
	a.sync()
	a.add("s", 1, 2, recordSchema("missed"), "")
	a.add("s", 1, 3, recordSchema("current"), "")
	a.sync()
	wantFindings(t, a.omitted.Notes, "ID 2 is not copied")
	a.add("t", 1, 2, recordSchema("missed"), "")
	a.sync()
	wantFindings(t, a.omitted.Notes)
}

func TestAMirrorOfKarapaceKeepsTheIDsOfKeysOrNotesThem(t *testing.T) {
	a, b := newOtherRegistry(t)
	write := func(subject string, number, id int, members string) {
		a.log.Apply(schemalog.Record{
			Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d}`, subject, number),
			Value: fmt.Appendf(nil, `{"id":%d,%s}`, id, members),
		})
	}
	write("json-key", 1, 1, `"schema":"{\"title\":\"K\",\"type\":\"string\"}","schemaType":"JSON"`)
	write("avro-key", 1, 2, `"schema":"{\"fields\":[],\"name\":\"K\",\"namespace\":\"a\",\"type\":\"record\"}"`)
	a.sync()
	wantFindings(t, a.omitted.Notes, `the subjects "json-key" have JSON schemas`)
	if !enabled(b.Config("json-key").Normalize) {
		t.Error("Karapace's subject is not normalized")
	}

	write("json-key", 2, 3, `"schemaType":"JSON","schema":"{\"type\":\"string\",\"title\":\"K\"}"`) // by Confluent
	write("avro-key", 2, 4, `"schema":"{\"fields\":[],\"name\":\"a.K\",\"type\":\"record\"}"`)
	wantFindings(t, a.sync().Notes)
	wantFindings(t, a.omitted.Notes, `several IDs for one schema in subject "avro-key"`)
	if enabled(b.Config("json-key").Normalize) || !enabled(b.Config("avro-key").Normalize) {
		t.Errorf("the settings are %+v for JSON, and %+v for Avro", b.Config("json-key"), b.Config("avro-key"))
	}
}

func TestAMirrorKeepsTwoSpellingsApartUnderGlobalNormalization(t *testing.T) {
	a, b := newOtherRegistry(t)
	put := func(key, value string) { a.log.Apply(schemalog.Record{Key: []byte(key), Value: []byte(value)}) }
	write := func(subject string, number, id int, text string) {
		put(fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":%d}`, subject, number), fmt.Sprintf(`{"id":%d,"schemaType":"JSON","schema":%q}`, id, text))
	}
	put(`{"keytype":"CONFIG"}`, `{"normalize":true}`)
	for _, subject := range []string{"one", "two"} {
		put(fmt.Sprintf(`{"keytype":"CONFIG","subject":%q}`, subject), `{"compatibilityLevel":"NONE"}`)
		write(subject, 1, 1, `{"type":"object","properties":{"z":{},"a":{}}}`)
	}
	write("two", 2, 2, `{"type":"object","properties":{"a":{},"z":{}}}`)
	wantFindings(t, a.sync().Notes)
	if !enabled(b.Config("one").Normalize) || enabled(b.Config("two").Normalize) {
		t.Errorf("the settings are %+v with one spelling, and %+v with two", b.Config("one"), b.Config("two"))
	}
}

func TestAMirrorRemovesTheSettingsThatKarapaceIgnores(t *testing.T) {
	a, b := newOtherRegistry(t)
	a.add("s", 1, 1, recordSchema("x"), "")
	a.put("CONFIG", Global, `{"normalize":true}`)
	a.put("CONFIG", "alias", `{"alias":"s"}`)
	a.put("MODE", "s", `{"mode":"READONLY"}`)
	for _, writer := range []string{"", "karapace-6.2.4", ""} {
		a.log.Apply(schemalog.Record{Key: []byte(`{"keytype":"CONFIG","subject":"t"}`), Value: []byte(`{"compatibilityLevel":"FULL"}`), Writer: writer})
		wantFindings(t, a.sync().Notes)
		applies := writer == ""
		if (b.Target("alias") == "s") != applies || (b.Mode("s") == ReadOnly) != applies || !enabled(b.Config(Global).Normalize) {
			t.Errorf("after a write of %q, the alias leads to %q, the mode is %s, and the global settings are %+v",
				writer, b.Target("alias"), b.Mode("s"), b.Config(Global))
		}
	}
}

func TestAMirrorNamesTheProtobufKeysThatKarapaceHasInTwoSpellings(t *testing.T) {
	a, _ := newOtherRegistry(t)
	for _, subject := range []string{"a-key", "a-value"} {
		for i, name := range []string{".p.E", "E"} {
			a.log.Apply(schemalog.Record{
				Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d}`, subject, i+1),
				Value: fmt.Appendf(nil, `{"id":%d,"schema":"syntax = 'proto3'; package p; message K { %s e = 1; } enum E { X = 0; }",`+
					`"schemaType":"PROTOBUF"}`, i+1, name),
			})
		}
	}
	a.sync()
	wantFindings(t, a.omitted.Notes, `Protobuf file in subject "a-key"`)
}

func TestAMirrorRestoresADeletedIDThatKarapaceAssignsAgain(t *testing.T) {
	const (
		properties = `"metadata":{"properties":{"owner":"shop"}},`
		rules      = `"ruleSet":{"domainRules":[{"name":"r","kind":"TRANSFORM","mode":"WRITEREAD","type":"ENCRYPT"}]},`
	)
	for name, c := range map[string]struct {
		kind, contract, confluent, karapace string
		conflicts                           bool
	}{
		"JSON":     {kind: "JSON", confluent: `{"type":"object","title":"K"}`, karapace: `{"title":"K","type":"object"}`},
		"numbers":  {kind: "JSON", confluent: `{"maximum":1.50,"minimum":1E-7}`, karapace: `{"maximum":1.5,"minimum":1e-07}`},
		"Avro":     {kind: "AVRO", confluent: `{"type":"int","z":1,"a":2}`, karapace: `{"a":2,"type":"int","z":1}`},
		"metadata": {kind: "PROTOBUF", contract: properties, confluent: "message K {}", karapace: "message K {\n}\n"},
		"rules":    {kind: "JSON", contract: rules, confluent: `{"type":"object"}`, karapace: `{"type":"object"}`, conflicts: true},
		"another":  {kind: "JSON", confluent: `{"type":"object","title":"K"}`, karapace: `{"title":"L","type":"object"}`, conflicts: true},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newOtherRegistry(t)
			a.put("SCHEMA", "s", fmt.Sprintf(`{"id":1,%s"schemaType":%q,"schema":%q}`, c.contract, c.kind, c.confluent))
			a.sync()
			guid := b.Schema(1).GUID
			for range 2 {
				a.put("SCHEMA", "s", "")
				a.sync()
				b.want("")
				a.restart() // compaction leaves only the next record
				a.put("SCHEMA", "s", fmt.Sprintf(`{"id":1,"schema":%q,"schemaType":%q}`, c.karapace, c.kind))
				if c.conflicts {
					wantFindings(t, a.sync().Conflicts, "its ID belongs to another schema that was deleted")
					return
				}
				wantFindings(t, a.sync().Conflicts)
				b.want("*s/1=1")
				if got := b.Schema(1).GUID; got != guid {
					t.Errorf("the GUID has changed from %s to %s", guid, got)
				}
			}
		})
	}
}

func TestAMirrorNamesTheReferenceThatConfluentHasReplaced(t *testing.T) {
	a, _ := newOtherRegistry(t)
	a.add("base", 1, 1, recordSchema("x"), "")
	a.addReferrer(2, 1)
	a.sync()
	a.put("DELETE_SUBJECT", "user", "{}")
	a.put("SCHEMA", "base", "")
	a.add("base", 1, 3, recordSchema("y"), "")
	wantFindings(t, a.sync().Conflicts, `it references version 1 of subject "base", which differs between the clusters`)
}

func TestAMirrorNamesTheKeysWhoseReferencesItSorts(t *testing.T) {
	const first, second = `{"name":"A","subject":"a","version":1}`, `{"name":"Z","subject":"z","version":1}`
	const text = `{"items":["A","Z"],"type":"array"}`
	a, _ := newOtherRegistry(t)
	a.add("a", 1, 1, `{"fields":[],"name":"A","type":"record"}`, "")
	a.add("z", 1, 2, `{"fields":[],"name":"Z","type":"record"}`, "")
	a.add("sorted-key", 1, 3, text, first+","+second)
	a.add("unsorted-key", 1, 4, text, second+","+first)
	a.add("unsorted-value", 1, 4, text, second+","+first)
	a.sync()
	wantFindings(t, a.omitted.Notes, `the subjects "unsorted-key" have`)
}

func TestAMirrorRestoresADeletedIDOnlyWithTheSchemasThatItReferenced(t *testing.T) {
	const confluent = `{"type":"record","name":"R","fields":[],"z":1.50,"aliases":["b","a"]}`
	for name, c := range map[string]struct {
		id        int
		text      string
		conflicts []string
	}{
		"the same text":   {1, confluent, nil},
		"Karapace's form": {1, `{"aliases":["b","a"],"fields":[],"name":"R","type":"record","z":1.5}`, nil},
		"another schema":  {4, recordSchema("y"), []string{"(ID 2) is not copied: its ID belongs to another schema that was deleted", "(ID 3) is not"}},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newOtherRegistry(t)
			addReferrers := func() {
				a.addReferrer(2, 1)
				a.add("outer", 1, 3, `{"type":"array","items":"R"}`, `{"name":"U","subject":"user","version":1}`)
			}
			a.add("base", 1, 1, confluent, "")
			addReferrers()
			a.sync()
			for _, subject := range []string{"outer", "user", "base"} {
				a.put("SCHEMA", subject, "")
			}
			a.sync()
			b.want("")
			a.add("base", 1, c.id, c.text, "")
			addReferrers()
			for range 2 {
				wantFindings(t, a.sync().Conflicts, c.conflicts...)
				if restored := b.Schema(2) != nil; restored != (c.conflicts == nil) {
					t.Errorf("ID 2 is restored: %t", restored)
				}
			}
		})
	}
}

func TestAMirrorRecognizesTheProtobufFilesThatKarapaceReduces(t *testing.T) {
	const start = `syntax = "proto2"; message M { map<string, string> m = 3; message N {} `
	const complete = start + `optional string s = 1 [default = ""]; } enum E { Z = 0; reserved 4; }`
	const reduced = start + `optional string s = 1; } enum E { Z = 0; }`
	write := func(a *otherRegistry, subject, text string) {
		a.put("SCHEMA", subject, fmt.Sprintf(`{"id":1,"schema":%q,"schemaType":"PROTOBUF"}`, text))
	}
	for name, c := range map[string]struct {
		before        func(a *otherRegistry)
		subject, want string
	}{
		"a further subject": {func(*otherRegistry) {}, "t", "*s/1=1 *t/1=1"},
		"a rewritten one":   {func(*otherRegistry) {}, "s", "*s/1=1"},
		"a compacted topic": {(*otherRegistry).restart, "s", "*s/1=1"},
		"a deleted ID":      {func(a *otherRegistry) { a.put("SCHEMA", "s", ""); a.sync() }, "s", "*s/1=1"},
	} {
		for _, text := range []string{reduced, strings.Replace(reduced, "s = 1", "s = 2", 1)} {
			t.Run(name, func(t *testing.T) {
				a, b := newOtherRegistry(t)
				a.put("SCHEMA", "s", fmt.Sprintf(`{"id":1,"schemaType":"PROTOBUF","schema":%q}`, complete))
				a.sync()
				c.before(a)
				write(a, c.subject, text)
				if conflicts := append(a.sync().Conflicts, a.omitted.Conflicts...); (len(conflicts) == 0) != (text == reduced) {
					t.Errorf("the conflicts of %s are %q", text, conflicts)
				}
				if text == reduced {
					b.want(c.want)
				}
			})
		}
	}
}
