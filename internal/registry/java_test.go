package registry

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

const (
	editionFile     = "edition = \"2023\";\nmessage M {\n  int32 a = 1;\n  .M m = 2 [features = { message_encoding: DELIMITED }];\n}\n"
	editionAsProto2 = "syntax = \"proto2\";\nmessage M {\n  optional int32 a = 1;\n" +
		"  optional .M m = 2 [features = { message_encoding: DELIMITED }];\n}\n"
)

func TestOnlyJavaGetsAnEditionAsProto2(t *testing.T) {
	r := newRig(t)
	for agent, want := range map[string]string{
		"Java/17.0.15": editionAsProto2, "Apache-HttpClient/5.5 (Java/21)": editionAsProto2, "Go-http-client/1.1": editionFile,
	} {
		for _, request := range []string{
			register("a", editionFile, typeProtobuf), lookUpProtobuf("a", editionAsProto2),
			"GET /schemas/ids/1?subject=a", "GET /subjects/a/versions/latest", "GET /schemas",
		} {
			if got := r.send(request, "User-Agent", agent).Body.String(); !strings.Contains(got, quote(want)) {
				t.Errorf("%s from %s returns %s", request, agent, got)
			}
		}
	}
	if got := r.send("GET /schemas/ids/1/schema?java=false", "User-Agent", "Java/17").Body.String(); got != editionFile {
		t.Errorf("java=false returns %s", got)
	}
	r.want(lookUpProtobuf("a", `message M { optional int32 a = 1; optional M m = 2; }`), 40403)
}

// Java's serializer registers an import, and looks up the text of the response to learn the version that it references.
func TestJavaFindsTheCopiedVersionThatItHasRegistered(t *testing.T) {
	const multiple, name = `option java_multiple_files = true; `, `option java_package = "a"; `
	texts := []string{`syntax = "proto3"; ` + multiple + name + `message M {}`, `syntax = "proto3"; ` + name + multiple + `message M {}`}
	r, steps := newRig(t), copyProtobuf("m.proto", texts...)
	for i := 0; i < len(steps); i += 2 {
		r.want(steps[i].(string), steps[i+1])
	}
	for i, text := range texts {
		var registered entity
		response := r.send(register("m.proto", text, typeProtobuf), "User-Agent", "Java/17")
		if err := json.Unmarshal(response.Body.Bytes(), &registered); err != nil {
			t.Fatal(err)
		}
		r.want(lookUpProtobuf("m.proto", registered.Text), fmt.Sprintf(`{"version":%d}`, i+1))
	}
}

func TestJavaGetsNoOptionWithAnExpandedAny(t *testing.T) {
	const (
		header = "syntax = \"proto3\";\nimport \"google/protobuf/descriptor.proto\";\nimport \"google/protobuf/any.proto\";\nmessage M {\n"
		option = "  option (.o) = { [type.googleapis.com/M]: { a: 1 } };\n"
		rest   = "  int32 a = 1;\n}\nextend .google.protobuf.MessageOptions {\n  .google.protobuf.Any o = 5000;\n}\n"
	)
	script(t,
		register("a", header+option+rest, typeProtobuf), body(header+option+rest),
		"GET /schemas/ids/1?java=true", body(header+rest),
		lookUpProtobuf("a", header+rest), `{"id":1}`,
	)
}

func TestAnEmptyParameterKeepsItsKeyAndValue(t *testing.T) {
	for _, meta := range []string{
		`{ params: [ { key: "a", value: "" } ] }`,
		`{ params: [ { key: "", value: "b" } ] }`,
		`{ params: [ { key: "", value: "" } ] }`,
		`{ params: [ { key: "a", value: "" }, { key: "b", value: "] { }" }, { key: "c", value: "" } ], rules: [ { } ] }`,
		`{ params: [ { key: "` + strings.Repeat("long,", 30) + `", value: "" } ] }`,
		`{ doc: "params: [ { } ]" }`,
	} {
		r := newRig(t)
		r.want(register("a", `syntax = "proto3"; message M { int32 a = 1 [(confluent.field_meta) = `+meta+`]; }`, typeProtobuf), `{"id":1}`)
		text := r.send("GET /schemas/ids/1/schema").Body.String()
		if !strings.Contains(strings.Join(strings.Fields(text), " "), meta) {
			t.Errorf("%s is served as\n%s", meta, text)
		}
		r.want(register("b", text, typeProtobuf), `{"id":1}`)
	}
}

