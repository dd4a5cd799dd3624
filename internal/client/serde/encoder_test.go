package serde

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/chronik-stream/chronik/internal/schema"
)

const (
	priceAvro = `{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}`
	timeAvro  = `{"type":"long","logicalType":"timestamp-millis"}`
	treeAvro  = `{"type":"record","name":"Tree","fields":[{"name":"next","type":["null","Tree"],"default":null},
		{"name":"size","type":["float","long",` + priceAvro + `],"default":1},{"name":"at","type":` + timeAvro + `,"default":0},
		{"name":"tags","type":{"type":"map","values":{"type":"array","items":"string"}},"default":{}}]}`
	nestedAmbiguity = `[{"type":"record","name":"R","fields":[{"name":"a","type":["int","long"]},{"name":"b","type":"int"}]},
		{"type":"map","values":"long"}]`
)

// field returns an Avro record whose field f has the given type.
func field(of string) string {
	return `{"type":"record","name":"R","fields":[{"name":"f","type":` + of + `}]}`
}

const uuidAvro = `{"type":"string","logicalType":"uuid"}`

func TestAvroEncoding(t *testing.T) {
	for _, c := range []struct{ schema, document, want, problem string }{
		{schema: cityAvro, document: `{"name":"Lima"}`, want: "\x02\x08Lima"},
		{schema: cityAvro, document: `{"name":{"string":"Lima"}}`, want: "\x02\x08Lima"},
		{schema: cityAvro, document: `{"name":null}`, want: "\x00"},
		{schema: cityAvro, document: `{}`, problem: `field "name": it is missing`},
		{schema: cityAvro, document: `{"name":null,"nmae":1}`, problem: `no field "nmae"`},
		{schema: cityAvro, document: `{"name":1}`, problem: "expected null or string"},
		{schema: cityAvro, document: `{"name":null} {}`, problem: "JSON"},
		{schema: treeAvro, document: `{}`, want: "\x00\x00\x00\x00\x80\x3f\x00\x00"},
		{schema: treeAvro, document: `{"tags":{"a":[1]}}`, problem: `field "tags.a.0": expected string`},
		{schema: field(`"float","default":"1.5"`), document: `{}`, want: "\x00\x00\xc0\x3f"},
		{schema: field(`"float","default":"0x1p0"`), document: `{}`, problem: "default is invalid"},
		{schema: field(`"float"`), document: `{"f":"1.5"}`, problem: "expected float"},
		{schema: field(`["float","string"],"default":"NaN"`), document: `{}`, want: "\x02\x06NaN"},
		{schema: field(`["float","null"],"default":"NaN"`), document: `{}`, want: "\x00\x00\x00\xc0\x7f"},
		{schema: field(`[` + timeAvro + `,"string"],"default":"1970-01-01T00:00:01Z"`), document: `{}`, want: "\x02\x281970-01-01T00:00:01Z"},
		{schema: field(cityAvro + `,"default":{"name":null,"removed":1}`), document: `{}`, want: "\x00"},
		{schema: `"long"`, document: `9007199254740993`, want: "\x82\x80\x80\x80\x80\x80\x80\x20"},
		{schema: `["float","long"]`, document: `16777217`, want: "\x02\x82\x80\x80\x10"},
		{schema: twinEvents, document: `{"id":7}`, problem: `Created and Cancelled of a union; name its branch, for example with the member "@type"`},
		{schema: twinEvents, document: `{"Cancelled":{"id":7}}`, want: "\x02\x0e"},
		{schema: events, document: `{"id":"1"}`, want: "\x00\x021\x06NEW"},
		{schema: field(`["string","bytes"]`), document: `{"f":"a"}`, problem: `field "f": the value is ambiguous`},
		{schema: `["int","long"]`, document: `1`, problem: `as in {"int": VALUE}`},
		{schema: `["int","long"]`, document: `2147483648`, want: "\x02\x80\x80\x80\x80\x10"},
		{schema: `["double","long"]`, document: `1`, problem: "ambiguous"},
		{schema: `["float","double"]`, document: `1.50`, problem: "ambiguous"},
		{schema: nestedAmbiguity, document: `{"a":1,"b":1}`, problem: "branches R and map"},
		{schema: `[` + field(`"string"`) + `,{"type":"map","values":"string"}]`, document: `{"@type":"R","g":""}`, problem: `R has no field "g"; if`},
		{schema: `[` + field(`"string"`) + `,{"type":"record","name":"n.R","fields":[]}]`, document: `{"@type":"R"}`, problem: "missing"},
		{schema: field(`"string"`), document: `{"@type":"n.R","f":""}`, problem: "its @type is n.R, but the record is R"},
		{schema: `[` + field(`"string"`) + `,{"type":"map","values":"string"}]`, document: `{"@type":"n.R","f":""}`, problem: "but the record is R"},
		{schema: nestedAmbiguity, document: `{"@type":"R","a":1,"b":1}`, problem: `field "a": the value is ambiguous`},
		{schema: nestedAmbiguity, document: `{"a":1,"b":2147483648}`, want: "\x02\x04\x02a\x02\x02b\x80\x80\x80\x80\x10\x00"},
		{schema: `["null",` + uuidAvro + `]`, document: `""`, problem: "expected string (uuid)"},
		{schema: `[` + uuidAvro + `,{"type":"map","values":"string"}]`, document: `{"string":"x"}`, problem: "(uuid); if the value belongs to the branch map"},
		{schema: `[` + priceAvro + `,{"type":"map","values":"long"}]`, document: `{"bytes":100}`, problem: "precision of 4"},
		{schema: `[` + field(`["null",`+uuidAvro+`]`) + `,{"type":"map","values":"string"}]`, document: `{"@type":"R","f":""}`, problem: "(uuid); if"},
		{schema: `"string"`, document: `"\ud83d\ude00\\ud83d\ufffd"`, want: "\x1a😀\\ud83d\ufffd"},
		{schema: `"string"`, document: `"a\ud83d"`, problem: `\ud83d is half of a surrogate pair`},
		{schema: `{"type":"map","values":"int"}`, document: `{"\ude00":1,"\ude01":2}`, problem: "surrogate"},
		{schema: `"int"`, document: `2147483648`, problem: "range of int"},
		{schema: `"int"`, document: `1.5`, problem: "whole number"},
		{schema: `"float"`, document: `1e39`, problem: "too large"},
		{schema: `"bytes"`, document: `"\u00ffa"`, want: "\xffa"},
		{schema: `"bytes"`, document: `"€"`, problem: `\u00ff`},
		{schema: field(priceAvro), document: `{"f":-1.29}`, want: "\x04\xff\x7f"},
		{schema: field(priceAvro), document: `{"f":1.234}`, problem: "2 decimal places"},
		{schema: field(priceAvro), document: `{"f":100}`, problem: "precision of 4"},
		{schema: field(priceAvro), document: `{"f":"1.5"}`, problem: "without quotes"},
		{schema: field(priceAvro), document: `{"f":1e999999999}`, problem: "digits"},
		{schema: timeAvro, document: `"1970-01-01T01:00:00.001+01:00"`, want: "\x02"},
		{schema: timeAvro, document: `"1970-01-01T00:00:00.0001Z"`, problem: "precision"},
		{schema: `{"type":"record","name":"R","fields":[{"name":"f","type":"R","default":{}}]}`, document: `{}`, problem: "too complex"},
	} {
		encode, err := avroEncoding(c.schema, nil)
		if err != nil {
			t.Fatal(err)
		}
		got, err := encode(nil, []byte(c.document))
		if string(got) != c.want || (err != nil) != (c.problem != "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s as %s: got %q, %v; want %q%s", c.document, c.schema, got, err, c.want, c.problem)
		}
	}
}

