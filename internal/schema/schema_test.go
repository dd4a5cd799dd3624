package schema

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/structpb"
)

const (
	proto2 = `syntax = "proto2"; `
	proto3 = `syntax = "proto3"; `
	modern = `"$schema":"https://json-schema.org/draft/2020-12/schema"`

	// extended declares the file option o, whose type has the extension e.
	extended = proto2 + `package p; import "google/protobuf/descriptor.proto"; message O { extensions 1; }
		extend O { optional string e = 1; } extend google.protobuf.FileOptions { optional O o = 5000; } `
)

// parse also checks what Text, Normalized and Format promise.
func parse(t testing.TB, kind Type, text string, dependencies ...Dependency) *Schema {
	t.Helper()
	s, err := Parse(kind, text, dependencies)
	if err != nil {
		t.Fatalf("%.2000s: %v", text, err)
	}
	checkStable(t, s, dependencies)
	return s
}

func checkStable(t testing.TB, s *Schema, dependencies []Dependency) {
	t.Helper()
	normalized := s.Normalized()
	if s.Type() != Protobuf && !MayBeEqual(s.Text(), normalized) || s.Type() == Avro && !MayBeEqual(s.Text(), s.AvroIdentity(false)) {
		t.Fatalf("a search would skip %s", s.Text())
	}
	for text, want := range map[string]string{s.Format("serialized"): s.Text(), s.Text(): s.Text(), normalized: normalized} {
		again, err := Parse(s.Type(), text, dependencies)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if text != want && s.Irregular() { // the serialized form lacks unresolved imports and options
			continue
		}
		if again.Text() != want || again.Normalized() != normalized {
			t.Fatalf("%s\nbecomes %s\nand %s\nwant %s\nand %s", text, again.Text(), again.Normalized(), want, normalized)
		}
	}
}

func conflicts(t testing.TB, reader, writer *Schema) []string {
	t.Helper()
	messages, err := reader.Check(t.Context(), Backward, []Version{{1, writer}})
	if err != nil {
		t.Fatal(err)
	}
	return messages
}

func record(fields string) string { return `{"type":"record","name":"R","fields":[` + fields + `]}` }

// The relations between two texts.
const (
	identical  = "identical"
	equivalent = "identical after normalization"
	different  = "different"
)

