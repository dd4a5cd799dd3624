package serde

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

func TestFeaturesApplyInJavasProto2Text(t *testing.T) {
	const delimited = `message M { optional int32 a = 1; optional M n = 2 [features = { message_encoding: DELIMITED }]; }`
	imports := []schema.Dependency{{Name: "m.proto", Text: delimited}}
	for _, c := range []struct{ text, document, encoded string }{
		{delimited, `{"n":{"a":2}}`, "\x13\x08\x02\x14"},
		{`import "m.proto"; message Outer { optional M m = 1; }`, `{"m":{"n":{}}}`, "\x0a\x02\x13\x14"},
		{
			`option features = { field_presence: IMPLICIT }; enum E { Z = 0; }
			message M { optional int32 a = 1; repeated int32 r = 2; optional E e = 3; }`,
			`{"a":0,"r":[1,2],"e":7}`, "\x12\x02\x01\x02\x18\x07",
		},
		{
			`option features = { message_encoding: DELIMITED }; message M { repeated int32 r = 1 [packed = true]; optional M n = 2; }`,
			`{"r":[1],"n":{"r":[]}}`, "\x0a\x01\x01\x13\x14",
		},
		{`option features = { unknown: 1 }; message M { repeated int32 r = 2; }`, `{"r":[1]}`, "\x10\x01"},
	} {
		s := &Schema{Name: "schema", Source: c.text}
		if err := s.compileProtobuf("", protobuf.Imports(imports)); err != nil {
			t.Fatal(err)
		}
		decoded, err := s.decode([]byte(c.encoded), false)
		if err != nil || string(decoded.Data) != c.document {
			t.Errorf("%s decodes %s, %v; want %s", c.text, decoded.Data, err, c.document)
		}
		parsed, err := protobuf.Parse(c.text, imports)
		if err == nil {
			err = parsed.Validate(nil, []byte(c.encoded))
		}
		if err != nil {
			t.Errorf("%s fails payload validation: %v", c.text, err)
		}
		encode, err := protobufEncoding(c.text, imports, "")
		if err != nil {
			t.Fatal(err)
		}
		encoded, err := encode(nil, []byte(c.document))
		if err != nil || string(encoded) != "\x00"+c.encoded {
			t.Errorf("%s encodes %q, %v; want %q after the index", c.text, encoded, err, c.encoded)
		}
	}
}