func TestADescriptorFindsWhatConfluentHasKept(t *testing.T) {
	descriptor := func(encoded string) string { return base64.StdEncoding.EncodeToString([]byte(encoded)) }
	var (
		// message M { optional M m = 1 [lazy = true]; }
		lazy = descriptor("\x22\x16\x0a\x01M\x12\x11\x0a\x01m\x18\x01\x20\x01\x28\x0b\x32\x02.M\x42\x02\x28\x01")
		// message M { optional group G = 1 {} }
		group = descriptor("\x22\x19\x0a\x01M\x12\x0f\x0a\x01g\x18\x01\x20\x01\x28\x0a\x32\x04.M.G\x1a\x03\x0a\x01G")
		// edition = "2024"; export message M { int32 a = 1; }
		edition2024 = descriptor("\x22\x10\x0a\x01M\x12\x09\x0a\x01a\x18\x01\x20\x01\x28\x05\x58\x02\x62\x08editions\x70\xe9\x07")
	)
	for name, c := range map[string]struct{ sent, kept string }{
		"lazy":         {lazy, `message M { optional M m = 1; }`},
		"group":        {group, `message M { optional G g = 1; message G {} }`},
		"edition 2024": {edition2024, `message M { optional int32 a = 1; }`},
	} {
		t.Run(name, func(t *testing.T) {
			script(t,
				register("a", c.kept, typeProtobuf), `{"id":1}`,
				lookUpProtobuf("a", c.sent), `{"id":1}`,
				register("b", strings.Replace(c.kept, "= 1", "= 2", 1), typeProtobuf), `{"id":2}`,
				lookUpProtobuf("b", c.sent), 40403,
				register("c", c.sent, typeProtobuf), `{"id":3}`,
			)
		})
	}
	script(t,
		register("a", lazy, typeProtobuf), `{"id":1}`,
		lookUpProtobuf("a", `message M { optional M m = 1; }`), `{"id":1}`, // as Java's serializer sends it
		register("a", `message M { optional M m = 1; }`, typeProtobuf), `{"id":2}`,
		register("b", `message M { optional M m = 1; }`, typeProtobuf), `{"id":2}`,
		register("b", lazy, typeProtobuf), `{"id":2}`,
	)
}

func fromJava(request string) string { return strings.Replace(request, " {", "?java=true {", 1) }

func TestJavaGetsThePackingOfAnEdition(t *testing.T) {
	const served = "syntax = \"proto2\";\nmessage M {\n  repeated int32 a = 1 [packed = true];\n  repeated string b = 2;\n" +
		"  repeated int32 c = 3 [features = { repeated_field_encoding: EXPANDED }];\n}\n"
	script(t,
		register("a", `edition = "2023"; message M { repeated int32 a = 1; repeated string b = 2;
			repeated int32 c = 3 [features.repeated_field_encoding = EXPANDED]; }`, typeProtobuf), `{"id":1}`,
		"GET /schemas/ids/1?java=true", body(served),
		fromJava(register("a", served, typeProtobuf)), `{"id":1}`,
	)
}

func TestJavaRegistersNoVersionThatHidesAKnownEncoding(t *testing.T) {
	for file, sent := range map[string]string{
		`edition = "2023"; message M { repeated int32 a = 1; }`:                         `message M { repeated int32 a = 1; }`,
		`syntax = "proto2"; message M { optional group G = 1 {} message N {} } // file`: `message M { optional G g = 1; message G {} message N {} }`,
	} {
		script(t,
			`PUT /config {"compatibility":"NONE"}`, `{}`,
			register("a", file, typeProtobuf), `{"id":1}`,
			fromJava(lookUpProtobuf("a", sent)), `{"id":1}`,
			fromJava(register("a", sent, typeProtobuf)), `{"id":1}`,
			fromJava(lookUpProtobuf("a", `message M { optional G g = 1; message N {} message G {} }`)), 40403,
			register("a", sent, typeProtobuf), `{"id":2}`,
			fromJava(register("a", sent, typeProtobuf)), `{"id":2}`,
		)
	}
}

