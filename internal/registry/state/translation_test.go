package state

import (
	"fmt"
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

	a.translation = Translation{}
	a.log = a.translation.NewLog()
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
