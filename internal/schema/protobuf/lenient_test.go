package protobuf

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

const (
	proto2 = `syntax = "proto2"; `
	proto3 = `syntax = "proto3"; `

	importsDescriptor = `import "google/protobuf/descriptor.proto"; `
	entryBody         = `{ option map_entry = true; string key = 1; string value = 2; }`
)

func mustParse(t *testing.T, text string, dependencies ...input.Dependency) *Schema {
	t.Helper()
	s, err := Parse(text, dependencies)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func served(t *testing.T, s *Schema) *descriptorpb.FileDescriptorProto {
	t.Helper()
	file := new(descriptorpb.FileDescriptorProto)
	data, err := base64.StdEncoding.DecodeString(s.Serialized())
	if err == nil {
		err = proto.Unmarshal(data, file)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// Confluent Schema Registry 8.1.1 accepts each of these texts, and its Java client builds a descriptor from it. The value is a
// part of the canonical text.
var irregularTexts = map[string]string{
	proto3 + `import "google/api/a.proto"; message M { string a = 1 [(google.api.a) = REQUIRED]; }`:         `[(google.api.a) = REQUIRED]`,
	proto3 + `import public "x.proto"; import "x.proto";`:                                                   `import public "x.proto"`,
	proto3 + `option (a.b) = { c: -1 d: [1, 2]; e < f: 'x' "y" > };`:                                        `{ c: -1, d: [1, 2], e: { f: "xy" } }`,
	proto3 + `message M { string a = 1 [(z) = "", (v).x.y = -1.5, other = true]; }`:                         `[other = true, (v).x.y = -1.5, (z) = ""]`,
	proto3 + `message M { repeated int32 a = 1 [packed = "true"]; }`:                                        `packed = "true"`,
	proto3 + `message M { string a = 1 [(confluent.field_meta) = { other: 1 }]; }`:                          `{ other: 1 }`,
	proto3 + `message M { string a = 1 [(M) = 1]; }`:                                                        `(M) = 1`,
	proto3 + `enum A { UNKNOWN = 0; M = 1; } enum B { UNKNOWN = 0; } message M {}`:                          "enum B {\n  UNKNOWN = 0;",
	proto3 + `enum A { X = 0; Y = 0; }`:                                                                     `Y = 0`,
	proto3 + `enum A { option allow_alias = true; X = 1; }`:                                                 `X = 1`,
	proto3 + `enum A { A_X = 0; X = 1; }`:                                                                   `A_X`,
	proto3 + `message M { int32 foo_bar = 1; int32 fooBar = 2; }`:                                           `fooBar`,
	proto3 + `message M { reserved 1 to 5, 3; reserved "a", "a", "b-c"; int32 a = 1; int32 b = 19000; }`:    `b = 19000`,
	proto2 + `message M { extensions 1 to 10, 5 to 20; optional int32 a = 1; reserved 7; }`:                 `5 to 20`,
	proto3 + `message M { int32 a = 1 [default = 1]; extensions 5; } extend M { int32 e = 5; }`:             `int32 e = 5`,
	proto2 + `message M { extensions 5; } extend M { required int32 e = 5; optional int32 f = 5; }`:         `required int32 e`,
	proto2 + `message M { optional bytes a = 1 [default = abc]; optional int32 b = 2 [default = "1"]; }`:    `default = abc`,
	proto3 + `message M { string a = 1 [jstype = JS_STRING]; int32 b = 2 [lazy = true]; }`:                  `lazy = true`,
	proto3 + `message M { oneof a { int32 a = 1; } oneof empty {} }`:                                        `oneof a`,
	proto3 + importsDescriptor + `message M { google.protobuf.FieldDescriptorProto.Type t = 1; }`:           `.Type t`,
	proto3 + `package my-db.shop; /* a-b */ message M { my-db.shop.M m = 1 [json_name = "a-b"]; M n = 2; }`: `.my-db.shop.M n`,

	// Only Confluent's grammar has these.
	proto3 + `option (a) = [1, 2]; message M { string a = 1 [(t) = ["x", { a: [1] b: c.D }], (u) = []]; }`: `(t) = ["x", { a: [1], b: c.D }]`,
	proto3 + `message M { string a = 1 [(t) = foo.Bar.BAZ, (u) = a-b, (v) = .a.B, (w) = -.5]; }`:           "(t) = foo.Bar.BAZ,\n    (u) = a-b,\n    (v) = .a.B",
	proto3 + `option features.field_presence = EXPLICIT; message M { int32 a = 1; }`:                       `EXPLICIT`,
	proto3 + `package a.1b; import c.proto; message M { .a.1b.M m = 08; }`:                                 `.a.1b.M m = 8`,
}

func TestIrregularTextsAreAccepted(t *testing.T) {
	for text, want := range irregularTexts {
		s := mustParse(t, text)
		if !s.Irregular() || !strings.Contains(s.Text(), want) {
			t.Errorf("%s\nbecomes %s\nwith Irregular() = %v; want %s", text, s.Text(), s.Irregular(), want)
		}
		if again := mustParse(t, s.Text()); again.Text() != s.Text() || mustParse(t, s.Normalized()).Text() != s.Normalized() {
			t.Errorf("%s\nbecomes %s", s.Text(), again.Text())
		}
		if _, err := Compile("a.proto", text, Imports(nil)); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestTheDefaultsThatSerializersSendEqualThoseOfTheFile(t *testing.T) {
	for sent, file := range map[string]string{
		`double a = 1 [default = NaN]`:       `double a = 1 [default = nan]`,
		"string a = 1 [default = \"\x001\"]": `string a = 1 [default = "\0001"]`,
	} {
		got, want := mustParse(t, proto2+"message M { optional "+sent+"; }"), mustParse(t, proto2+"message M { optional "+file+"; }")
		if got.Text() != want.Text() {
			t.Errorf("%q becomes %s, want %s", sent, got.Text(), want.Text())
		}
	}
}

func TestTextsThatNoClientDecodesAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		proto3 + `import "b.proto"; message M { B b = 1; }`:           "unknown type B; cannot import b.proto: the schema has no reference",
		proto3 + `enum A { X = 0; X = 1; }`:                           "already defined",
		proto3 + `enum A {}`:                                          "at least one value",
		proto3 + `message M { int32 a = 1 [(v) = 1]; int32 b = 1; }`:  "same tag",
		proto3 + `message M { int32 a-b = 1; }`:                       "hyphen",
		proto3 + `message M { required int32 a = 1; }`:                "required",
		proto3 + `message M { repeated string a = 1 [packed=true]; }`: "packed",
		proto2 + `message M { optional int32 a = 1 [default="x"]; }`:  "default of field a",
		`edition = "2023"; option features.field_presence = OFTEN;`:   "features",
	} {
		if _, err := Parse(text, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestTheFeaturesOfALanguageNeedNoReference(t *testing.T) {
	const text = `edition = "2023"; import "google/protobuf/java_features.proto"; option features.field_presence = IMPLICIT;
		option features.(pb.java).legacy_closed_enum = true; message M { int32 a = 1; }`
	s, err := Parse(text, nil)
	if err != nil {
		t.Fatal(err)
	}
	if s.File().Messages().Get(0).Fields().Get(0).HasPresence() || strings.Contains(s.Text(), "legacy_closed_enum") {
		t.Errorf("only the standard feature must remain in %s", s.Text())
	}
}

func TestDeclaredEntriesNeedNoParticularName(t *testing.T) {
	for declared, want := range map[string]string{
		`repeated labelsEntry labels = 1; message labelsEntry ` + entryBody: `map<string, string> labels = 1;`,
		`repeated E a = 1; repeated E b = 2; message E ` + entryBody:        `repeated E a = 1; repeated E b = 2; message E { string key = 1; string value = 2; }`,
	} {
		got := mustParse(t, proto3+"message M { "+declared+" }")
		if got.Text() != mustParse(t, proto3+"message M { "+want+" }").Text() || got.Irregular() {
			t.Errorf("%s becomes %s", declared, got.Text())
		}
	}
}

func TestTheDescriptorOfAnIrregularTextResolves(t *testing.T) {
	file := served(t, mustParse(t, proto3+`import "a.proto"; import public "google/protobuf/any.proto";
		message M { google.protobuf.Any a = 1 [(a) = 1, deprecated = true]; }`))
	if _, err := protodesc.NewFile(file, protoregistry.GlobalFiles); err != nil {
		t.Fatal(err)
	}
	options := file.GetMessageType()[0].GetField()[0].GetOptions()
	if !proto.Equal(options, &descriptorpb.FieldOptions{Deprecated: new(true)}) || fmt.Sprint(file.GetPublicDependency()) != "[0]" {
		t.Errorf("got %v", file)
	}
}

func TestEnumValuesMayRepeatAcrossFiles(t *testing.T) {
	color := input.Dependency{Name: "color.proto", Text: proto2 + `enum Color { UNKNOWN = 0; RED = 1; }`}
	s := mustParse(t, proto2+`import "color.proto"; enum Size { UNKNOWN = 5; } message M { optional Size a = 1 [default = UNKNOWN]; }`, color)
	if value := s.File().Messages().Get(0).Fields().Get(0).DefaultEnumValue(); value.Number() != 5 || value.Name() != "UNKNOWN" {
		t.Errorf("the default is %s = %d", value.Name(), value.Number())
	}
}

func TestConfluentsGrammarIsTranslated(t *testing.T) {
	for text, want := range map[string]string{
		`option java_package = "^\d\.\\d\n";`:                    `option java_package = "^d.\\d\n";`,
		"option java_package = 'a\nb';":                          `option java_package = "a\nb";`,
		`option (o) = { v: 1.5f, w: -10f };`:                     `option (o) = { v: 1.5, w: -10 };`,
		`message M { extensions 1 to 9; } extend M {}`:           `message M { extensions 1 to 9; }`,
		`message M { reserved 2, "b", "c", 5 to 7; }`:            `message M { reserved 2, 5 to 7; reserved "b", "c"; }`,
		`package a; message M { int32 package = 1; } package b;`: `package b; message M { int32 package = 1; }`,
	} {
		if got := mustParse(t, proto3+text); got.Text() != mustParse(t, proto3+want).Text() {
			t.Errorf("%s becomes %s", text, got.Text())
		}
	}
	_, err := Parse(proto3+"option a = 'x;\nmessage M { ' }", nil)
	if !strings.Contains(fmt.Sprint(err), "default:1:") {
		t.Errorf("the error has lost its place: %v", err)
	}
}

func TestAnImportFromTheCurrentDirectoryGetsTheNameOfItsReference(t *testing.T) {
	for _, name := range []string{"d.proto", "./d.proto"} {
		s, err := Parse(proto3+`import "./d.proto"; message M { D d = 1; }`, []input.Dependency{{Name: name, Text: proto3 + "message D {}"}})
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(s.Text(), `import "`+name+`";`) || s.Irregular() {
			t.Errorf("with the reference %s, irregular is %t, and the text is %s", name, s.Irregular(), s.Text())
		}
	}
}

func TestAShadowedTypeResolvesInAnOuterScope(t *testing.T) {
	const order = "message Order { message Item {} }"
	imported := input.Dependency{Name: "order.proto", Text: proto3 + "package shop; " + order}
	for rest, used := range map[string][]input.Dependency{order: nil, `import "order.proto";`: {imported}} {
		text := func(item string) string {
			return mustParse(t, proto3+"package shop; "+rest+" message Refund { message Order {} "+item+" item = 1; }", used...).Text()
		}
		if got, want := text("Order.Item"), text(".shop.Order.Item"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestATypeThatAPackageShadowsResolvesInAnOuterScope(t *testing.T) {
	money := input.Dependency{Name: "money.proto", Text: proto3 + "package common; message Money {}"}
	for pkg, other := range map[string]string{"shop.common": "", "shop": "package shop.common;", "shop.eu": "package shop; message common {}"} {
		text := func(name string) string {
			file := proto3 + "package " + pkg + `; import "money.proto"; import "other.proto"; message Order { ` + name + " total = 1; }"
			return mustParse(t, file, money, input.Dependency{Name: "other.proto", Text: proto3 + other}).Text()
		}
		if got, want := text("common.Money"), text(".common.Money"); got != want {
			t.Errorf("package %s: got %s, want %s", pkg, got, want)
		}
	}
}

func TestAnInnerTypeOfAPublicImportHidesAnOuterType(t *testing.T) {
	used := []input.Dependency{
		{Name: "outer.proto", Text: proto3 + "package common; message Money {}"},
		{Name: "inner.proto", Text: proto3 + "package shop.common; message Money {}"},
		{Name: "all.proto", Text: proto3 + `import public "inner.proto";`},
	}
	text := func(name string) string {
		return mustParse(t, proto3+`package shop; import "outer.proto"; import "all.proto"; message Order { `+name+" total = 1; }", used...).Text()
	}
	if got, want := text("common.Money"), text(".shop.common.Money"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAShadowedTypeResolvesInMethodsAndExtensions(t *testing.T) {
	const proto2 = `syntax = "proto2"; `
	base := input.Dependency{Name: "base.proto", Text: proto2 + "package common; message Base { extensions 100 to 200; }"}
	for _, use := range []string{"service Orders { rpc Put(NAME) returns (NAME); }", "extend NAME { optional int32 x = 100; optional NAME y = 101; }"} {
		text := func(name string) string {
			return mustParse(t, proto2+`package shop.common; import "base.proto"; message Order {} `+strings.ReplaceAll(use, "NAME", name), base).Text()
		}
		if got, want := text("common.Base"), text(".common.Base"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