func TestOnlyJavaFindsAVersionWithoutItsCustomOptions(t *testing.T) {
	const plain = `syntax = "proto3"; import "google/protobuf/descriptor.proto"; message M { int32 a = 1; }
		extend google.protobuf.FieldOptions { int32 o = 5000; }`
	script(t,
		register("a", strings.Replace(plain, "= 1", "= 1 [(o) = 7]", 1), typeProtobuf), `{"id":1}`,
		fromJava(lookUpProtobuf("a", plain)), `{"id":1}`,
		lookUpProtobuf("a", plain), 40403,
		fromJava(register("a", plain, typeProtobuf)), `{"id":2}`,
	)
}

func TestJavaAddsNoVersionWithTheIDOfALiveKey(t *testing.T) {
	const plain = `syntax = "proto3"; import "google/protobuf/descriptor.proto"; message M { int32 a = 1; }
		extend google.protobuf.FieldOptions { int32 o = 5000; }`
	script(t,
		register("a-key", strings.Replace(plain, "= 1", "= 1 [(o) = 7]", 1), typeProtobuf), `{"id":1}`,
		fromJava(register("a-key", plain, typeProtobuf)), `{"id":1,"version":1}`,
		"GET /subjects/a-key/versions", `[1]`,
	)
}

func TestALookupNeedsNoReferenceToJavasFeatures(t *testing.T) {
	const file = `import "google/protobuf/java_features.proto"; message M { optional int32 a = 1; }`
	script(t,
		register("f", `package pb; message JavaFeatures {}`, typeProtobuf), `{"id":1}`,
		register("a", file, typeProtobuf, `"references":[{"name":"google/protobuf/java_features.proto","subject":"f","version":1}]`), `{"id":2}`,
		lookUpProtobuf("a", file), `{"id":2}`,
	)
}

func TestANormalizingClientFindsWhatConfluentHasNormalized(t *testing.T) {
	withType := func(rest string) string {
		return `{"type":"record","name":"n.R","fields":[{"name":"a","type":` + rest + `}]}`
	}
	const nested = `{"type":"record","name":"N","fields":[{"name":"m","type":{"type":"map","values":{"type":"array","items":"double"}}}]}`
	for sent, kept := range map[string]string{
		`{"type":"error","name":"E","fields":[]}`:             `{"type":"record","name":"E","fields":[]}`,
		`"double","default":0`:                                `"double","default":0.0`,
		`["float","null"],"default":3.14159265359`:            `["float","null"],"default":3.1415927`,
		`["null","string"],"default":""`:                      `["null","string"]`,
		nested + `,"default":{"m":{"k":[1]}}`:                 nested + `,"default":{"m":{"k":[1.0]}}`,
		`{"type":"fixed","name":"F","size":1,"doc":""}`:       `{"type":"fixed","name":"F","size":1}`,
		`{"type":"fixed","name":"F","namespace":"","size":1}`: `{"type":"fixed","name":"F","size":1}`,
	} {
		script(t,
			`PUT /mode {"mode":"IMPORT"}`, `{}`,
			register("a", withType(kept), `"id":1,"copied":true`), `{"id":1}`,
			`PUT /mode {"mode":"READWRITE"}`, `{}`,
			"POST /subjects/a?normalize=true "+body(withType(sent)), `{"id":1}`,
			"POST /subjects/a/versions?normalize=true "+body(withType(sent)), `{"id":1}`,
			"POST /subjects/a "+body(withType(sent)), 40403,
			"POST /subjects/a?normalize=true "+body(withType(`"double","default":1`)), 40403,
		)
	}
}

func TestANormalizingClientFindsWhatConfluentHasSorted(t *testing.T) {
	const extended = `message M { extensions 1 to 9; } extend M `
	for sent, kept := range map[string]string{
		`syntax = "proto3"; enum E { Z = 0; N = -1; }`:               `syntax = "proto3"; enum E { N = -1; Z = 0; }`,
		`enum E { option allow_alias = true; Z = 0; B = 1; A = 1; }`: `enum E { option allow_alias = true; Z = 0; A = 1; B = 1; }`,
		extended + `{ optional int32 b = 2; optional int32 a = 1; }`: extended + `{ optional int32 a = 1; optional int32 b = 2; }`,
	} {
		script(t,
			register("a", kept, typeProtobuf), `{"id":1}`,
			"POST /subjects/a?normalize=true "+body(sent, typeProtobuf), `{"id":1}`,
			"POST /subjects/a/versions?normalize=true "+body(sent, typeProtobuf), `{"id":1}`,
			lookUpProtobuf("a", sent), 40403,
		)
	}
}

