package schemalog

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

func version(subject string, number, id int, text string, more ...string) string {
	return fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":%d,"magic":1} {"id":%d,"schema":%s%s}`,
		subject, number, id, strconv.Quote(text), strings.Join(more, ""))
}

func tombstone(subject string, number int) string {
	return fmt.Sprintf(`{"subject":%q,"version":%d,"magic":1,"keytype":"SCHEMA"}`, subject, number)
}

func replay(records ...string) *Log {
	l := New()
	for i, line := range records {
		key, value, _ := strings.Cut(line, " ")
		r := Record{Offset: int64(i), Key: []byte(key)}
		if value != "" {
			r.Value = []byte(value)
		}
		l.Apply(r)
	}
	return l
}

func TestReplay(t *testing.T) {
	const (
		deleted     = `,"deleted":true`
		deleteUpTo1 = `{"keytype":"DELETE_SUBJECT","subject":"a","magic":0} {"subject":"a","version":1}`
		reference   = `,"references":[{"name":"R","subject":"r","version":`
		protobuf    = `,"schemaType":"PROTOBUF"`
		original    = `{"type":"array","items":"int"}`
		sorted      = `{"items":"int","type":"array"}`
	)
	for name, c := range map[string]struct {
		records  []string
		want     string
		maxID    int32
		warnings int
	}{
		"a subject's deletion spares later versions": {
			[]string{version("a", 1, 1, "x"), version("a", 2, 2, "y"), deleteUpTo1}, "a/1=1:x(deleted) a/2=2:y", 2, 0,
		},
		"a permanent deletion keeps the highest ID": {
			[]string{version("a", 1, 1, "x"), version("a", 2, 2, "y"), tombstone("a", 2), tombstone("b", 9)}, "a/1=1:x", 2, 0,
		},
		"the value null is a tombstone": {
			[]string{
				version("a", 1, 1, "x"), tombstone("a", 1) + " null", version("b", 1, 1, "y"),
				`{"keytype":"DELETE_SUBJECT","subject":"b","magic":0} null`,
			}, "b/1=1:y", 1, 0,
		},
		"Karapace assigns the ID of an invalid schema again": {
			[]string{version("a", 1, 1, "message", protobuf), version("b", 1, 1, "y")}, "b/1=1:y", 1, 1,
		},
		"Karapace still serves a permanently deleted ID": {
			[]string{version("a", 1, 1, sorted), tombstone("a", 1)}, "", 1, 1,
		},
		"Karapace still serves a permanently deleted map": {
			[]string{version("a", 1, 1, `{"type":"map","values":`+sorted+`}`), tombstone("a", 1)}, "", 1, 1,
		},
		"Confluent no longer serves a permanently deleted map": {
			[]string{version("a", 1, 1, `{"type":"map","values":`+original+`}`), tombstone("a", 1)}, "", 1, 0,
		},
		"Karapace gives a permanently deleted schema its ID again": {
			[]string{version("a", 1, 1, "x", protobuf), tombstone("a", 1), version("b", 1, 1, "x", protobuf)}, "b/1=1:x", 1, 0,
		},
		"clearing removes only deleted versions": {
			[]string{
				version("a", 1, 1, "x", deleted), version("a", 2, 2, "y"), version("b", 1, 3, "z", deleted),
				`{"keytype":"CLEAR_SUBJECT","subject":"a","magic":0} {"subject":"a"}`,
			}, "a/2=2:y b/1=3:z(deleted)", 3, 0,
		},
		"an overwritten version loses its ID, with a warning": {
			[]string{version("a", 1, 1, "x"), version("a", 1, 2, "y")}, "a/1=2:y", 2, 1,
		},
		"clearing without a subject applies to all": {
			[]string{version("a", 1, 1, "x", deleted), `{"keytype":"CLEAR_SUBJECT","magic":0} {}`}, "", 1, 0,
		},
		"an ID in use keeps its meaning": {
			[]string{version("a", 1, 1, "x"), version("b", 1, 1, "y"), version("a", 1, 1, "z")}, "a/1=1:x", 1, 2,
		},
		"a duplicate that was rolled back is no problem": {
			[]string{version("a", 1, 1, "x"), version("b", 1, 1, "y"), tombstone("b", 1)}, "a/1=1:x", 1, 0,
		},
		"a duplicate remains after the first meaning is deleted": {
			[]string{version("a", 1, 1, "x"), version("b", 1, 1, "y"), version("c", 1, 1, "z"), tombstone("a", 1)}, "b/1=1:y", 1, 1,
		},
		"another reference is another meaning": {
			[]string{version("a", 1, 1, "x", reference+"1}]"), version("b", 1, 1, "x", reference+"2}]")}, "a/1=1:x", 1, 1,
		},
		"another spelling of a number is not": {
			[]string{version("a", 1, 1, "[9.90,1E-7]"), version("a", 1, 1, "[9.9,1e-7]", deleted)}, "a/1=1:[9.90,1E-7](deleted)", 1, 0,
		},
		"nor is another layout of a file": {
			[]string{version("a", 1, 1, "message A{}", protobuf), version("a", 1, 1, "message A { }", protobuf, deleted)},
			"a/1=1:message A{}(deleted)", 1, 0,
		},
		"an unused ID can get another": {
			[]string{version("a", 1, 1, "x"), tombstone("a", 1), version("b", 1, 1, "y")}, "b/1=1:y", 1, 0,
		},
		"Karapace continues Confluent's topic": {
			[]string{version("a", 1, 1, original), version("a", 1, 1, sorted, deleted), version("b", 1, 2, sorted)},
			"a/1=1:" + original + "(deleted) b/1=2:" + sorted + "(sorted)", 2, 0,
		},
		"named contexts have separate IDs": {
			[]string{version(":.other:a", 1, 7, "x"), version(":.:a", 1, 1, "y")}, "a/1=1:y", 1, 0,
		},
		"bad records are skipped": {
			[]string{"junk junk", `{"keytype":"NOOP"}`, `{"keytype":"LATER"} {}`, tombstone("a", 1) + " {", version("a", 1, 0, "x"), version("b", 1, 1, "y")},
			"b/1=1:y", 1, 3,
		},
	} {
		l := replay(c.records...)
		var got []string
		for _, v := range l.Versions() {
			line := fmt.Sprintf("%s/%d=%d:%s", v.Subject, v.Number, v.ID, v.Text)
			if v.Deleted {
				line += "(deleted)"
			}
			if v.Sorted {
				line += "(sorted)"
			}
			got = append(got, line)
		}
		if strings.Join(got, " ") != c.want || l.MaxID != c.maxID || len(l.Warnings()) != c.warnings {
			t.Errorf("%s: got %q, highest ID %d, warnings %q", name, got, l.MaxID, l.Warnings())
		}
	}
}

