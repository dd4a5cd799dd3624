package serde

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

const (
	proto2     = `syntax = "proto2"; `
	proto3     = `syntax = "proto3"; `
	withAny    = proto3 + `import "google/protobuf/any.proto"; message K { google.protobuf.Any a = 1; } `
	oneofFirst = `message In { oneof id { string a = 1; } string tenant = 2; }`
	withPrice  = proto3 + `import "confluent/type/decimal.proto"; message K { confluent.type.Decimal d = 1; }`
)

// decodeProtobuf decodes the first message of a schema.
func decodeProtobuf(t *testing.T, source, hexPayload string) Payload {
	t.Helper()
	s := &Schema{Name: "schema", Source: source}
	if err := s.compileProtobuf("K", protobuf.Imports(nil)); err != nil {
		t.Fatal(err)
	}
	payload, _ := hex.DecodeString(hexPayload)
	return s.apply(payload, payload, false)
}

func TestProtobufKeepsTheBytesThatJavaWrites(t *testing.T) {
	hexOf := func(s string) string { return hex.EncodeToString([]byte(s)) }
	for name, c := range map[string]struct{ schema, payload, document string }{
		"oneof": {proto3 + `message K { oneof id { string a = 1; } repeated string b = 2; }`, "0a0178120179120178", `{"a":"x","b":["y","x"]}`},
		"nested oneof": {
			proto3 + `message K { map<int32, In> m = 1; } ` + oneofFirst, "0a0a080112060a0178120174", `{"m":{"1":{"a":"x","tenant":"t"}}}`,
		},
		"oneof in a group": {
			proto2 + `message K { optional group G = 1 { oneof id { int32 a = 1; } optional int32 b = 2; } }`, "0b080110020c", `{"G":{"a":1,"b":2}}`,
		},
		"oneof in an Any": {withAny + oneofFirst, "0a0e0a04" + hexOf("t/In") + "12060a0178120174", `{"a":{"@type":"t/In","a":"x","tenant":"t"}}`},
		"extension": {
			proto2 + `message K { optional int32 a = 1; extensions 2; } extend K { optional double x = 2; }`,
			"080111000000000000f87f", `{"a":1,"[x]":"NaN"}`,
		},
		"zeros in place of proto3 defaults": {
			proto3 + `message K { repeated In l = 1; } message In { int32 n = 1 [default = 5]; string s = 2 [default = "EUR"];
				float f = 3 [default = 1]; double d = 4 [default = 1]; int32 plain = 5; }`,
			"0a14" + "0800" + "1200" + "1d00000000" + "210000000000000000" + "2801", `{"l":[{"n":0,"s":"","f":0,"d":0,"plain":1}]}`,
		},
		"values that equal proto3 defaults": {
			proto3 + `message K { int32 n = 1 [default = 5]; string s = 2 [default = "5"]; float f = 3 [default = 1e3];
				double d = 4 [default = -0.0]; }`,
			"210000000000000000", `{"n":5,"s":"5","f":1000,"d":0}`,
		},
		"NaN": {proto3 + `message K { repeated double d = 1; }`, "0a10000000000000f03f000000000000f87f", `{"d":[1,"NaN"]}`},
		"an Any of a type that is not imported": {
			withAny, "0a200a1a" + hexOf("t/google.protobuf.Duration") + "12020801", `{"a":{"@type":"t/google.protobuf.Duration","value":"1s"}}`,
		},
		"a Struct with the marker as a key": {
			proto3 + `import "google/protobuf/struct.proto"; message K { google.protobuf.Struct s = 1; }`,
			"0a120a100a0a" + hexOf("@undecoded") + "12022001", `{"s":{"\u0040undecoded":true}}`,
		},
		"decimal":                    {withPrice, "0a080a02303910051802", `{"d":123.45}`},
		"a decimal that Java rounds": {withPrice, "0a080a02303910031802", `{"d":{"value":"MDk=","precision":3,"scale":2}}`},
	} {
		if p := decodeProtobuf(t, c.schema, c.payload); string(p.Data) != c.document || p.Warning != nil {
			t.Errorf("%s: decoded %s, %v; want %s", name, p.Data, p.Warning, c.document)
		}
		encode, err := protobufEncoding(c.schema, nil, "")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := encode(nil, []byte(c.document)); hex.EncodeToString(got) != "00"+c.payload {
			t.Errorf("%s: encoded %x, %v; want 00%s", name, got, err, c.payload)
		}
	}
}

