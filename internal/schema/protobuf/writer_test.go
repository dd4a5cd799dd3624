package protobuf

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// The spellings of one file. The first message nested in Order is a map's entry.
const (
	events   = `message Paid { int64 paid = 1; } message Refunded { int64 refunded = 1; }`
	asSource = proto3 + `message Order { map<string, string> labels = 1; ` + events + ` }`
	asJava   = proto3 + `message Order { repeated .Order.LabelsEntry labels = 1; message LabelsEntry ` + entryBody + events + ` }`
	asGo     = "syntax = \"proto3\";\n\nmessage Order {\n  map<string, string> labels = 1;\n\n" +
		"  message Paid {\n    int64 paid = 1;\n  }\n\n  message Refunded {\n    int64 refunded = 1;\n  }\n}\n"

	// What Java's client sends for a file, wherever that has its map.
	asPlugin = "syntax = \"proto3\";\n\nmessage Order {\n  map<string, string> labels = 1;\n\n" +
		"  message Paid {\n    int64 paid = 1;\n  }\n  message Refunded {\n    int64 refunded = 1;\n  }\n}\n"

	mapLast = proto3 + `message Order { ` + events + ` map<string, string> labels = 1; }`
	twoMaps = proto3 + `message Order { map<string, string> labels = 1; map<int32, int32> counts = 2; ` + events + ` }`

	typesOfFields = proto3 + `message Order { map<string, string> labels = 1; Paid p = 2; Refunded r = 3; ` + events + ` }`

	withGroup    = proto2 + `message Order { optional group Extra = 1 {} message Paid {} }`
	groupInOneof = proto2 + `message Order { oneof o { int32 a = 2; group Extra = 1 {} } message Paid {} }`
)

// indexesOfPaid returns the index at which each kind of reader finds Order.Paid in a stored text.
func indexesOfPaid(t *testing.T, text string) string {
	t.Helper()
	s := mustParse(t, text)
	if s.Text() != text || strings.Contains(text, "map_entry") {
		t.Errorf("the stored text is not canonical:\n%s", text)
	}
	before, _, _ := strings.Cut(text, "message Paid")
	declared, serialized := len(regexp.MustCompile(`\bmessage `).FindAllString(before, -1))-1, -1
	for i, m := range served(t, s).GetMessageType()[0].GetNestedType() {
		if m.GetName() == "Paid" {
			serialized = i
		}
	}
	paid := s.File().Messages().Get(0).Messages().ByName("Paid")
	produced, _, _ := SplitIndexes(s.file.AppendIndexes(nil, paid))
	if name, err := s.MessageName(produced); name != "Order.Paid" {
		t.Errorf("%v selects %s, %v in\n%s", produced, name, err, text)
	}
	return fmt.Sprintf("Java %d, Go %d, descriptor %d, produce %v", declared, paid.Index(), serialized, produced)
}

const (
	allCount       = "Java 1, Go 1, descriptor 1, produce [0 1]"
	allAfterGuards = "Java 3, Go 3, descriptor 3, produce [0 3]"
	allSkip        = "Java 0, Go 0, descriptor 0, produce [0 0]"
	asInConfluent  = "Java 0, Go 1, descriptor 0, produce [0 0]"
	onlyJavaSkips  = "Java 0, Go 1, descriptor 1, produce [0 1]"
)

