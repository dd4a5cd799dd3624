package schema

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

const (
	nestedProto = proto3 + `package p; message M { message A {} map<string, M> tags = 1; message B { string s = 1; } message C { int32 n = 1; }
		repeated fixed32 r = 2; M next = 3; } message N {}`
	groupProto = proto2 + `message M { optional group G = 1 { required int32 a = 2; } optional string s = 3; }`
	linkedAvro = `{"type":"record","name":"R","fields":[{"name":"next","type":["null","R"]}]}`
)

// payloadCases have a part of the error, or "".
var payloadCases = []struct {
	kind               Type
	schema, body, want string
}{
	{Avro, `"string"`, "\x04hi", ""},
	{Avro, `"string"`, "\x04hi!", "ends after 3 of 4 bytes"},
	{Avro, `"string"`, "\x02\xff", "UTF-8"},
	{Avro, `"string"`, "\x01", "truncated"},
	{Avro, `"bytes"`, "no length", ""},
	{Avro, `"boolean"`, "\x02", "boolean"},
	{Avro, `"int"`, "\x80\x80\x80\x80\x10", "out of range"},
	{Avro, `{"type":"enum","name":"E","symbols":["A"]}`, "\x02", "no symbol"},
	{Avro, linkedAvro, "\x02\x01", "field next: the union has no branch"},
	{Avro, linkedAvro, strings.Repeat("\x02", 2000) + "\x00", "levels deep"},
	{Avro, record(`{"name":"self","type":"R"}`), "", "levels deep"},
	{Avro, `{"type":"array","items":"int"}`, "\x03\x04\x02\x04\x02\x06\x00", ""},
	{Avro, `{"type":"array","items":"int"}`, "\x03\x02\x02\x04\x00", "size of a block"},
	{Avro, `{"type":"array","items":"null"}`, "\x14\x00", ""},
	{Avro, `{"type":"array","items":"null"}`, "\xfe\xff\xff\xff\xff\xff\xff\xff\x7f\x00", "too many values"},
	{Avro, `{"type":"map","values":"null"}`, "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00\x00", "too many values"},

	{Protobuf, nestedProto, "\x00\x0a\x05\x0a\x01k\x12\x00\x12\x04abcd\x15abcd", ""},
	{Protobuf, nestedProto, "\x00\x78\x01", ""},
	{Protobuf, nestedProto, "", "indexes"},
	{Protobuf, nestedProto, "\xfe\xff\xff\xff\x0f", "indexes"},
	{Protobuf, nestedProto, "\x02\x04", "no message at index [2]"},
	{Protobuf, nestedProto, "\x00\x12\x03abc", "p.M.r is truncated"},
	{Protobuf, nestedProto, "\x00\x1a\xff\xff\xff\xff\x0f", "p.M.next is truncated"},
	{Protobuf, nestedProto, "\x00\x18\x01", "wire type"},
	{Protobuf, nestedProto, "\x00\x00", "invalid tag"},
	{Protobuf, nestedProto, "\x04\x00\x04\x0a\x01\xff", "p.M.B.s is not valid UTF-8"},
	{Protobuf, nestedProto, "\x04\x00\x04\x08\x01", ""}, // C, if the map's entry type does not count
	{Protobuf, groupProto, "\x00\x0b\x10\x01\x0c\x1a\x01\xff", ""},
	{Protobuf, groupProto, "\x00\x0b\x0c", "required field M.G.a"},
	{Protobuf, groupProto, "\x00\x0b\x10\x01", "invalid tag"},
	{Protobuf, `edition = "2023"; message M { string s = 1; }`, "\x00\x0a\x01\xff", "not valid UTF-8"},
	{Protobuf, `edition = "2023"; message M { string s = 1 [features.utf8_validation = NONE]; }`, "\x00\x0a\x01\xff", ""},
	{Protobuf, `edition = "2023"; message M { map<string, bool> m = 1 [features.utf8_validation = NONE]; }`, "\x00\x0a\x03\x0a\x01\xff", ""},
	{Protobuf, `edition = "2023"; message M { M m = 1 [features.message_encoding = DELIMITED]; }`, "\x00" + strings.Repeat("\x0b", 200), "levels deep"},

	{JSON, `{"properties":{"a":{"type":"integer"}}}`, `{"a":"secret"}`, "property a: the value violates type"},
	{JSON, `{"required":["a"]}`, `{}`, "property a: the value violates required"},
	{JSON, `{"additionalProperties":false}`, `{"secret":1}`, "additionalProperties"},
	{JSON, `{}`, `{"secret":1} {}`, "invalid JSON at line 1, column 14"},
	{JSON, `{}`, "\"\xff\"", "UTF-8"},
	{JSON, `{"pattern":"^(?=.*\\d)(?!admin)\\p{L}+\\d$"}`, `"größe1"`, ""},
	{JSON, `{"pattern":"^(?=.*\\d)(?!admin)\\p{L}+\\d$"}`, `"admin1"`, "pattern"},
	{JSON, `{"pattern":"^[\\w-.]+\\_\\/\\u00fc(?<n>\\-)$"}`, `"a-._/ü-"`, ""},
	{JSON, `{"pattern":"^\\p{Alpha}[\\p{Digit}_]+\\[\\P{Upper}\\\\p{Space}$"}`, `"a1_[ü\\p{Space}"`, ""},
	{JSON, `{"pattern":"\\p{Alpha}"}`, `"ü"`, "pattern"},
	{JSON, `{"pattern":"^a$"}`, `"a\n"`, "pattern"},
	{JSON, `{"prefixItems":[false]}`, `[1]`, ""}, // draft 7 by default
	{JSON, `{` + modern + `,"prefixItems":[false]}`, `[1]`, "accepts nothing"},
	{JSON, `{"$schema":"http://json-schema.org/draft-04/schema#","minimum":1,"exclusiveMinimum":true}`, `1`, "exclusiveMinimum"},
	{JSON, `{"type":"array","items":{"$ref":"#"}}`, `[[],[[1]]]`, "type"},
	{JSON, `{}`, strings.Repeat("[", 100_000), "levels deep"},
	{JSON, `{"multipleOf":3}`, `1e999999999`, "exponent"},
	{JSON, `{"allOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}]}`, nestedArrays, ""},
	{JSON, `{"not":{"allOf":[{"items":{"$ref":"#/not"}},{"items":{"$ref":"#/not"}}]}}`, nestedArrays, "violates not"},
	{JSON, `{"$schema":"https://json-schema.org/draft/2020-12/schema",` + doubling + `}`, nestedArrays, "too many steps"},
	{JSON, `{"$schema":"https://json-schema.org/draft/2020-12/schema","not":{` + doubling + `}}`, nestedArrays, "too many steps"},
}

