package schema

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

// repeat joins n copies of a format, in which %[1]d is the number of the copy and %[2]d that of the next.
func repeat(n int, format, separator string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format+"%.0[3]s", i+1, i+2, "")
	}
	return strings.Join(parts, separator)
}

func TestInvalidSchemas(t *testing.T) {
	for _, c := range []struct {
		kind       Type
		text, want string
	}{
		{Avro, " \n", "empty"},
		{"XML", "<a/>", "unknown schema type"},
		{Avro, `{"type":"record"`, "invalid JSON at line 1, column 17, where the text ends too early"},
		{Avro, `"int" "int"`, "invalid JSON at line 1, column 7"},
		{Avro, "/* a\r\n b */ {\r\n\t\"größe\": 1,}", "invalid JSON at line 3, column 13"},
		{Avro, "\xff\xfe\"\x00", "UTF-8"},
		{Avro, `"Other"`, `unknown type "Other"`},
		{Avro, `{"type":{"type":"int"}}`, "expected a type"},
		{Avro, `["int","int"]`, "twice"},
		{Avro, `[[]]`, "another union"},
		{Avro, `{"type":"array"}`, `no "items"`},
		{Avro, `{"type":"fixed","name":"F","size":-1}`, "size"},
		{Avro, `{"type":"enum","name":"E","symbols":["A"],"default":"B"}`, "default"},
		{Avro, record(`{"name":1,"type":"int"}`), "has no name"},
		{Avro, `{"type":"enum","name":"E","symbols":[1]}`, "not a string"},
		{Avro, record(`{"name":"a","type":"int"},{"name":"a","type":"int"}`), "twice"},
		{Avro, record(`{"name":"a","type":` + record("") + `}`), "two different definitions"},
		{Protobuf, "message", "syntax error"},
		{Protobuf, "AAAA", "expected the text"},
		{Protobuf, proto3 + `message M { Other a = 1; }`, "unknown type Other"},
		{Protobuf, proto3 + `message M { int32 a = 1; int32 b = 1; }`, "same tag"},
		{Protobuf, proto3 + `import "default";`, "cannot import"},
		{JSON, `[]`, "must be an object"},
		{JSON, `{"type":"text"}`, "not one of"},
		{JSON, `{"properties":{"a":1}}`, "properties/a must be an object"},
		{JSON, `{"required":true}`, "must be an array"},
		{JSON, `{"multipleOf":0}`, "positive"},
		{JSON, `{"maxLength":1.5}`, "must be an integer"},
		{JSON, `{"pattern":"("}`, "invalid pattern"},
		{JSON, `{"$ref":"#/definitions/none"}`, "points to nothing"},
		{JSON, `{"items":{"$ref":"#/$defs/a"},"$defs":{"a":{"not":{"$ref":"#/$defs/b"}},"b":{"type":"text"}}}`, "not one of"},
		{JSON, `{"items":{"$ref":"#a"},"definitions":{"a":{"$id":"#a","required":true}}}`, "must be an array"},
		{JSON, `{` + modern + `,"$dynamicRef":"b#a","$defs":{"a":{"$dynamicAnchor":"a","not":1},"b":{"$id":"b","$dynamicAnchor":"a"}}}`, "must be an object"},
		{JSON, `{"if":{},"then":1}`, "must be an object"},
		{JSON, `{"$ref":"#"}`, "back to itself"},
		{JSON, `{"$ref":"#/definitions/a","definitions":{"a":{"not":{"$ref":"#/definitions/b"}},"b":{"anyOf":[{"$ref":"#/definitions/a"}]}}}`, "back to itself"},
	} {
		if _, err := Parse(c.kind, c.text, nil); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", c.text, err, c.want)
		}
	}
	cycle := []Dependency{{Name: "a", Text: proto3 + `import "b";`}, {Name: "b", Text: proto3 + `import "a";`}}
	if _, err := Parse(Protobuf, proto3+`import "a";`, cycle); !strings.Contains(fmt.Sprint(err), "cycle") {
		t.Errorf("imports in a cycle: %v", err)
	}
}