var identityCases = []struct {
	kind       Type
	a, b, want string
}{
	{Avro, `{"type":"string"}`, `"string"`, identical},
	{Avro, "\uFEFF { \"fields\" : [ ],\r\n \"name\":\"R\", /* c */ \"type\":\"record\" } // d", record(""), identical},
	{Avro, `{"type":"fixed","name":"a.F","size":1}`, `{"type":"fixed","name":"F","namespace":"a","size":1}`, identical},
	{Avro, record(`{"name":"a","type":"int","default":1}`), record(`{"name":"a","type":"int","default":2}`), different},
	{Avro, record(`{"name":"a","type":"int","doc":"x"}`), record(`{"name":"a","type":"int"}`), different},
	{Avro, `{"type":"string","owner":"x"}`, `"string"`, different},
	{Avro, `{"type":"long","default":9007199254740993}`, `{"type":"long","default":9007199254740992}`, different},
	{Avro, `{"type":"int","a":1,"b":{"x":1,"y":2}}`, `{"type":"int","b":{"y":2,"x":1},"a":1}`, equivalent},
	{Avro, record(`{"name":"größe","type":"int","default":"invalid"}`), record(`{"name":"gr\u00f6\u00dfe","type":"int","default":"invalid"}`), identical},
	{Avro, `["E",{"type":"array","items":{"type":"enum","name":"E","symbols":[]}}]`, `[{"type":"enum","name":"E","symbols":[]},{"type":"array","items":"E"}]`, identical},

	{Protobuf, proto3 + "package p;\r\n// c\nmessage M{M  a=1;/* d */}", proto3 + `package p; message M { .p.M a = 1 [json_name = "a"]; }`, identical},
	{Protobuf, proto3 + `message M { int32 a = 1; int32 b = 2; }`, proto3 + `message M { int32 b = 2; int32 a = 1; }`, equivalent},
	{Protobuf, proto3 + `enum E { Z = 0; A = -1; B = 2; reserved 9, 7; }`, proto3 + `enum E { Z = 0; B = 2; A = -1; reserved 7, 9; }`, equivalent},
	{Protobuf, proto3 + `message A {} message B {}`, proto3 + `message B {} message A {}`, different},
	{Protobuf, proto3 + `option go_package = "a"; message M {}`, proto3 + `message M {}`, different},
	{
		Protobuf, proto3 + `message M { map<string, int32> tags = 1; }`,
		proto3 + `message M { repeated TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; } }`, identical,
	},
	{
		Protobuf, proto3 + `message M { int32 a = 1 [(confluent.field_meta) = { params: [{key: "b", value: "1"}, {key: "a", value: "2"}], tags: "PII" }]; }`,
		proto3 + `import "confluent/meta.proto";
			message M { int32 a = 1 [(confluent.field_meta) = { tags: "PII", params: [{key: "a", value: "2"}, {key: "b", value: "1"}] }]; }`, identical,
	},
	{Protobuf, proto3 + `message M { int32 a = 1 [(confluent.field_meta).tags = "PII"]; }`, proto3 + `import "confluent/meta.proto"; message M { int32 a = 1; }`, different},
	{
		Protobuf, proto2 + `message M { message A {} optional group G = 3 { required bytes x = 1 [default = "\0\xff"]; } oneof o { int32 b = 4; int32 a = 1; }
			extensions 10 to 20; reserved "z", "y"; } extend M { optional double e = 10 [default = inf]; } service S { rpc Get(M) returns (stream M); }`,
		proto2 + `message M { message A {} oneof o { int32 a = 1; int32 b = 4; } optional group G = 3 { required bytes x = 1 [default = "\0\xff"]; }
			extensions 10 to 20; reserved "y", "z"; } extend M { optional double e = 10 [default = inf]; } service S { rpc Get(M) returns (stream M); }`, equivalent,
	},
	{Protobuf, extended + `option (o).(e) = "\"[.";`, extended + `option (o) = { [p.e]: "\"[." };`, identical},
	{Protobuf, extended + `option (o).(e) = "\"[.";`, extended + `option (o).(e) = "\"[";`, different},
	{Protobuf, `edition = "2023"; message M { int32 a = 1 [features.field_presence = IMPLICIT]; }`, `edition = "2023"; message M { int32 a = 1; }`, different},

	{JSON, " {\r\n\t\"type\" : \"string\" } ", `{"type":"string"}`, identical},
	{JSON, `{"type":"string","title":"a"}`, `{"title":"a","type":"string"}`, equivalent},
	{JSON, `{"title":"a b"}`, `{"title":"ab"}`, different},
}

func TestIdentity(t *testing.T) {
	for _, c := range identityCases {
		a, b, got := parse(t, c.kind, c.a), parse(t, c.kind, c.b), different
		if a.Text() == b.Text() {
			got = identical
		} else if a.Normalized() == b.Normalized() {
			got = equivalent
		}
		if got != c.want {
			t.Errorf("%s\n%s\nare %s, want %s", a.Text(), b.Text(), got, c.want)
		}
	}
}

func TestGeneratedAvroSchemasAreStableAndReadThemselves(t *testing.T) {
	for seed := range uint64(300) {
		text, _ := avroPair(seed)
		messages := conflicts(t, parse(t, Avro, text), parse(t, Avro, text))
		if len(messages) > 0 && !strings.Contains(text, `"aliases"`) { // an alias can match a second field
			t.Fatalf("%s: %q", text, messages)
		}
	}
}

func TestADescriptorAndItsTextAreIdentical(t *testing.T) {
	file := protodesc.ToFileDescriptorProto(structpb.File_google_protobuf_struct_proto) // as protoc has compiled it
	file.Options = nil
	for _, field := range file.GetMessageType()[1].GetField() {
		field.JsonName = nil // as in generated Python code
	}
	data, err := proto.Marshal(file)
	if err != nil {
		t.Fatal(err)
	}
	got := parse(t, Protobuf, base64.StdEncoding.EncodeToString(data))
	want := parse(t, Protobuf, proto3+`package google.protobuf;
		message Struct { map<string, Value> fields = 1; }
		message Value { oneof kind {
			NullValue null_value = 1; double number_value = 2; string string_value = 3; bool bool_value = 4; Struct struct_value = 5; ListValue list_value = 6; } }
		enum NullValue { NULL_VALUE = 0; }
		message ListValue { repeated Value values = 1; }`)
	if got.Text() != want.Text() || got.Format("") != got.Text() || !strings.HasPrefix(got.Text(), "syntax") {
		t.Errorf("got %s\nwant %s", got.Text(), want.Text())
	}
	data, err = base64.StdEncoding.DecodeString(want.Format("serialized"))
	served := new(descriptorpb.FileDescriptorProto)
	if err := errors.Join(err, proto.Unmarshal(data, served)); err != nil {
		t.Fatal(err)
	}
	if linked, err := protodesc.NewFile(served, nil); err != nil || linked.Messages().Get(1).FullName() != protoreflect.FullName("google.protobuf.Value") {
		t.Errorf("the serialized schema is %v: %v", served, err)
	}
}