func TestJunkNeedsNoMemory(t *testing.T) {
	l := replay(strings.Fields(strings.Repeat("junk ", 1000))...)
	if warnings := l.Warnings(); l.Bytes() != 0 || len(warnings) != maxWarnings+1 || !strings.HasPrefix(warnings[maxWarnings], "980 more") {
		t.Errorf("%d bytes, warnings %q", l.Bytes(), warnings)
	}
}

func TestKarapaceDropsSettingsWithTheLastVersion(t *testing.T) {
	const key = `{"keytype":"CONFIG","subject":"a","magic":0} `
	for value, remains := range map[string]bool{`{"compatibilityLevel":"NONE"}`: false, `{"subject":"a","compatibilityLevel":"NONE"}`: true} {
		records := []string{version("a", 1, 1, "x"), version("a", 2, 2, "y"), key + value, tombstone("a", 1), tombstone("a", 2)}
		before, after := replay(records[:4]...).Configs["a"], replay(records...).Configs["a"]
		if before == nil || (after != nil) != remains {
			t.Errorf("%s: got %v, and then %v", value, before, after)
		}
	}
}

func TestKarapaceAlsoDropsTheSettingsThatConfluentHasWritten(t *testing.T) {
	const (
		config    = `{"keytype":"CONFIG","subject":"a","magic":0} {"subject":"a","compatibilityLevel":"NONE"}`
		karapace  = `{"items":"int","type":"array"}`
		confluent = `{"type":"array","items":"int"}`
	)
	for name, c := range map[string]struct {
		later   []string
		remains bool
	}{
		"Karapace continues":  {[]string{version("a", 1, 2, karapace)}, false},
		"Confluent continues": {[]string{version("a", 1, 2, confluent), version("a", 2, 3, karapace)}, true},
		"new settings":        {[]string{config, version("a", 1, 2, karapace)}, true},
	} {
		l := replay(append([]string{version("a", 1, 1, "x"), config, tombstone("a", 1)}, c.later...)...)
		if got := l.Configs["a"]; (got != nil) != c.remains {
			t.Errorf("%s: the settings are %v", name, got)
		}
	}
}

