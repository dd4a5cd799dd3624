package serde

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
)

const events = `[{"type":"record","name":"Created","fields":[{"name":"id","type":"string"},{"name":"state","type":"string","default":"NEW"}]},
	{"type":"record","name":"Cancelled","fields":[{"name":"id","type":"string"},{"name":"reason","type":"string"}]}]`

// avroPair returns a record with a field of the given type, and an int.
func avroPair(first string) string {
	return `{"type":"record","name":"R","namespace":"shop-db.größe","fields":[{"name":"a","type":` + first + `},{"name":"b","type":"int","default":null}]}`
}

// decodingCases have the body of a framed payload, and its displayed form or a part of the error.
var decodingCases = []struct{ schema, body, want string }{
	{events, "\x02\x021\x0afraud", `{"@type":"Cancelled","id":"1","reason":"fraud"}`},
	{`"bytes"`, "hi\xff", `"hi\u00ff"`},
	{avroPair(`{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}`), "\x04\x31\x31\x02", `{"a":125.93,"b":1}`},
	{avroPair(`{"type":"bytes","logicalType":"decimal","precision":2,"scale":4}`), "\x04hi\x02", `{"a":"hi","b":1}`},
	{avroPair(`{"type":"bytes","logicalType":"big-decimal"}`), "\x06\x02\xfb\x04\x02", `{"a":-0.05,"b":1}`},
	{avroPair(`{"type":"int","logicalType":"date"}`), "\x01\x02", `{"a":"1969-12-31","b":1}`},
	{avroPair(`{"type":"int","logicalType":"time-millis"}`), "\x01\x02", `{"a":-1,"b":1}`},
	{avroPair(`{"type":"long","logicalType":"timestamp-nanos"}`), "\x02\x02", `{"a":"1970-01-01T00:00:00.000000001Z","b":1}`},
	{avroPair(`{"type":"string","logicalType":"uuid"}`), "\x02x\x02", `{"a":"x","b":1}`},
	{avroPair(`["null","R"]`), "\x02\x00\x02\x04", `{"a":{"a":null,"b":1},"b":2}`},
	{avroPair(`{"type":"array","items":"int"}`), "\x01\x02\x06\x02\x08\x00\x02", `{"a":[3,4],"b":1}`},
	{avroPair(`"string"`), "\x02\xff\x02", `{"a":{"@undecoded":"a string is not valid UTF-8","base64":"/w=="},"b":1}`},
	{avroPair(`{"type":"enum","name":"E","symbols":["X"]}`), "\x02\x02", `{"a":{"@undecoded":"enum E has no symbol at this index","number":1},"b":1}`},
	{avroPair(`"null"`), "\x02hi", `{"a":null,"b":1,"#rest":{"@undecoded":"2 bytes left over after the last field of the schema","text":"hi"}}`},
	{`{"type":"array","items":"null"}`, "\xfe\xff\xff\xff\xff\xff\x7f", "too large"},
	{avroPair(`["null","R"]`), strings.Repeat("\x02", 2*maxDepth), "too deeply nested"},

	{`import "confluent/type/decimal.proto"; message M { confluent.type.Decimal a = 1; }`, "\x00\x0a\x06\x0a\x02\x31\x31\x18\x02", `{"a":125.93}`},
	{`message M { string a = 1 [(confluent.field_meta) = { doc: "a" }]; }`, "\x00\x0a\x01x", `{"a":"x"}`},
	{
		`message M { repeated TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; } }`,
		"\x00\x0a\x05\x0a\x01k\x10\x07", `{"tags":{"k":7}}`,
	},
	{afterMap, "\x04\x00\x00\x08\x03", `{"a":3}`},
	{afterMap, "\x04\x00\x02\x08\x03", `{"a":3}`},
	{afterMap, "\x04\x00\x02\x0a\x01x", `{"b":"x"}`},
	{afterMap, "\x04\x00\x04\x0a\x01x", `{"b":"x"}`},
	{`message M { int32 a = 1; }`, "\x00\x08\x01\x38\x05", `{"a":1,"#7":{"@undecoded":"M has no field 7","number":5}}`},
	{
		`message M { M a = 1; string b = 2; int32 c = 3; }`, "\x00\x0a\x05\x12\x01\xff\x18\x07",
		`{"a":{"c":7,"#2":{"@undecoded":"field b is not a valid string","base64":"/w=="}},"b":"","c":0}`,
	},
	{
		`message M { map<string, string> a = 1; int32 b = 2; }`, "\x00\x0a\x05\x0a\x01k\x08\x01\x10\x07",
		`{"b":7,"#1":{"@undecoded":"field a is not a valid message","text":"\n\u0001k\b\u0001"}}`,
	},
	{
		`import "google/protobuf/any.proto"; message M { google.protobuf.Any a = 1; int32 b = 2; }`, "\x00\x0a\x08\x0a\x03x/Y\x12\x01z\x10\x07",
		`{"a":{"@undecoded":"the schema has no type x/Y","type_url":"x/Y","value":"eg=="},"b":7}`,
	},
	{
		`import "google/protobuf/timestamp.proto"; message M { google.protobuf.Timestamp a = 1; }`, "\x00\x0a\x07\x08\x80\x80\x80\x80\x80\x20",
		`{"a":{"@undecoded":"invalid google.protobuf.Timestamp","seconds":"1099511627776","nanos":0}}`,
	},
}