// Kafka Connect's converters look up the text that Java prints for a schema that they have fetched.
func TestJavaFindsTheAvroSchemasThatItsPrinterChanges(t *testing.T) {
	record := func(value, alias string) string {
		return `{"type":"record","name":"R","namespace":"n","fields":[{"name":"a","type":"double","default":` + value + `}],` +
			`"aliases":["` + alias + `"]}`
	}
	for _, c := range []struct{ stored, printed string }{
		{record("-0", "X"), record("0", "X")},
		{record("1e400", "X"), record(`"Infinity"`, "X")},
		{record("-1e400", "X"), record(`"-Infinity"`, "X")},
		{record("1", ".X"), record("1", "X")},
	} {
		script(t,
			register("a", c.stored), `{"id":1}`,
			"POST /subjects/a?java=true "+body(c.printed), `{"id":1}`,
			"POST /subjects/a?java=true "+body(record("2", "X")), 40403,
		)
	}
	script(t, register("a", record("1", ".X")), `{"id":1}`, register("a", record("1", "X")), `{"id":2}`)
}

func TestALookupIgnoresTheFeatureDefinitionsOfProtobufsOwnFiles(t *testing.T) {
	file := func(pkg, support string) string {
		return `syntax = "proto2"; package ` + pkg + `; message Own { optional bool b = 1 [feature_support = { ` + support + ` }]; }`
	}
	const kept = "edition_introduced: EDITION_PROTO2"
	const sent = kept + ", edition_removed: EDITION_2024"
	script(t,
		register("a.proto", file("google.protobuf", kept), typeProtobuf), `{"id":1}`,
		lookUpProtobuf("a.proto", descriptorOf(t, file("google.protobuf", sent))), `{"id":1}`,
		register("b.proto", file("shop", kept), typeProtobuf), `{"id":2}`,
		lookUpProtobuf("b.proto", descriptorOf(t, file("shop", sent))), 40403,
	)
}

func TestJavaGetsDeclaredEntriesIfItsNameForOneIsInUse(t *testing.T) {
	const start = "syntax = \"proto3\";\nmessage M {\n"
	const entry = "  message %s {\n    option map_entry = true;\n    string key = 1;\n    int32 value = 2;\n  }\n"
	for name, c := range map[string]struct{ stored, java string }{
		"a field": {
			"  map<string, int32> config = 1;\n  string configEntry = 2;\n",
			"  repeated .M.ConfigEntry config = 1;\n  string configEntry = 2;\n" + fmt.Sprintf(entry, "ConfigEntry"),
		},
		"a message": {
			"  message UseridMapEntry {\n  }\n  map<string, int32> userID_map = 1;\n",
			"  repeated .M.UserIDMapEntry userID_map = 1;\n  message UseridMapEntry {\n  }\n" + fmt.Sprintf(entry, "UserIDMapEntry"),
		},
		"another scope": {stored: "  message N {\n    string configEntry = 1;\n  }\n  map<string, int32> config = 1;\n"},
	} {
		t.Run(name, func(t *testing.T) {
			stored, java := start+c.stored+"}\n", start+cmp.Or(c.java, c.stored)+"}\n"
			script(t,
				register("a", stored, typeProtobuf), `{"id":1}`,
				"GET /schemas/ids/1", body(stored),
				"GET /schemas/ids/1?java=true", body(java),
				lookUpProtobuf("a", java), `{"id":1}`,
			)
		})
	}
}

func TestJavaGetsAMessageForAGroupThatItCannotParse(t *testing.T) {
	const header = "syntax = \"proto2\";\nmessage M {\n"
	for members, served := range map[string]string{
		"optional group G = 1 { optional int32 x = 2; }": "  optional group G = 1 {\n    optional int32 x = 2;\n  }\n",
		"optional group G = 1 [deprecated = true] {}":    "  optional .M.G g = 1 [deprecated = true];\n  message G {\n  }\n",
		"optional group G = 1 { message N {} }":          "  optional .M.G g = 1;\n  message G {\n    message N {\n    }\n  }\n",
		"optional group G = 1 {} optional G other = 2;":  "  optional .M.G g = 1;\n  optional .M.G other = 2;\n  message G {\n  }\n",
	} {
		script(t,
			register("a", header+members+"}", typeProtobuf), `{"id":1}`,
			"GET /schemas/ids/1?java=true", body(header+served+"}\n"),
			fromJava(lookUpProtobuf("a", header+served+"}")), `{"id":1}`,
		)
	}
}