func TestAProtobufMapKeyThatIsNoTextIsMarked(t *testing.T) {
	p := decodeProtobuf(t, proto2+`message K { map<string, int32> m = 1; }`, "0a050a01ff1001")
	if p.Warning == nil || !strings.Contains(string(p.Data), undecodedMember) {
		t.Errorf("got %s, %v; want a marker and a warning", p.Data, p.Warning)
	}
}

func TestProtobufEncodingRejectsValuesThatReadersWouldNotGet(t *testing.T) {
	const closed = proto2 + `message K { optional E e = 1; repeated E packed = 2 [packed = true]; map<int32, K> m = 3; enum E { A = 1; N = -1; } }`
	for _, c := range []struct{ schema, document, problem string }{
		{closed, `{"e":-1,"packed":[1,"N"]}`, ""},
		{closed, `{"e":7}`, "K.E has no value 7"},
		{closed, `{"m":{"1":{"packed":[1,-2]}}}`, "K.E has no value -2"},
		{proto3 + `message K { E e = 1; enum E { A = 0; } }`, `{"e":7}`, ""},
		{proto3 + `message K { string s = 1; }`, `{"@type":"K","s":"\ud83d"}`, "half of a surrogate pair"},
		{proto3 + `message K { string s = 1; }`, `{"s":"\`, "EOF"},
	} {
		encode, err := protobufEncoding(c.schema, nil, "")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := encode(nil, []byte(c.document)); (err != nil) != (c.problem != "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: got %v, want %q", c.document, err, c.problem)
		}
	}
}

func TestTheNameOfAMessageDoesNotBecomeTheValueOfAField(t *testing.T) {
	encode, err := protobufEncoding(proto3+`package p; message A { optional string kind = 1 [json_name = "@type"]; } message B { int32 b = 1; }`, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, document := range []string{`{"@type":"p.A"}`, `{"@type":"p.B"}`} {
		got, err := encode(nil, []byte(document))
		if err == nil || !strings.Contains(err.Error(), "ambiguous") {
			t.Errorf("%s: got %q, %v; want an ambiguity", document, got, err)
		}
	}
	for document, want := range map[string]string{
		`{"@type":"B"}`:              "\x00\x0a\x01B",
		`{"kind":"p.B"}`:             "\x00\x0a\x03p.B",
		`{"@type":"p.A","kind":"x"}`: "\x00\x0a\x01x",
		`{"@type":"p.B","b":1}`:      "\x02\x02\x08\x01",
	} {
		got, err := encode(nil, []byte(document))
		if err != nil || string(got) != want {
			t.Errorf("%s: got %q, %v; want %q", document, got, err, want)
		}
	}
}

func TestADecimalDoesNotChangeTheMeaningOfTheTypeMember(t *testing.T) {
	encode, err := protobufEncoding(proto3+`package p; import "confluent/type/decimal.proto";
		message A { string kind = 1 [json_name = "@type"]; confluent.type.Decimal d = 2; }
		message B { confluent.type.Decimal d = 1; int32 b = 2; }`, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, rest := range []string{`"A"`, `"B"`, `"Other"`, `"p.B"`, `""`, `7`, `"p.B","b":1`, `"p.A","kind":"x"`} {
		want, wantErr := encode(nil, []byte(`{"d":{"value":"Dw==","precision":2,"scale":1},"@type":`+rest+`}`))
		got, err := encode(nil, []byte(`{"d":1.5,"@type":`+rest+`}`))
		if string(got) != string(want) || (err == nil) != (wantErr == nil) {
			t.Errorf("%s: got %q, %v; want %q, %v", rest, got, err, want, wantErr)
		}
	}
}