const afterMap = `message M { map<string, string> tags = 1; message A { int32 a = 1; } message B { string b = 1; } }`

func compile(t testing.TB, source string) *Schema {
	t.Helper()
	s, err := &Schema{Name: "test", Source: source}, error(nil)
	if json.Valid([]byte(source)) {
		err = s.compileAvro(nil)
	} else {
		s.Source = `syntax = "proto3"; ` + source
		err = s.compileProtobuf("", func(string) (string, error) { return "", errors.New("no reference") })
	}
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	return s
}

func TestDecoding(t *testing.T) {
	for _, c := range decodingCases {
		p := compile(t, c.schema).apply(nil, []byte(c.body), true)
		if string(p.Shown()) != c.want && !strings.Contains(fmt.Sprint(p.Err), c.want) || (p.Warning != nil) != strings.Contains(c.want, "@undecoded") {
			t.Errorf("%s:\ngot  %s, error %v, warning %v\nwant %s", c.schema, p.Shown(), p.Err, p.Warning, c.want)
		}
	}
	if p := compile(t, afterMap).apply(nil, []byte("\x04\x00\x02"), true); !strings.Contains(fmt.Sprint(p.Err), "M.A or M.B") {
		t.Errorf("an ambiguous index yields %q, %v", p.Data, p.Err)
	}
}

func FuzzDecode(f *testing.F) {
	var schemas []*Schema
	for i, c := range decodingCases {
		schemas = append(schemas, compile(f, c.schema))
		f.Add(uint(i), []byte(c.body))
	}
	f.Fuzz(func(t *testing.T, schema uint, body []byte) {
		p := schemas[schema%uint(len(schemas))].apply(nil, body, true)
		if p.Err != nil {
			return
		}
		var written, shown any
		err := errors.Join(json.Unmarshal(p.Shown(), &written), json.Unmarshal(Unescape(p.Shown()), &shown))
		if !json.Valid(p.Data) || !json.Valid(p.Shown()) || !utf8.Valid(p.Data) || !reflect.DeepEqual(written, shown) {
			t.Errorf("%s, shown as %s: %v", p.Data, Unescape(p.Shown()), err)
		}
	})
}

func TestIntegersDoNotPauseOtherLookups(t *testing.T) {
	registry := srfake.New()
	defer registry.Close()
	registry.SeedSchema("city", 1, 1, sr.Schema{Schema: cityAvro})
	d := withRegistry(t, registry.URL())
	for n := range uint64(maxFailures + 1) {
		integer := binary.BigEndian.AppendUint64(nil, (n+1)<<32)
		d.Key(t.Context(), &kgo.Record{Key: integer})
		d.Value(t.Context(), &kgo.Record{Topic: "counts", Value: integer})
	}
	expect(t, d, framed(1, "\x00"), `{"name":null}`)
}

func TestAnIntegerKeyIsNotDecodedWithASchemaOfValues(t *testing.T) {
	registry := srfake.New()
	defer registry.Close()
	registry.SeedSchema("orders-value", 1, 1, sr.Schema{Schema: `"string"`})
	registry.SeedSchema("orders-key", 1, 2, sr.Schema{Schema: `{"type":"string"}`})
	d := withRegistry(t, registry.URL())
	for key, want := range map[string]string{framed(1, "\x04ab"): framed(1, "\x04ab"), framed(2, "\x04ab"): `"ab"`, framed(1, "\x06abc"): `"abc"`} {
		p := d.Key(t.Context(), &kgo.Record{Topic: "orders", Key: []byte(key)})
		if string(p.Data) != want || (p.Err != nil) != (want == key) {
			t.Errorf("the key %q is decoded as %q with the error %v, want %q", key, p.Data, p.Err, want)
		}
	}
}

func TestChoices(t *testing.T) {
	const uuid = "30313233-3435-3637-3839-616263646566"
	for _, c := range []struct{ choice, data, want string }{
		{"int", "\xff\xfe", "-2"},
		{"uint", "\xff\xff\xff\xff\xff\xff\xff\xff", "18446744073709551615"},
		{"int", "abc", "cannot decode 3 bytes as int"},
		{"float", "\x3d\xcc\xcc\xcd", "0.1"},
		{"float", "\xff\xf0\x00\x00\x00\x00\x00\x00", `"-Infinity"`},
		{"uuid", "0123456789abcdef", uuid},
		{"uuid", uuid, uuid},
		{"hex", "hi", "6869"},
		{"text", "caf\xe9", "caf\uFFFD"},
	} {
		d, err := new(Decoder).WithChoices("auto", c.choice, "")
		if err != nil {
			t.Fatal(err)
		}
		expect(t, d, c.data, c.want)
	}
}