func TestReferences(t *testing.T) {
	const city = `{"type":"record","name":"City","namespace":"geo","fields":[]}`
	registered := map[string]struct {
		text       string
		references []Reference
	}{
		"city":  {city, nil},
		"trip":  {`{"type":"record","name":"Trip","fields":[{"name":"to","type":"geo.City"}]}`, []Reference{{"geo.City", "city", 1}}},
		"hotel": {`{"type":"record","name":"Hotel","fields":[{"name":"in","type":` + city + `}]}`, nil},
		"loop":  {`"int"`, []Reference{{"again", "loop", 1}}},
	}
	errMissing := errors.New("missing")
	lookup := func(subject string, _ int) (string, []Reference, error) {
		if v, ok := registered[subject]; ok {
			return v.text, v.references, nil
		}
		return "", nil, errMissing
	}
	dependencies, err := Resolve([]Reference{{"Trip", "trip", 1}, {"geo.City", "city", 1}, {"Hotel", "hotel", 1}}, lookup)
	if err != nil || len(dependencies) != 3 {
		t.Fatal(dependencies, err)
	}
	s := parse(t, Avro, `["Trip", "Hotel"]`, dependencies...)
	if s.Text() != `["Trip","Hotel"]` || strings.Count(parse(t, Avro, s.Format("resolved")).Text(), `"record"`) != 3 {
		t.Errorf("got %s and %s", s.Text(), s.Format("resolved"))
	}
	for subject, want := range map[string]error{"loop": ErrInvalid, "other": errMissing} {
		if _, err := Resolve([]Reference{{"name", subject, 1}}, lookup); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", subject, err, want)
		}
	}
	endless := func(_ string, version int) (string, []Reference, error) {
		return "", []Reference{{fmt.Sprint(version), "s", version + 1}}, nil
	}
	if _, err := Resolve([]Reference{{"first", "s", 1}}, endless); !errors.Is(err, ErrLimit) {
		t.Errorf("an endless chain: %v", err)
	}
}

func TestAChangeInAReferenceConflicts(t *testing.T) {
	for _, c := range []struct {
		kind                  Type
		text, name, old, next string
	}{
		{Avro, `["R"]`, "R", record(""), record(`{"name":"a","type":"int"}`)},
		{Protobuf, proto3 + `import "a/b.proto"; message M { B b = 1; }`, "a/b.proto", proto3 + `message B { int32 a = 1; }`, proto3 + `message B { string a = 1; }`},
		{JSON, `{"items":{"$ref":"b.json#/definitions/x"}}`, "b.json", `{"definitions":{"x":{"type":"string"}}}`, `{"definitions":{"x":{"type":"null"}}}`},
		{JSON, `{"$id":"https://example.com/a/main","$ref":"./b"}`, "b", `{"type":"string"}`, `{"type":"null"}`},
		{JSON, `{` + modern + `,"$ref":"urn:shop:b"}`, "urn:shop:b", `{"type":"string"}`, `{"type":"null"}`},
	} {
		old, next := parse(t, c.kind, c.text, Dependency{Name: c.name, Text: c.old}), parse(t, c.kind, c.text, Dependency{Name: c.name, Text: c.next})
		if _, err := Parse(c.kind, c.text, nil); !errors.Is(err, ErrInvalid) || conflicts(t, next, old) == nil || conflicts(t, old, old) != nil {
			t.Errorf("%s: without the reference: %v; conflicts: %q", c.text, err, conflicts(t, next, old))
		}
	}
}

// mutual defines the JSON schemas a and b, which contain each other. Only a has a value of the type.
func mutual(kind string) string {
	return `"$defs":{"a":{"properties":{"b":{"$ref":"#/$defs/b"},"n":{"type":"` + kind + `"}}},"b":{"properties":{"a":{"$ref":"#/$defs/a"}}}}`
}