// doubling doubles the work at each level of nestedArrays, because the verdicts of a $dynamicRef are not remembered.
const doubling = `"$dynamicAnchor":"a","allOf":[{"items":{"$dynamicRef":"#a"}},{"items":{"$dynamicRef":"#a"}}]`

var nestedArrays = strings.Repeat("[", 80) + strings.Repeat("]", 80)

func TestValidate(t *testing.T) {
	for _, c := range payloadCases {
		s, body := parse(t, c.kind, c.schema), []byte(c.body)
		err := s.Validate(Frame{}, body)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) || strings.Contains(fmt.Sprint(err), "secret") {
			t.Errorf("%s: %.50q: got %v, want %s", c.schema, c.body, err, c.want)
		}
	}
}

func TestAPatternThatBacktracksTimesOut(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the timeout")
	}
	s := parse(t, JSON, `{"not":{"pattern":"^(?=(a|aa|a?)+\\1b)"}}`)
	if err := s.Validate(Frame{}, []byte(`"`+strings.Repeat("a", 200)+`cb"`)); !errors.Is(err, ErrLimit) {
		t.Errorf("got %v", err)
	}
}

func TestFramesAndRecordNames(t *testing.T) {
	const guid, guidText, id = "0123456789abcdef", "30313233-3435-3637-3839-616263646566", "\x00\x00\x00\x01\x02"
	for _, c := range []struct {
		kind                       Type
		schema, header, data, want string
	}{
		{Avro, `{"type":"record","name":"R","namespace":"a.b","fields":[]}`, "", id, "258 a.b.R"},
		{Avro, `"string"`, "", "\x01" + guid + "\x00", guidText + " string"},
		{Avro, `"string"`, "\x01" + guid, id, guidText + " string"},
		{JSON, `{"title":"Order"}`, id, "{}", "258 Order"},
		{JSON, `{}`, id, "{}", "no title"},
		{Protobuf, nestedProto, "", id + "\x00", "258 p.M"},
		{Protobuf, nestedProto, "", id + "\x02\x02", "258 p.N"},
		{Protobuf, nestedProto, "", id + "\x04\x00\x00", "258 p.M.A"},
		{Protobuf, nestedProto, "", id + "\x04\x00\x02", "258 p.M.B"}, // the map's entry type does not count
		{Protobuf, nestedProto, "", id + "\x04\x00\x06", "258 p.M.C"},
		{Protobuf, nestedProto, "\x01" + guid + "\x02\x02", "\x08\x01", guidText + " p.N"},
		{Protobuf, nestedProto, "\x01" + guid, "", guidText + " p.M"},
		{Protobuf, proto3 + `enum E { A = 0; }`, "", id + "\x00", "no message"},
		{Avro, `"int"`, "", id[:4], ErrNoFrame.Error()},
		{Avro, `"int"`, "", "\x00\x00\x00\x00\x00", ErrNoFrame.Error()},
		{Avro, `"int"`, "", "\x00\xff\x00\x00\x01", ErrNoFrame.Error()},
		{Avro, `"int"`, "\x02", id, ErrNoFrame.Error()},
	} {
		var header []byte
		if c.header != "" {
			header = []byte(c.header)
		}
		f, body, frameErr := ParseFrame(header, []byte(c.data))
		name, err := parse(t, c.kind, c.schema).RecordName(f, body)
		got := f.String() + " " + name
		if err = errors.Join(frameErr, err); err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q, %q: got %s, %v; want %s", c.header, c.data, got, err, c.want)
		}
	}
	if got := string(AppendPrefix(nil, 258)); got != id {
		t.Errorf("the prefix is %q", got)
	}
}