func TestKarapaceDropsTheModeWithTheLastVersion(t *testing.T) {
	const mode = `{"subject":"a","magic":0,"keytype":"MODE"} {"subject":"a","mode":"IMPORT"}`
	for text, want := range map[string]string{`{"items":"int","type":"array"}`: "", `{"type":"array","items":"int"}`: "IMPORT"} {
		records := []string{mode, version("a", 1, 1, text), version("a", 2, 1, text), tombstone("a", 1), tombstone("a", 2)}
		if before, after := replay(records[:4]...).Modes["a"], replay(records...).Modes["a"]; before != "IMPORT" || after != want {
			t.Errorf("%s: got %q, and then %q", text, before, after)
		}
	}
}

func TestKarapacesTombstoneDropsTheSettingsOfAnySchema(t *testing.T) {
	for writer, remains := range map[string]bool{"karapace-6.2.4": false, "": true} {
		l := replay(`{"subject":"a","keytype":"MODE"} {"subject":"a","mode":"IMPORT"}`, version("a", 1, 1, `"int"`),
			`{"subject":"a","keytype":"CONFIG"} {"subject":"a","compatibilityLevel":"NONE"}`)
		l.Apply(Record{Key: []byte(tombstone("a", 1)), Value: []byte{}, Writer: writer})
		if (l.Modes["a"] != "") != remains || (l.Configs["a"] != nil) != remains || (len(l.Warnings()) == 0) != remains {
			t.Errorf("writer %q: modes %v, settings %v, warnings %q", writer, l.Modes, l.Configs, l.Warnings())
		}
	}
}

func TestTheHighestIDMayBeInANamedContext(t *testing.T) {
	if got := replay(version(":.other:a", 1, 7, "x"), tombstone(":.other:a", 1), version("a", 1, 1, "y")).HighestID(); got != 7 {
		t.Errorf("got %d", got)
	}
}

func TestTheDefaultContextInheritsSettingsWhileItHasNone(t *testing.T) {
	const (
		shared = `{"keytype":"CONFIG","subject":":.__GLOBAL:","magic":0}`
		global = `{"keytype":"CONFIG","magic":0}`
		full   = ` {"compatibilityLevel":"FULL"}`
		none   = ` {"compatibilityLevel":"NONE"}`
	)
	for _, c := range []struct {
		records []string
		want    any
	}{
		{[]string{shared + full}, "FULL"},
		{[]string{shared + none, shared + full}, "FULL"},
		{[]string{global + none, shared + full}, "NONE"},
		{[]string{shared + full, global + none, global}, "FULL"},
		{[]string{shared + full, shared}, nil},
		{[]string{global + none, shared + full, shared}, "NONE"},
	} {
		l := replay(c.records...)
		if got := l.Configs[Global]["compatibilityLevel"]; got != c.want || len(l.Configs) > 1 || len(l.Foreign) > 0 {
			t.Errorf("%q: settings %v, contexts %v; want the level %v", c.records, l.Configs, l.Foreign, c.want)
		}
	}
}

func TestAVersionWithID0IsListedUntilItIsReplaced(t *testing.T) {
	l := replay(version("a", 1, 0, "x"), version("b", 1, 0, "y"), version("c", 1, 0, "z"), tombstone("b", 1), version("c", 1, 1, "z"))
	if got := l.WithoutID(); len(got) != 1 || got[0].Subject != "a" {
		t.Errorf("got %v", got)
	}
}