// compatibilityCases have the type of a conflict, or "".
var compatibilityCases = []struct {
	kind                 Type
	reader, writer, want string
}{
	{Avro, record(`{"name":"a","type":["null","int"]}`), record(""), "READER_FIELD_MISSING_DEFAULT_VALUE"},
	{Avro, record(`{"name":"a","type":["null","int"],"default":null}`), record(""), ""},
	{Avro, `{"type":"bytes","logicalType":"decimal","precision":4,"scale":1}`, `{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`, ""},
	{Avro, record(`{"name":"b","type":"int","aliases":["a"]}`), record(`{"name":"a","type":"int"}`), ""},
	{Avro, record(`{"name":"a","type":"int"}`), record(`{"name":"b","type":"int","aliases":["a"]}`), "READER_FIELD_MISSING_DEFAULT_VALUE"},
	{Avro, record(`{"name":"b","type":"int","aliases":["a"]}`), record(`{"name":"a","type":"int"},{"name":"b","type":"int"}`), "AMBIGUOUS_FIELD_ALIAS"},
	{Avro, `{"type":"fixed","name":"x.F","size":1}`, `{"type":"fixed","name":"y.F","size":1}`, ""},
	{Avro, `{"type":"fixed","name":"x.G","size":1,"aliases":["y.F"]}`, `{"type":"fixed","name":"y.F","size":1}`, ""},
	{Avro, `{"type":"fixed","name":"x.G","size":1,"aliases":["F"]}`, `{"type":"fixed","name":"y.F","size":1}`, "NAME_MISMATCH"},
	{Avro, `{"type":"fixed","name":"F","size":2}`, `{"type":"fixed","name":"F","size":1}`, "FIXED_SIZE_MISMATCH"},
	{Avro, `"double"`, `["int","float"]`, ""},
	{Avro, `"int"`, `["null","int"]`, "TYPE_MISMATCH"},
	{Avro, `["null","long"]`, `["int","string"]`, "MISSING_UNION_BRANCH"},
	{Avro, `[{"type":"fixed","name":"x.F","size":1},{"type":"fixed","name":"y.F","size":2}]`, `{"type":"fixed","name":"x.F","size":2}`, ""},
	{Avro, `{"type":"enum","name":"E","symbols":["A"]}`, `{"type":"enum","name":"E","symbols":["A","B"]}`, "MISSING_ENUM_SYMBOLS"},
	{Avro, `{"type":"enum","name":"E","symbols":["A"],"default":"A"}`, `{"type":"enum","name":"E","symbols":["A","B"]}`, ""},
	{Avro, record(`{"name":"n","type":["null","R"]},{"name":"a","type":"long"}`), record(`{"name":"n","type":["null","R"]},{"name":"a","type":"int"}`), ""},

	{Protobuf, proto3 + `message N {} message M { int64 b = 1; M c = 3; }`, proto3 + `message M { bool a = 1; string d = 2; M c = 3; }`, ""},
	{Protobuf, proto3 + `message M { sint32 a = 1; }`, proto3 + `message M { int32 a = 1; }`, "FIELD_SCALAR_KIND_CHANGED"},
	{Protobuf, proto3 + `message M { map<string, M> a = 1; }`, proto3 + `message M { map<string, bytes> a = 1; }`, "FIELD_KIND_CHANGED"},
	{Protobuf, proto3 + `message M { map<string, int64> a = 1; }`, proto3 + spelledOutMap, ""},
	{Protobuf, proto3 + spelledOutMap, proto3 + `message M { map<string, int64> a = 1; }`, ""},
	{Protobuf, proto3 + `message M { map<string, string> a = 1; }`, proto3 + spelledOutMap, "FIELD_SCALAR_KIND_CHANGED"},
	{Protobuf, proto3 + `message M { map<string, int64> b = 1; message AEntry {} }`, proto3 + spelledOutMap, "FIELD_KIND_CHANGED"},
	{Protobuf, proto3 + `message M {}`, proto3 + `message M { message N {} }`, "MESSAGE_REMOVED"},
	{Protobuf, proto3 + `message M {}`, proto3 + `message M { map<string, int32> a = 1; }`, ""},
	{Protobuf, proto3 + `package a; message M {}`, proto3 + `message M {}`, "PACKAGE_CHANGED"},
	{Protobuf, proto3 + `message M { oneof o { int32 a = 1; int32 b = 2; } }`, proto3 + `message M { int32 a = 1; optional int32 b = 2; }`, "MULTIPLE_FIELDS_MOVED_TO_ONEOF"},
	{Protobuf, proto3 + `message M { oneof o { int32 a = 1; } }`, proto3 + `message M { oneof o { int32 a = 1; int32 b = 2; } }`, "ONEOF_FIELD_REMOVED"},
	{Protobuf, proto2 + `message M { required int32 a = 1; }`, proto2 + `message M {}`, "REQUIRED_FIELD_ADDED"},

	{JSON, `{"properties":{"a":{"type":"string"}}}`, `{"properties":{}}`, "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"},
	{JSON, `{"properties":{}}`, `{"properties":{"a":{"type":"string"}}}`, ""},
	{JSON, `{"properties":{"a":{"type":"string"}},"additionalProperties":false}`, `{"additionalProperties":false}`, ""},
	{JSON, `{"properties":{"a":{}},"required":["a"]}`, `{"additionalProperties":false}`, "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"},
	{JSON, `{"additionalProperties":false}`, `{"properties":{"a":{}},"additionalProperties":false}`, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
	{JSON, `{"properties":{"ab":{"type":"number"}}}`, `{"patternProperties":{"^(?=a)":{"type":"integer"}}}`, ""},
	{JSON, `{"type":["null","number"]}`, `{"type":"integer"}`, ""},
	{JSON, `{"type":"number","connect.type":"bytes"}`, `{"type":"string","connect.type":"bytes"}`, ""},
	{JSON, `{"type":["integer","string"],"minimum":2,"connect.type":"bytes"}`, `{"type":["integer","string"],"connect.type":"bytes"}`, "COMBINED_TYPE_SUBSCHEMAS_CHANGED"},
	{JSON, `{"oneOf":[{"type":"number"},{"type":"integer"}]}`, `{"oneOf":[{"type":"integer"},{"type":"number"}]}`, ""},
	{JSON, `{"type":"string","enum":["a"]}`, `{"type":"string","enum":["a","b"]}`, "COMBINED_TYPE_SUBSCHEMAS_CHANGED"},
	{JSON, `{` + modern + `,"anyOf":[{"type":"string","enum":["a","b"]},{"type":"null"}]}`, `{"type":"string","enum":["a"]}`, ""},
	{JSON, `{` + modern + `,"anyOf":[{"type":"string","enum":["b"]},{"type":"null"}]}`, `{"type":"string","enum":["a"]}`, "COMBINED_TYPE_SUBSCHEMAS_CHANGED"},
	{JSON, `{` + modern + `,"oneOf":[{"type":"string","const":"a"},{"type":"null"}]}`, `{"oneOf":[{"const":"a"},{"type":"null"}]}`, ""},
	{JSON, `{` + modern + `,"oneOf":[{"type":"string","const":1},{"type":"null"}]}`, `{"oneOf":[{"const":1},{"type":"null"}]}`, "COMBINED_TYPE_SUBSCHEMAS_CHANGED"},
	{JSON, `{` + modern + `,"anyOf":[{"type":["string","null"],"enum":["a"]},{"type":"null"}]}`, `{"enum":["a"]}`, ""},
	{JSON, `{` + modern + `,"type":"string","oneOf":[{},{"const":"a"}]}`, `{"const":"a"}`, "TYPE_CHANGED"},
	{JSON, `{` + modern + `,"oneOf":[{"type":"string","enum":["a",null]},{"type":"null"}]}`, `{"enum":["a",null]}`, ""},
	{JSON, `{` + modern + `,"anyOf":[{"type":"string","enum":["a",1],"minLength":1},{"type":"null"}]}`, `{"type":"string","enum":["a",1]}`, ""},
	{JSON, `{` + modern + `,"oneOf":[{"type":"string","enum":["a",1]},{"type":"null"}]}`, `{"enum":["a",1]}`, "TYPE_CHANGED"},
	{JSON, `{` + modern + `,"oneOf":[{"type":"string","enum":["a"]},{"type":"string"}]}`, `{"const":"a"}`, "COMBINED_TYPE_SUBSCHEMAS_CHANGED"},
	{JSON, `{` + modern + `,"oneOf":[{"type":"string","enum":["a"]},{"enum":["a"]}]}`, `{"oneOf":[{"const":"a"}]}`, "COMBINED_TYPE_SUBSCHEMAS_CHANGED"},
	{JSON, `{` + modern + `,"oneOf":[{"type":"string","enum":["a"]},{"type":"null"}]}`, `{"const":"a"}`, ""},
	{JSON, `{"multipleOf":0.1}`, `{"multipleOf":0.3}`, ""},
	{JSON, `{"properties":{"n":{"$ref":"#"},"a":{"type":"number"}}}`, `{"properties":{"n":{"$ref":"#"},"a":{"type":"integer"}}}`, ""},
	{JSON, `{"properties":{"n":{"$ref":"#"},"a":{"type":"integer"}}}`, `{"properties":{"n":{"$ref":"#"},"a":{"type":"number"}}}`, "TYPE_NARROWED"},
	{JSON, `{` + modern + `,"prefixItems":[{"type":"string"}],"items":false}`, `{"items":[{"type":"string"}],"additionalItems":false}`, ""},
	{JSON, `{"items":{"type":"string"}}`, `{"items":{"type":"string"},"additionalItems":false}`, ""},
	{JSON, `{"items":[{"type":"string"}],"additionalItems":false}`, `{"items":{"type":"string"},"additionalItems":false}`, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL"},
	{JSON, `{` + modern + `,"prefixItems":[{"type":"string"}],"items":false}`, `{` + modern + `,"items":false}`, ""},
	{ // b seems compatible while a is tried as an alternative for x, and a then fails
		JSON, `{"properties":{"x":{"anyOf":[{"$ref":"#/$defs/a"},{}]},"y":{"$ref":"#/$defs/b"}},` + mutual("integer") + `}`,
		`{"properties":{"x":{"$ref":"#/$defs/a"},"y":{"$ref":"#/$defs/b"}},` + mutual("number") + `}`, "TYPE_NARROWED",
	},
}

const spelledOutMap = `message M { repeated AEntry a = 1; message AEntry { string key = 1; int64 value = 2; } }`

func TestCompatibility(t *testing.T) {
	for _, c := range compatibilityCases {
		messages := conflicts(t, parse(t, c.kind, c.reader), parse(t, c.kind, c.writer))
		if (messages == nil) != (c.want == "") || messages != nil && !strings.HasPrefix(messages[0], "{errorType:'"+c.want+"'") {
			t.Errorf("reader %s\nwriter %s\ngot %q, want %s", c.reader, c.writer, messages, c.want)
		}
	}
}

func TestConflictsNameTheFieldWithinAUnion(t *testing.T) {
	optional := func(price string) string {
		return record(`{"name":"item","type":["null",{"type":"record","name":"Item","fields":[{"name":"price","type":` + price + `}]}]}`)
	}
	item := func(price string) string { return `{"type":"object","properties":{"price":{"type":"` + price + `"}}}` }
	choice := func(price string) string { return `{"oneOf":[{"type":"null"},` + item(price) + `]}` }
	nullable := func(price string) string { return strings.Replace(item(price), `"object"`, `["null","object"]`, 1) }
	for _, c := range []struct {
		kind           Type
		reader, writer string
		want           []string
	}{
		{Avro, optional(`"int"`), optional(`"string"`), []string{"in field R.item (path '/fields/0/type/1')", "in field Item.price"}},
		{Avro, optional(`["null","int"]`), optional(`"string"`), []string{"in field R.item", "in field Item.price"}},
		{JSON, choice("integer"), choice("string"), []string{"COMBINED_TYPE_SUBSCHEMAS_CHANGED", "'/oneOf/1/properties/price'"}},
		{JSON, choice("integer"), item("string"), []string{"TYPE_CHANGED", "'/oneOf/1/properties/price'"}},
		{JSON, nullable("integer"), nullable("string"), []string{"COMBINED_TYPE_SUBSCHEMAS_CHANGED", "'/properties/price'"}},
	} {
		messages := conflicts(t, parse(t, c.kind, c.reader), parse(t, c.kind, c.writer))
		for _, want := range c.want {
			if len(messages) == 0 || !strings.Contains(messages[0], want) {
				t.Errorf("reader %s\nwriter %s\ngot %q, want %s", c.reader, c.writer, messages, want)
			}
		}
	}
}

// TestIrregularSchemas has schemas that Confluent Schema Registry 8.1 accepts, each with a valid and an invalid payload.
func TestIrregularSchemas(t *testing.T) {
	const integer = `"type":"integer",`
	for _, c := range []struct {
		kind                 Type
		text, valid, invalid string
	}{
		{Avro, record(`{"name":"unit-price","type":"int"},{"name":"","type":"null"}`), "\x02", ""},
		{Avro, `{"type":"enum","name":"db-1.2fa","aliases":["a b",""],"symbols":["n/a",""]}`, "\x02", "\x04"},
		{JSON, `{` + integer + `"definitions":{"a":{"type":"text"},"b":{"$ref":"#/none"},"c":1,"d":{"pattern":"("}}}`, "1", `"a"`},
		{JSON, `{` + integer + `"definitions":{"a":{"$ref":"#/definitions/a"}}}`, "1", `"a"`},
		{JSON, `{` + integer + `"definitions":[]}`, "1", `"a"`},
		{JSON, `{"$ref":"#/$defs/a/items","$defs":{"a":{"required":true,"items":{"type":"integer"}}}}`, "1", `"a"`},
		{JSON, `{` + modern + `,` + integer + `"then":1}`, "1", `"a"`},
		{JSON, `{"minLength":1,"maxLength":-1}`, `"a"`, `""`},
		{JSON, `{"multipleOf":-2}`, "4", "3"},
		{JSON, `{"pattern":"^[\\p{IsLatin}\\p{Digit}]\\P{script=Latin}$"}`, `"äλ"`, `"λä"`},
		{JSON, `{"type":"string","pattern":"^[^\\p{InGreek}]$"}`, `"a"`, "1"},
		{JSON, `{"type":"array","items":{"$ref":"http://json-schema.org/draft-07/schema#"}}`, `[{}]`, "1"},
	} {
		s := parse(t, c.kind, c.text)
		errValid, errInvalid := s.Validate(Frame{}, []byte(c.valid)), s.Validate(Frame{}, []byte(c.invalid))
		if !s.Irregular() || errValid != nil || errInvalid == nil || conflicts(t, s, parse(t, c.kind, c.text)) != nil {
			t.Errorf("%s: irregular is %t; the valid payload: %v; the invalid payload: %v", c.text, s.Irregular(), errValid, errInvalid)
		}
	}
	for _, c := range compatibilityCases {
		if parse(t, c.kind, c.reader).Irregular() {
			t.Errorf("%s is irregular", c.reader)
		}
	}
	library := Dependency{Name: "lib.json", Text: `{"definitions":{"good":{},"bad":{"type":"text"}}}`}
	_, err := Parse(JSON, `{"$ref":"lib.json#/definitions/bad"}`, []Dependency{library})
	if !parse(t, JSON, `{"$ref":"lib.json#/definitions/good"}`, library).Irregular() || !strings.Contains(fmt.Sprint(err), "reference lib.json") {
		t.Errorf("an invalid definition of a dependency: %v", err)
	}
}

func TestLevels(t *testing.T) {
	levels := []Level{None, Backward, BackwardTransitive, Forward, ForwardTransitive, Full, FullTransitive}
	for history, want := range map[string]string{ // the last is the new schema; the digits are the versions that conflict
		"long":             "-------",
		"int long":         "---1111",
		"long int":         "-11--11",
		"int long long":    "----1-1",
		"double long long": "--1---1",
		"null null long":   "-222222",
	} {
		var versions []Version
		for i, name := range strings.Fields(history) {
			versions = append(versions, Version{i + 1, parse(t, Avro, `"`+name+`"`)})
		}
		got, last := "", len(versions)-1
		for _, level := range levels {
			messages, err := versions[last].Schema.Check(t.Context(), level, versions[:last])
			if parsed, ok := ParseLevel(strings.ToLower(string(level))); err != nil || !ok || parsed != level {
				t.Fatal(level, err)
			}
			_, version, _ := strings.Cut(strings.Join(messages, ""), "{oldSchemaVersion: ")
			got += (version + "-")[:1]
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", history, got, want)
		}
	}
	s := parse(t, Avro, `"int"`)
	if conflicts(t, s, parse(t, JSON, "{}")) == nil {
		t.Error("Avro can read JSON")
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Check(ended, Full, []Version{{1, s}}); !errors.Is(err, context.Canceled) {
		t.Errorf("after the context has ended: %v", err)
	}
}