func TestCheckingARecordDoesNotAllocate(t *testing.T) {
	for s, body := range map[*Schema]string{
		parse(t, Avro, linkedAvro):      "\x02\x02\x00",
		parse(t, Protobuf, nestedProto): "\x00\x0a\x05\x0a\x01k\x12\x00\x12\x04abcd",
		parse(t, Protobuf, nestedProto): "\x04\x00\x04\x0a\x01x",
	} {
		data := append(AppendPrefix(nil, 1), body...)
		if n := testing.AllocsPerRun(10, func() {
			f, body, frameErr := ParseFrame(nil, data)
			_, nameErr := s.RecordName(f, body)
			if err := errors.Join(frameErr, nameErr, s.Validate(f, body)); err != nil {
				t.Fatal(err)
			}
		}); n > 0 {
			t.Errorf("%s: %v allocations", s.Type(), n)
		}
	}
}

func FuzzValidate(f *testing.F) {
	var schemas []*Schema
	for i, c := range payloadCases {
		schemas = append(schemas, parse(f, c.kind, c.schema))
		f.Add(uint(i), []byte(nil), append(AppendPrefix(nil, 1), c.body[:min(len(c.body), 200)]...))
	}
	f.Fuzz(func(t *testing.T, i uint, header, data []byte) {
		if len(header) == 0 {
			header = nil
		}
		frame, body, err := ParseFrame(header, data)
		if err != nil {
			return
		}
		s := schemas[i%uint(len(schemas))]
		if _, nameErr := s.RecordName(frame, body); s.Validate(frame, body) == nil && nameErr != nil && s.Type() != JSON {
			t.Errorf("a valid record has no name: %v", nameErr)
		}
	})
}
