package serde

import (
	"cmp"
	"encoding/hex"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

const (
	google     = proto3 + `package google.protobuf; `
	structFile = google + `message Struct { map<string, Value> fields = 1; }
		message Value { oneof kind { NullValue null_value = 1; double number_value = 2; string string_value = 3;
			bool bool_value = 4; Struct struct_value = 5; ListValue list_value = 6; } }
		enum NullValue { NULL_VALUE = 0; }
		message ListValue { repeated Value values = 1; }`
)

// delimited encodes a short length-delimited field.
func delimited(number byte, content string) string {
	return string([]byte{number<<3 | 2, byte(len(content))}) + content
}

func TestProtobufTypesDoNotDependOnTheirFile(t *testing.T) {
	used := []schema.Dependency{
		{Name: "vendor/struct.proto", Text: structFile},
		{Name: "middle.proto", Text: proto2 + `import "leaf.proto"; message Middle { optional Leaf leaf = 1; }`},
		{Name: "leaf.proto", Text: proto2 + `import "confluent/type/decimal.proto"; message Leaf { extensions 1 to 2; }
			extend Leaf { optional int32 n = 1; optional confluent.type.Decimal price = 2; }`},
	}
	member := func(key, text string) string { return delimited(1, delimited(1, key)+delimited(2, delimited(3, text))) }
	for name, c := range map[string]struct{ schema, payload, document string }{
		"Struct": {structFile, "\x00" + member("k", "v"), `{"k":"v"}`},
		"a Struct that looks like a named Value": {
			structFile, "\x00" + member("@type", "Value") + member("value", "v"),
			`{"@type":"google.protobuf.Struct","value":{"@type":"Value","value":"v"}}`,
		},
		"Value": {structFile, "\x02\x02" + delimited(5, member("k", "v")), `{"@type":"google.protobuf.Value","value":{"k":"v"}}`},
		"StringValue": {
			google + `message DoubleValue { double value = 1; } message StringValue { string value = 1; }`,
			"\x02\x02" + delimited(1, "7"), `{"@type":"google.protobuf.StringValue","value":"7"}`,
		},
		"Timestamp": {google + `message Timestamp { int64 seconds = 1; int32 nanos = 2; }`, "\x00\x08\x01", `"1970-01-01T00:00:01Z"`},
		"Any": {
			google + `message Any { string type_url = 1; bytes value = 2; }`,
			"\x00" + delimited(1, "t/google.protobuf.Duration") + delimited(2, "\x08\x01"), `{"@type":"t/google.protobuf.Duration","value":"1s"}`,
		},
		"a vendored Struct": {
			proto3 + `import "vendor/struct.proto"; message K { google.protobuf.Struct s = 1; }`,
			"\x00" + delimited(1, member("k", "v")), `{"s":{"k":"v"}}`,
		},
		"an Any of an indirect import": {withAny + `import "middle.proto";`, "\x00" + delimited(1, delimited(1, "t/Leaf")), `{"a":{"@type":"t/Leaf"}}`},
		"an extension of an indirect import": {
			proto2 + `import "middle.proto"; message K { optional Middle m = 1; }`,
			"\x00" + delimited(1, delimited(1, "\x08\x07")), `{"m":{"leaf":{"[n]":7}}}`,
		},
		"a decimal in an extension": {
			proto2 + `import "leaf.proto"; message K { optional Leaf l = 1; }`,
			"\x00" + delimited(1, delimited(2, "\x0a\x01\x0f\x10\x02\x18\x01")), `{"l":{"[price]":1.5}}`,
		},
	} {
		s := &Schema{Name: "schema", Source: c.schema}
		if err := s.compileProtobuf("", protobuf.Imports(used)); err != nil {
			t.Fatal(err)
		}
		if p := s.apply(nil, []byte(c.payload), true); string(p.Data) != c.document || p.Warning != nil {
			t.Errorf("%s: decoded %s, %v, %v; want %s", name, p.Data, p.Err, p.Warning, c.document)
		}
		encode, err := protobufEncoding(c.schema, used, "")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := encode(nil, []byte(c.document)); string(got) != c.payload {
			t.Errorf("%s: encoded %x, %v; want %x", name, got, err, c.payload)
		}
	}
}

func TestAKeyKeepsTheBytesOfItsDecimal(t *testing.T) {
	s := &Schema{Name: "schema", Source: withPrice}
	if err := s.compileProtobuf("", protobuf.Imports(nil)); err != nil {
		t.Fatal(err)
	}
	encode, err := protobufEncoding(withPrice, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	decoder := Decoder{Keys: map[string]*Schema{"": s}, Values: map[string]*Schema{"": s}}
	const number = `{"d":1.5}`
	for payload, want := range map[string]string{
		"0a070a010f10021801":   number,
		"0a050a010f1801":       `{"d":{"value":"Dw==","precision":0,"scale":1}}`, // as from Go's BigRatToDecimal
		"0a080a02000f10021801": `{"d":{"value":"AA8=","precision":2,"scale":1}}`,
	} {
		data, _ := hex.DecodeString("000000000100" + payload)
		got := decoder.Decode(t.Context(), &kgo.Record{Key: data, Value: data})
		searched := cmp.Or(got.Key.Unwrapped, &got.Key).Data
		if string(got.Key.Data) != want || string(searched) != number || string(got.Value.Data) != number {
			t.Errorf("%s: got the key %s, searched as %s, and the value %s", payload, got.Key.Data, searched, got.Value.Data)
		}
		if encoded, err := encode(nil, got.Key.Data); hex.EncodeToString(encoded) != "00"+payload {
			t.Errorf("%s: encoded %x, %v", payload, encoded, err)
		}
	}
}

func TestAWellKnownNameWithOtherFieldsIsReported(t *testing.T) {
	const source = google + `message K { Timestamp t = 1; } message Timestamp { string text = 1; }`
	if p := decodeProtobuf(t, source, "0a030a0178"); string(p.Data) != `{"t":{"@undecoded":"invalid google.protobuf.Timestamp","text":"x"}}` {
		t.Errorf("decoded %s, %v", p.Data, p.Err)
	}
	encode, err := protobufEncoding(source, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := encode(nil, []byte(`{"t":"1970-01-01T00:00:01Z"}`)); err == nil {
		t.Errorf("encoded %x", got)
	}
}