func TestProtobufEncodingRejectsDoubtfulInput(t *testing.T) {
	encode, err := protobufEncoding(`syntax = "proto3"; message A { repeated Names names = 1; } message B { int32 other = 1; }
		message Names { int32 a = 1 [json_name = "b"]; int32 b = 2 [json_name = "c"]; }`, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	for document, problem := range map[string]string{
		`{"names":[{"a":1,"c":2}]}`: "",
		`{"names":[{"b":2}]}`:       `"b" is ambiguous`,
		`{"other":1}`:               `"@type": "B"`,
	} {
		if _, err := encode(nil, []byte(document)); (err != nil) != (problem != "") || err != nil && !strings.Contains(err.Error(), problem) {
			t.Errorf("%s: got %v, want %q", document, err, problem)
		}
	}
}

func TestEncoder(t *testing.T) {
	registry := srfake.New()
	defer registry.Close()
	registry.SeedSchema("city", 1, 1, sr.Schema{Type: sr.TypeProtobuf, Schema: cityProto})
	registry.SeedSchema("trip", 1, 2, sr.Schema{
		Type: sr.TypeProtobuf, Schema: tripProto, References: []sr.SchemaReference{{Name: "geo/city.proto", Subject: "city", Version: 1}},
	})
	registry.SeedSchema("count", 1, 3, sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"integer"}`})
	client := withRegistry(t, registry.URL()).Registry.Client()
	e, err := NewEncoder(t.Context(), client, Selection{Subject: "count"}, Selection{Subject: "trip", Message: "Trip.Leg"})
	if err != nil {
		t.Fatal(err)
	}

	r := &kgo.Record{Key: []byte("7"), Value: []byte(legJSON), Headers: []kgo.RecordHeader{{Key: schema.ValueHeader}, {Key: "trace"}}}
	if err := e.Encode(r); err != nil || string(r.Key) != framed(3, "7") || string(r.Value) != framed(2, "\x04\x02\x00"+leg) || len(r.Headers) != 1 {
		t.Errorf("got %q, %q, %q, %v", r.Key, r.Value, r.Headers, err)
	}
	if r := new(kgo.Record); e.Encode(r) != nil || r.Key != nil || r.Value != nil {
		t.Errorf("a tombstone became %q, %q", r.Key, r.Value)
	}
	for _, r := range []*kgo.Record{kgo.KeyStringRecord(`"7"`, legJSON), kgo.KeyStringRecord("7", `{"to":1}`), {Value: []byte{}}} {
		if err := e.Encode(r); err == nil || !strings.Contains(err.Error(), "does not match version 1") {
			t.Errorf("got %v", err)
		}
	}
	for _, s := range []Selection{{Subject: "none"}, {Subject: "trip", Version: 2}, {Subject: "trip", Message: "Bus"}, {Subject: "count", Message: "Trip"}} {
		if _, err := NewEncoder(t.Context(), client, Selection{}, s); err == nil {
			t.Errorf("%v was loaded", s)
		}
	}
}

func TestAHeaderReplacesThePrefixOnRequest(t *testing.T) {
	guid := schema.GUID{1, 2, 3}
	frame := "\x01" + string(guid[:])
	for _, c := range []struct{ kind, text, document, wantKey, wantHeader string }{
		{"AVRO", `"string"`, `"a"`, "\x02a", frame},
		{"AVRO", `"null"`, `null`, "", frame},
		{"JSON", `{}`, `1`, "1", frame},
		{"PROTOBUF", proto3 + `message A {}`, `{}`, "", frame + "\x00"},
		{"PROTOBUF", proto3 + `message A {} message B { int32 b = 1; }`, `{"@type":"B","b":5}`, "\x08\x05", frame + "\x02\x02"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintf(w, `{"version":1,"id":7,"guid":"%s","schemaType":%q,"schema":%q}`, guid, c.kind, c.text)
		}))
		e, err := NewEncoder(t.Context(), withRegistry(t, server.URL).Registry.Client(), Selection{Subject: "a", InHeader: true}, Selection{})
		server.Close()
		if err != nil {
			t.Fatal(err)
		}
		r := &kgo.Record{Key: []byte(c.document), Headers: []kgo.RecordHeader{{Key: schema.KeyHeader, Value: []byte(framed(9, ""))}}}
		err = e.Encode(r)
		if err != nil || r.Key == nil || string(r.Key) != c.wantKey || len(r.Headers) != 1 || string(r.Headers[0].Value) != c.wantHeader {
			t.Errorf("%s: got the key %q with %q, and error %v", c.document, r.Key, r.Headers, err)
		}
	}
	if frame, err := guidFrame(""); err == nil {
		t.Errorf("a version without a GUID has the header %q", frame)
	}
}

func FuzzAvroEncoding(f *testing.F) {
	f.Add(`{"next":{"Tree":{"size":12.34}},"at":"2026-01-31T15:04:05Z","tags":{"a":["b"]}}`)
	encode, errEncoding := avroEncoding(treeAvro, nil)
	parsed, err := schema.Parse(schema.Avro, treeAvro, nil)
	if err != nil || errEncoding != nil {
		f.Fatal(err, errEncoding)
	}
	f.Fuzz(func(t *testing.T, document string) {
		if payload, err := encode(nil, []byte(document)); err == nil {
			if err := parsed.Validate(schema.Frame{}, payload); err != nil {
				t.Errorf("%q is invalid: %v", payload, err)
			}
		}
	})
}

func TestTheEncoderRejectsMarkers(t *testing.T) {
	registry := srfake.New()
	defer registry.Close()
	registry.SeedSchema("tags", 1, 1, sr.Schema{Schema: `{"type":"map","values":"string"}`})
	registry.SeedSchema("struct", 1, 2, sr.Schema{
		Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; import "google/protobuf/struct.proto"; message A { google.protobuf.Struct s = 1; }`,
	})
	decoder := withRegistry(t, registry.URL())
	for _, c := range []struct {
		subject, value string
		accepted       bool
	}{
		{"tags", framed(1, "\x02\x02\xff\x02a\x00"), false},
		{"tags", framed(1, "\x02\x14@undecoded\x02a\x00"), true},
		{"tags", framed(1, "\x02\x02a\x1c{\"@undecoded\":\x00"), true},
		{"struct", framed(2, "\x00\x0a\x02\x10\x01"), false},
	} {
		e, err := NewEncoder(t.Context(), decoder.Registry.Client(), Selection{}, Selection{Subject: c.subject})
		if err != nil {
			t.Fatal(err)
		}
		printed := decoder.Value(t.Context(), kgo.StringRecord(c.value)).Data
		r := &kgo.Record{Value: printed}
		err = e.Encode(r)
		if c.accepted && (err != nil || string(r.Value) != c.value) || !c.accepted && (err == nil || !strings.Contains(err.Error(), "cannot decode")) {
			t.Errorf("%s: got %q, %v", printed, r.Value, err)
		}
	}
}