// The targets are valid, so a schema would compile if they were read.
func TestReferencesReachNoFileAndNoServer(t *testing.T) {
	var connections atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("{}")) }))
	server.Config.ConnState = func(net.Conn, http.ConnState) { connections.Add(1) }
	server.Start()
	defer server.Close()
	dir := t.TempDir()
	t.Chdir(dir)
	if err := errors.Join(os.WriteFile("a.json", []byte("{}"), 0o600), os.WriteFile("a.proto", []byte(proto3+"message A {}"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, place := range []string{"", "./", filepath.ToSlash(dir) + "/", "file://" + filepath.ToSlash(dir) + "/", server.URL + "/"} {
		for text, kind := range map[string]Type{
			`{"$ref":"` + place + `a.json"}`:                                                  JSON,
			`{"$id":"` + place + `b.json","not":{"$ref":"a.json"}}`:                           JSON,
			`{` + modern + `,"$dynamicRef":"` + place + `a.json"}`:                            JSON,
			`{"$ref":"#/definitions/a","definitions":{"a":{"$ref":"` + place + `a.json#/"}}}`: JSON,
			proto3 + `import "` + place + `a.proto"; message M { A a = 1; }`:                  Protobuf,
		} {
			if _, err := Parse(kind, text, nil); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "reference") {
				t.Errorf("%s: %v", text, err)
			}
		}
		parse(t, JSON, `{"definitions":{"unused":{"$ref":"`+place+`a.json"}}}`)
		parse(t, JSON, `{"$schema":"`+place+`a.json"}`)
	}
	if n := connections.Load(); n > 0 {
		t.Errorf("%d connection events", n)
	}
}

func TestSchemasBeyondTheLimits(t *testing.T) {
	const deep = 20_000
	long := strings.Repeat("n", 100_000)
	var descriptor []byte
	for range 500 {
		descriptor = protowire.AppendBytes([]byte{3<<3 | 2}, descriptor)
	}
	descriptor[0] = 4<<3 | 2
	for name, c := range map[string]struct {
		kind Type
		text string
	}{
		"size":             {JSON, `{"title":"` + strings.Repeat("x", MaxSize) + `"}`},
		"arrays":           {Avro, strings.Repeat(`{"type":"array","items":`, deep) + `"int"` + strings.Repeat("}", deep)},
		"forward names":    {Avro, "[" + repeat(100, `{"type":"record","name":"R%[1]d","fields":[{"name":"a","type":"R%[2]d"}]}`, ",") + `,{"type":"fixed","name":"R101","size":1}]`},
		"namespace":        {Avro, `{"type":"record","name":"R","namespace":"` + long + `","fields":[` + repeat(1000, `{"name":"f%[1]d","type":"T%[1]d"}`, ",") + `]}`},
		"messages":         {Protobuf, proto3 + strings.Repeat("message M {", deep) + strings.Repeat("}", deep)},
		"option value":     {Protobuf, proto3 + "option (a) = " + strings.Repeat("{a:", deep) + "1" + strings.Repeat("}", deep) + ";"},
		"option name":      {Protobuf, proto3 + "option (a)" + strings.Repeat(".a", deep) + " = 1;"},
		"message name":     {Protobuf, proto3 + "message " + long + " {" + repeat(1000, "message M%[1]d {}", "") + "}"},
		"descriptor":       {Protobuf, base64.StdEncoding.EncodeToString(descriptor)},
		"negations":        {JSON, strings.Repeat(`{"not":`, deep) + "{}" + strings.Repeat("}", deep)},
		"exponent":         {JSON, `{"maximum":1e999999999}`},
		"pattern":          {JSON, `{"pattern":"` + long + `"}`},
		"base of all $ids": {JSON, `{"$id":"` + long + `/","allOf":[` + repeat(1000, `{"$id":"%[1]d"}`, ",") + `]}`},
	} {
		var err error
		allocated := alloctest.Bytes(func() { _, err = Parse(c.kind, c.text, nil) })
		if !errors.Is(err, ErrLimit) || !errors.Is(err, ErrInvalid) || allocated > 20*alloctest.Allowed(len(c.text)) {
			t.Errorf("%s: %.200v, after allocating %d bytes", name, err, allocated)
		}
	}
}

func TestComparisonsAreBounded(t *testing.T) {
	// Each level uses the next twice, so the paths are too many to follow.
	shared := parse(t, JSON, `{"$ref":"#/definitions/1","definitions":{"61":{},`+
		repeat(60, `"%[1]d":{"properties":{"a":{"$ref":"#/definitions/%[2]d"},"b":{"$ref":"#/definitions/%[2]d"}}}`, ",")+`}}`)
	if messages := conflicts(t, shared, shared); messages != nil {
		t.Error(messages)
	}
	union := func(prefix string) *Schema {
		return parse(t, Avro, "["+repeat(150, `{"type":"enum","name":"`+prefix+`%[1]d","symbols":[`+repeat(200, `"S%[1]d"`, ",")+`]}`, ",")+"]")
	}
	if messages, err := union("A").Check(t.Context(), Backward, []Version{{1, union("B")}}); !errors.Is(err, ErrLimit) {
		t.Errorf("got %d messages and %v", len(messages), err)
	}
}

func FuzzParse(f *testing.F) {
	for _, c := range identityCases {
		f.Add(string(c.kind), c.a, c.b)
		f.Add(string(c.kind), parse(f, c.kind, c.a).Format("serialized"), c.b)
	}
	for _, c := range compatibilityCases {
		f.Add(string(c.kind), c.reader, c.writer)
	}
	f.Fuzz(func(t *testing.T, kind, text, other string) {
		s, err := Parse(Type(kind), text, []Dependency{})
		if err != nil {
			if !errors.Is(err, ErrInvalid) {
				t.Fatal(err)
			}
			return
		}
		checkStable(t, s, nil)
		_ = s.Validate(Frame{}, []byte(other))
		if earlier, err := Parse(Type(kind), other, nil); err == nil {
			if _, err := s.Check(t.Context(), Full, []Version{{1, earlier}}); err != nil && !errors.Is(err, ErrLimit) {
				t.Fatal(err)
			}
		}
	})
}