func TestRedpandaIgnoresAWriteThatHasLostItsRace(t *testing.T) {
	write := func(seq, number, id int, text string) string {
		return strings.Replace(version("a", number, id, text), `"magic":1`, fmt.Sprintf(`"magic":1,"seq":%d,"node":0`, seq), 1)
	}
	const (
		gap      = `{"keytype":"NOOP"}` // takes an offset, like a compacted record or a transaction marker
		deletion = `{"keytype":"DELETE_SUBJECT","subject":"a","magic":0,"seq":1,"node":0} {"subject":"a"}`
		purge    = `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1,"seq":0,"node":0}`
	)
	for name, c := range map[string]struct {
		records   []string
		want      string
		misplaced int
	}{
		"a race":                {[]string{write(0, 1, 1, "x"), write(0, 1, 1, "y"), write(2, 2, 2, "y")}, "1=x 2=y", 0},
		"a race at the end":     {[]string{write(0, 1, 1, "x"), write(0, 1, 1, "y")}, "1=x", 0},
		"a slow writer":         {[]string{write(0, 1, 1, "x"), write(1, 2, 2, "y"), write(0, 1, 1, "z")}, "1=x 2=y", 0},
		"a compacted winner":    {[]string{gap, write(0, 1, 1, "x"), write(2, 1, 1, "y")}, "1=y", 0},
		"lower offsets":         {[]string{write(1, 1, 1, "x"), write(1, 1, 1, "y"), write(7, 2, 2, "y")}, "1=x 2=y", 0},
		"higher offsets":        {[]string{write(0, 1, 1, "x"), gap, write(1, 2, 2, "y"), write(2, 3, 3, "z")}, "1=x", 2},
		"higher, then lower":    {[]string{gap, write(0, 1, 1, "x"), write(2, 2, 2, "y"), write(9, 3, 3, "z")}, "2=y 3=z", 1},
		"a subject's deletion":  {[]string{write(0, 1, 1, "x"), deletion, write(2, 2, 2, "y")}, "1=x(deleted) 2=y", 0},
		"a tombstone's old seq": {[]string{write(0, 1, 1, "x"), write(1, 2, 2, "y"), purge}, "2=y", 0},
	} {
		l := replay(c.records...)
		var got []string
		for _, v := range l.Versions() {
			line := fmt.Sprintf("%d=%s", v.ID, v.Text)
			if v.Deleted {
				line += "(deleted)"
			}
			got = append(got, line)
		}
		if strings.Join(got, " ") != c.want || l.Misplaced() != c.misplaced || len(l.Warnings()) != min(c.misplaced, 1) {
			t.Errorf("%s: got %q, %d misplaced writes, warnings %q", name, got, l.Misplaced(), l.Warnings())
		}
	}
	if got := replay(gap, write(0, 1, 7, "x")).MaxID; got != 7 {
		t.Errorf("the highest ID is %d, but records may have the skipped ID 7", got)
	}
}

func TestReplacedSettingsNeedNoMemory(t *testing.T) {
	for kind, value := range map[string]string{"CONFIG": `{"compatibilityLevel":"FULL"}`, "MODE": `{"mode":"READONLY"}`} {
		key := `{"keytype":"` + kind + `","subject":"a"}`
		set := key + " " + value
		once, twice, removed := replay(set).Bytes(), replay(set, set).Bytes(), replay(set, key).Bytes()
		if once == 0 || twice != once || removed != 0 {
			t.Errorf("%s: %d bytes after one record, %d after two, and %d after a tombstone", kind, once, twice, removed)
		}
	}
}

func TestRegisteringADeletedSchemaAgainAddsNoBytes(t *testing.T) {
	key := []byte(`{"keytype":"SCHEMA","subject":"s","version":1}`)
	for name, value := range map[string]string{"Karapace": `{"id":1,"schema":"{}","schemaType":"JSON"}`, "ID 0": `{"id":0,"schema":"{}"}`} {
		log := New()
		cycle := func() int64 {
			log.Apply(Record{Key: key, Value: []byte(value)})
			log.Apply(Record{Key: key})
			return log.Bytes()
		}
		if first, second := cycle(), cycle(); first != second {
			t.Errorf("%s: the size has grown from %d to %d", name, first, second)
		}
	}
}

func TestAssociationsThatSelectAnotherSubjectCauseAWarning(t *testing.T) {
	key := func(subject string) string {
		return fmt.Sprintf(`{"keytype":"ASSOC","resourceName":"t","resourceNamespace":"c","resourceType":"topic",`+
			`"associationType":"key","subject":%q}`, subject)
	}
	const value, alias = ` {"lifecycle":"WEAK"}`, `{"keytype":"CONFIG","subject":"t-key"} {"subject":"t-key","alias":"a"}`
	for name, c := range map[string]struct {
		records []string
		warning string
	}{
		"another subject": {[]string{key("a") + value}, `"t-key" instead of "a"`},
		"named context":   {[]string{key(":.c:t-key") + value}, `"t-key" instead of ":.c:t-key"`},
		"default subject": {[]string{key(":.:t-key") + value}, ""},
		"alias":           {[]string{key("a") + value, alias}, ""},
		"deleted":         {[]string{key("a") + value, key("a") + value, key("a")}, ""},
	} {
		l := replay(c.records...)
		if warnings := strings.Join(l.Warnings(), "\n"); !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%s: warnings %q", name, warnings)
		}
		if name == "deleted" && l.Bytes() != 0 {
			t.Errorf("a deleted association keeps %d bytes", l.Bytes())
		}
	}
}