func textToStore(t *testing.T, sent string, normalizes bool, latest *Schema) string {
	t.Helper()
	text, err := NewWriter(mustParse(t, sent), sent, normalizes).Text(latest, normalizes)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func importedText(t *testing.T, sent string) string {
	t.Helper()
	text, err := mustParse(t, sent).ImportedText(sent)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestReadersResolveTheIndexesOfWriters(t *testing.T) {
	asPython, ambiguous := mustParse(t, asSource).Serialized(), mustParse(t, asSource)
	const extended = proto3 + `message Order { map<string, string> labels = 1; message MapEntryPlaceholder0 {} ` + events + ` }`
	for name, c := range map[string]struct{ stored, want string }{
		"a file":                                 {textToStore(t, asSource, false, nil), allCount},
		"Java":                                   {textToStore(t, asJava, false, nil), allCount},
		"Python":                                 {textToStore(t, asPython, false, nil), allCount},
		"Go":                                     {textToStore(t, asGo, false, nil), allAfterGuards},
		"Java normalizes":                        {textToStore(t, asJava, true, nil), allSkip},
		"Python normalizes":                      {textToStore(t, asPython, true, nil), allCount},
		"Go normalizes":                          {textToStore(t, asGo, true, nil), allAfterGuards},
		"a normalized file":                      {textToStore(t, asSource, true, nil), allSkip},
		"a normalized file with types of fields": {textToStore(t, typesOfFields, true, nil), onlyJavaSkips},
		"the map is last":                        {textToStore(t, mapLast, false, nil), allSkip},
		"a stored text with a new map":           {textToStore(t, extended, false, nil), "Java 2, Go 2, descriptor 2, produce [0 2]"},
		"a plugin":                               {textToStore(t, asPlugin, false, nil), allAfterGuards},
		"a plugin normalizes":                    {textToStore(t, asPlugin, true, nil), allSkip},
		"a plugin after an import":               {textToStore(t, asPlugin, false, mustParse(t, importedText(t, asPlugin))), asInConfluent},
		"a file with the layout of a plugin":     {textToStore(t, MarkAsFile(asPlugin), false, nil), allCount},
		"Go after an ambiguous version":          {textToStore(t, asGo, false, ambiguous), onlyJavaSkips},
		"Go after an import":                     {textToStore(t, asGo, false, mustParse(t, importedText(t, asGo))), asInConfluent},
		"Go after a version with the map last":   {textToStore(t, asGo, false, mustParse(t, mapLast)), allAfterGuards},
		"Go after a version with the map first":  {textToStore(t, asGo, false, mustParse(t, textToStore(t, asJava, false, nil))), allAfterGuards},
		"Go with a semicolon in an option":       {textToStore(t, asGo+"\noption go_package = \"a/b;b\";\n", false, nil), allAfterGuards},
		"Go with a repeated option":              {textToStore(t, asGo+"\noption (a) = 1;\noption (a) = 2;\n", false, nil), allAfterGuards},
		"a file with the layout of Go":           {textToStore(t, MarkAsFile(asGo), false, nil), allCount},
		"Go adds a map to an ambiguous version":  {textToStore(t, asGo, false, mustParse(t, twoMaps)), allAfterGuards},
		"a group":                                {textToStore(t, withGroup, false, nil), allCount},
		"a group from Python":                    {textToStore(t, mustParse(t, withGroup).Serialized(), false, nil), allCount},
		"a group in a oneof":                     {textToStore(t, groupInOneof, false, nil), allCount},
		"Java after an ambiguous version":        {textToStore(t, asJava, false, ambiguous), allCount},
		"imported with an entry":                 {importedText(t, asJava), allCount},
		"imported with a map":                    {importedText(t, asSource), asInConfluent},
		"imported twice":                         {importedText(t, importedText(t, asSource)), asInConfluent},
		"imported from Chronik":                  {importedText(t, ambiguous.Text()), onlyJavaSkips},
	} {
		if got := indexesOfPaid(t, c.stored); got != c.want {
			t.Errorf("%s: got %s, want %s in\n%s", name, got, c.want, c.stored)
		}
	}
}

func TestPlaceholdersAreNoMessages(t *testing.T) {
	stored, plain := mustParse(t, textToStore(t, asJava, false, nil)), mustParse(t, mapLast)
	if err := stored.Validate(Indexes{0, 0}, nil); err == nil {
		t.Error("a record of the placeholder is valid")
	}
	comparison := input.NewComparison(t.Context(), "new", "old")
	plain.Compare(stored, comparison)
	if conflicts, err := comparison.Result(); len(conflicts) > 0 || err != nil {
		t.Errorf("removing a placeholder: %q, %v", conflicts, err)
	}
}

func TestFit(t *testing.T) {
	const (
		oneofFirst = proto3 + `message M { oneof o { int32 a = 1; } int32 b = 2; }`
		oneofLast  = proto3 + `message M { int32 b = 2; oneof o { int32 a = 1; } }`
		declares   = proto3 + importsDescriptor + `extend google.protobuf.MessageOptions { M m = 5000; } `
		annotated  = declares + `message M { option (m) = { a: "long enough to be printed on more lines than one" }; string a = 1; }`
		bare       = declares + `message M { string a = 1; }`
	)
	counted, skipped := textToStore(t, asJava, false, nil), textToStore(t, asJava, true, nil)
	for name, c := range map[string]struct {
		sent       string
		normalizes bool
		stored     string
		want       Fit
	}{
		"Java finds the file":                      {asJava, false, counted, Resolves},
		"Java would skip the placeholder":          {asJava, true, counted, Unfit},
		"Java would count a skipped entry":         {asJava, false, skipped, Unfit},
		"Go would count a skipped entry":           {asGo, false, skipped, Unfit},
		"Go finds its own text":                    {asGo, false, textToStore(t, asGo, false, nil), Guarded},
		"Java would select a guard":                {asJava, false, textToStore(t, asGo, false, nil), Unfit},
		"Go has moved the map":                     {asGo, false, mapLast, Resolves},
		"the author has moved the map":             {asSource, false, mapLast, Unfit},
		"Java finds an ambiguous text":             {asJava, false, asSource, Doubtful},
		"Java normalizes and finds an import":      {asJava, true, importedText(t, asSource), AsSent},
		"Go finds an import":                       {asGo, false, importedText(t, asGo), AsSent},
		"Confluent has moved the oneof":            {oneofFirst, false, oneofLast, Resolves},
		"Confluent has dropped an option":          {mustParse(t, annotated).Serialized(), false, bare, Resolves},
		"Confluent keeps the options of a text":    {annotated, false, bare, Unfit},
		"another field":                            {oneofFirst, false, strings.Replace(oneofLast, "b = 2", "b = 3", 1), Unfit},
		"the same fields in an order of their own": {proto3 + `message M { int32 a = 1; int32 b = 2; }`, false, proto3 + `message M { int32 b = 2; int32 a = 1; }`, Unfit},
	} {
		w, stored := NewWriter(mustParse(t, c.sent), c.sent, c.normalizes), mustParse(t, c.stored)
		if got := w.Fit(stored); got != c.want || got != Unfit && !w.MayFit(stored.Text()) {
			t.Errorf("%s: got %d and MayFit %v, want %d", name, got, w.MayFit(stored.Text()), c.want)
		}
	}
}

// Go's serializer sends asGo for each place of the map, and so may give Paid the index 0 or 1, and Refunded 1 or 2.
func TestTheIndexesOfGoSelectNoOtherMessage(t *testing.T) {
	stored := mustParse(t, textToStore(t, asGo, false, nil))
	for index := range byte(3) {
		if name, err := stored.MessageName(Indexes{0, 2 * index}); !strings.Contains(fmt.Sprint(err), "Go's serializer") {
			t.Errorf("index %d selects %s, %v", index, name, err)
		}
	}
	if name, err := stored.MessageName(nil); name != "Order" {
		t.Errorf("the first message is %s, %v", name, err)
	}
}

func TestAGroupTakesNoIndexOfAnotherMessage(t *testing.T) {
	const groups = proto2 + `message Order { optional group First = 1 {} message Paid {} optional group Last = 2 {} }`
	stored := mustParse(t, textToStore(t, groups, false, nil))
	for index, want := range []string{"", "Order.Paid", ""} {
		if name, _ := stored.MessageName(Indexes{0, 2 * byte(index)}); name != want {
			t.Errorf("index %d selects %q, want %q", index, name, want)
		}
	}
}

func TestAMapShiftsNoGroupToTheIndexOfAnother(t *testing.T) {
	const groups = proto2 + `message Order { map<int32, int32> m = 1; message Paid {} optional group First = 2 {} optional group Last = 3 {} }`
	stored := mustParse(t, textToStore(t, groups, false, nil))
	if name, err := stored.MessageName(Indexes{0, 2 * 3}); err == nil && name != "Order.Last" {
		t.Errorf("the index of Order.Last selects %s", name)
	}
}

func TestReadings(t *testing.T) {
	const (
		maps   = `map<string, string> labels = 1; map<int32, int32> counts = 2; `
		nested = `message A { map<int32, int32> m = 1; message X {} message Y {} } message B {} message C {}`
	)
	for _, c := range []struct {
		members string
		indexes Indexes
		want    string
	}{
		{maps + nested, nil, "[Order]"},
		{maps + nested, Indexes{0, 4}, "[A B C]"},
		{maps + nested, Indexes{0, 2, 2}, "[X Y]"},
		{maps + `message A {}`, Indexes{0, 2}, "[A]"},
		{`message First {} ` + maps + nested, Indexes{0, 6}, "[A C]"}, // no printer has moved these maps
		{nested + maps, Indexes{0, 4}, "[C]"},
	} {
		var got []string
		for _, m := range mustParse(t, proto3+`message Order { `+c.members+` }`).file.Readings(c.indexes) {
			got = append(got, string(m.Name()))
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%v selects %v, want %s in %s", c.indexes, got, c.want, c.members)
		}
	}
}

func TestJavaReadsTheStoredLiterals(t *testing.T) {
	s := mustParse(t, proto2+`message M { optional string a = 1 [default = "1\u00a0km \\u00a0 1e+2"]; optional double b = 2 [default = 1e21]; }`)
	for _, want := range []string{"\"1\u00a0km \\\\u00a0 1e+2\"", "= 1e21]"} {
		if !strings.Contains(s.Text(), want) {
			t.Errorf("the text lacks %q:\n%s", want, s.Text())
		}
	}
}

func TestSerializersFindWhatConfluentHasPrinted(t *testing.T) {
	const (
		groupFirst = "syntax = \"proto2\";\n\nmessage M {\n  optional group G = 1 {\n  }\n\n  optional int32 b = 2;\n}\n"
		groupLast  = proto2 + `message M { optional int32 b = 2; optional group G = 1 {} }`
		meta       = proto3 + `import "confluent/meta.proto"; `
	)
	withDefault := func(value string) string {
		return proto2 + `message M { optional bytes b = 1 [default = ` + value + `]; }`
	}
	descriptor := func(text string) string { return mustParse(t, text).Serialized() }
	for name, c := range map[string]struct {
		sent, stored string
		want         Fit
	}{
		"a bytes default without quotes": {descriptor(withDefault(`"world"`)), withDefault("world"), Resolves},
		"a bytes default of digits":      {withDefault(`"123"`), withDefault("123"), Resolves},
		"another bytes default":          {withDefault(`"hello"`), withDefault("world"), Unfit},
		"Go's group before a field":      {groupFirst, groupLast, Resolves},
		"an author's group":              {"// file\n" + groupFirst, groupLast, Unfit},
		"an empty option of Confluent": {
			descriptor(meta + `message M { int32 a = 1 [(confluent.field_meta) = {}]; }`), meta + `message M { int32 a = 1; }`, Resolves,
		},
		"another option of Confluent": {
			descriptor(meta + `message M { int32 a = 1 [(confluent.field_meta).doc = "d"]; }`), meta + `message M { int32 a = 1; }`, Unfit,
		},
	} {
		w, stored := NewWriter(mustParse(t, c.sent), c.sent, false), mustParse(t, c.stored)
		if got := w.Fit(stored); got != c.want || got != Unfit && !w.MayFit(stored.Text()) {
			t.Errorf("%s: got %d and MayFit %v, want %d", name, got, w.MayFit(stored.Text()), c.want)
		}
	}
	if got, want := descriptor(withDefault("world")), descriptor(withDefault(`"world"`)); got != want {
		t.Errorf("got the descriptor %s for a default without quotes, want %s", got, want)
	}
}