func TestRulesThatChangeValuesAreRejected(t *testing.T) {
	for rules, rejected := range map[string]bool{
		`{"domainRules":[{"kind":"TRANSFORM","mode":"WRITEREAD","type":"ENCRYPT"}]}`:           true,
		`{"encodingRules":[{"kind":"TRANSFORM","mode":"WRITEREAD","type":"ENCRYPT_PAYLOAD"}]}`: true,
		`{"domainRules":[{"kind":"TRANSFORM","mode":"WRITE","disabled":true}]}`:                false,
		`{"domainRules":[{"kind":"TRANSFORM","mode":"READ"},{"kind":"CONDITION"}]}`:            false,
		`{"migrationRules":[{"kind":"TRANSFORM","mode":"UPGRADE"}]}`:                           false,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"id":1,"version":1,"schema":"\"string\"","ruleSet":`+rules+`}`)
		}))
		_, err := NewEncoder(t.Context(), withRegistry(t, server.URL).Registry.Client(), Selection{}, Selection{Subject: "a"})
		server.Close()
		if (err != nil) != rejected {
			t.Errorf("%s: got %v", rules, err)
		}
	}
}

func TestTwoEncodingsOfAReferencedTypeAreReported(t *testing.T) {
	registry := srfake.New()
	defer registry.Close()
	money := func(version int) sr.SchemaReference {
		return sr.SchemaReference{Name: "R", Subject: "money", Version: version}
	}
	registry.SeedSchema("money", 1, 1, sr.Schema{Schema: field(`"int"`)})
	registry.SeedSchema("money", 2, 2, sr.Schema{Schema: field(`"boolean"`)})
	registry.SeedSchema("line", 1, 3, sr.Schema{
		Schema: `{"type":"record","name":"Line","fields":[{"name":"price","type":"R"}]}`, References: []sr.SchemaReference{money(1)},
	})
	registry.SeedSchema("bill", 1, 4, sr.Schema{
		Schema: `["Line"]`, References: []sr.SchemaReference{money(2), {Name: "Line", Subject: "line", Version: 1}},
	})
	d := withRegistry(t, registry.URL())
	if p := d.Value(t.Context(), &kgo.Record{Value: append(schema.AppendPrefix(nil, 4), 0, 0)}); p.Err != nil || p.Warning == nil {
		t.Errorf("got %s, %v without a warning", p.Data, p.Err)
	}
	_, err := NewEncoder(t.Context(), d.Registry.Client(), Selection{}, Selection{Subject: "bill"})
	if err == nil || !strings.Contains(err.Error(), "encodings differ") {
		t.Errorf("got %v", err)
	}
}
