package registry

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

const (
	keyStart = `syntax = "proto3"; package shop; message K { `
	// Confluent prints a oneof after the other fields.
	keyWithOneof        = keyStart + `oneof id { int32 number = 1; string name = 2; } string tenant = 3; }`
	keyWithOneofPrinted = keyStart + `string tenant = 3; oneof id { int32 number = 1; string name = 2; } }`
)

func TestACopiedKeyKeepsItsIDInFurtherSubjects(t *testing.T) {
	for _, c := range []struct{ kind, sent, stored string }{
		{"PROTOBUF", keyWithOneof, keyWithOneofPrinted},
		{"PROTOBUF", descriptorOf(t, keyWithOneof), keyWithOneofPrinted},
		{"JSON", `{"type":"number","minimum":0.0000001}`, `{"type":"number","minimum":1E-7}`},
		{"AVRO", `{"type":"fixed","name":"K","size":1,"aliases":["z","b"]}`, `{"type":"fixed","name":"K","size":1,"aliases":["b","z"]}`},
	} {
		kind := fmt.Sprintf(`"schemaType":%q`, c.kind)
		script(t,
			`PUT /mode {"mode":"IMPORT"}`, `{}`,
			register("old-key", c.stored, kind, `"id":1,"copied":true`), `{"id":1}`,
			`PUT /mode {"mode":"READWRITE"}`, `{}`,
			register("new-value", c.sent, kind), `{"id":2}`,
			"DELETE /subjects/old-key", `[1]`,
			register("old-key", c.sent, kind), `{"id":1,"version":2}`,
			register("new-key", c.sent, kind), `{"id":1,"version":1}`,
			register("new-key", c.sent, kind), `{"id":1,"version":1}`,
			"POST /subjects/new-key "+body(c.sent, kind), `{"id":1}`,
			register("owned-key", c.sent, kind, `"metadata":{"properties":{"owner":"shop"}}`), `{"id":3}`,
		)
	}
}

func TestAKeyDoesNotAdoptTheVersionPropertyOfAnotherSubject(t *testing.T) {
	script(t,
		register("audit-key", `"int"`, `"version":1`), `{"id":1}`,
		register("orders-key", `"int"`), `{"id":2}`,
		register("payments-key", `"int"`), `{"id":2}`,
	)
}

func TestEachSpellingOfACopiedKeyKeepsItsIDInFurtherSubjects(t *testing.T) {
	const relative, full = keyStart + `E e = 1; } enum E { X = 0; }`, keyStart + `.shop.E e = 1; } enum E { X = 0; }`
	script(t, append(copyProtobuf("old-key", relative, full),
		register("a-key", relative, typeProtobuf), `{"id":1}`,
		register("b-key", full, typeProtobuf), `{"id":2}`,
		"POST /subjects/a-key "+body(full, typeProtobuf), `{"id":1}`, // a deserializer sends the text that ID 1 is served with
		register("a-key", full, typeProtobuf), `{"id":2,"version":2}`,
		register("a-key", full, typeProtobuf), `{"id":2,"version":2}`,
		register("a-key", relative, typeProtobuf), `{"id":1,"version":1}`,
		"POST /subjects/a-key "+body(relative, typeProtobuf), `{"id":1}`,
		"POST /subjects/b-key "+body(relative, typeProtobuf), `{"id":2}`,
	)...)
}

func TestAKeyOfRelease040KeepsItsIDInFurtherSubjects(t *testing.T) {
	const uses = "  .shop.Order.Paid paid = 2;\n  .shop.Order.Refunded refunded = 3;\n"
	used := strings.Replace(orderOfJava, "labels = 1;", "labels = 1;"+uses, 1)
	r := newRigOfRelease040(t)
	r.store.records["schema/3/"] = []byte(body(orderHeader+labelsField+uses+printedEvents+"}\n", typeProtobuf,
		`"guid":"c962c35a-e92e-7084-60da-506d63d0539c"`))
	r.store.records["counter/0/"] = []byte(`{"lastId":3}`)
	r.store.records["version/1/top-key"] = []byte(`{"id":3}`)
	r.store.records["version/1/nested-key"] = []byte(`{"id":1}`)
	r.store.records["version/1/cart-key"] = []byte(`{"id":2}`)
	r.store.load(t)
	r.want(register("a-key", used, typeProtobuf), `{"id":3}`)
	r.want(register("go-key", printedByGo("Paid paid = 2;", "Refunded refunded = 3;"), typeProtobuf), `{"id":3}`)

	// The records of nested messages need an unambiguous text.
	r.want(register("b-key", orderOfJava, typeProtobuf), `{"id":4}`)
	r.want(register("order.proto", orderOfJava, typeProtobuf), `{"id":4,"version":2}`)
	r.want(register("c-key", cartSource, typeProtobuf, orderReference("2")), `{"id":2}`)

	// An operator replaces the ambiguous version.
	r.want("DELETE /subjects/top-key", `[1]`)
	r.want(register("top-key", orderHeader+labelsField+uses+printedEvents+"} // the file", typeProtobuf), `{"id":5}`)
}

func TestGosSerializerDoesNotAdoptTheOrderOfAnotherSubject(t *testing.T) {
	const uses = "Paid paid = 2; Refunded refunded = 3;"
	script(t,
		register("a-key", strings.Replace(orderWithMapLast, "labels = 1;", "labels = 1; "+uses, 1), typeProtobuf), `{"id":1}`,
		register("b-key", printedByGo("Paid paid = 2;", "Refunded refunded = 3;"), typeProtobuf), `{"id":2}`,
		register("c-key", printedByGo("Paid paid = 2;", "Refunded refunded = 3;"), typeProtobuf), `{"id":2}`,
	)
}

func TestASharedKeyGrantsNoOtherReferences(t *testing.T) {
	r := newRigOfRelease040(t)
	r.store.records["version/1/cart-key"] = []byte(`{"id":2}`)
	r.store.load(t)
	r.want(register("order.proto", orderOfJava, typeProtobuf), `{"id":3,"version":2}`)
	r.want(register("shop-value", cartSource, typeProtobuf, orderReference("2")), `{"id":4}`)
	r.actAs("shop", permission{acl.Write, "shop"})
	r.want(register("shop-key", cartSource, typeProtobuf, orderReference("2")), `{"id":4}`)
	r.want("GET /subjects/order.proto/versions/1", 40301)
}

func TestAKeyThatIsDeletedDuringARegistrationIsNotShared(t *testing.T) {
	r := newRig(t)
	r.want(register("a-key", keyWithOneofPrinted, typeProtobuf), `{"id":1}`)
	r.store.beforeUpdate = func() {
		r.want("DELETE /subjects/a-key", `[1]`)
		r.want("DELETE /subjects/a-key?permanent=true", `[1]`)
	}
	r.want(register("b-key", keyWithOneof, typeProtobuf), `{"id":2}`)
	r.want("GET /schemas/ids/1", 40403)
}

func TestAKeyPrefersTheIDOfItsExactSpelling(t *testing.T) {
	for _, c := range []struct{ kind, first, second string }{
		{"AVRO", `{"type":"fixed","name":"K","size":1,"a":1,"b":2}`, `{"type":"fixed","name":"K","size":1,"b":2,"a":1}`},
		{"JSON", `{"type":"string","title":"K"}`, `{"title":"K","type":"string"}`},
	} {
		kind := fmt.Sprintf(`"schemaType":%q`, c.kind)
		script(t,
			`PUT /mode {"mode":"IMPORT"}`, `{}`,
			register("a-key", c.first, kind, `"id":1,"copied":true`), `{"id":1}`,
			register("b-key", c.second, kind, `"id":2,"copied":true`), `{"id":2}`,
			`PUT /mode {"mode":"READWRITE"}`, `{}`,
			register("a-repartition-key", c.first, kind), `{"id":1}`,
			register("b-repartition-key", c.second, kind), `{"id":2}`,
		)
	}
}

// normalizing returns a registration with normalization.
func normalizing(subject, text string, more ...string) string {
	return "POST /subjects/" + subject + "/versions?normalize=true " + body(text, more...)
}

func TestANormalizingProducerKeepsItsCopiedIDBesideTheFile(t *testing.T) {
	const avro = `{"type":"record","name":"K","fields":[{"name":"w","type":"double","default":%s}]}`
	for _, c := range []struct{ kind, file, normal string }{
		{"PROTOBUF", keyStart + `int32 b = 2; int32 a = 1; }`, keyStart + `int32 a = 1; int32 b = 2; }`},
		{"AVRO", fmt.Sprintf(avro, "0"), fmt.Sprintf(avro, "0.0")},
	} {
		kind := fmt.Sprintf(`"schemaType":%q`, c.kind)
		script(t,
			`PUT /mode {"mode":"IMPORT"}`, `{}`,
			register("old-key", c.file, kind, `"id":1,"copied":true`), `{"id":1}`,
			register("old-key", c.normal, kind, `"id":2,"copied":true`), `{"id":2}`,
			register("unused-key", c.file, kind, `"id":1,"copied":true`), `{"id":1}`,
			`PUT /mode {"mode":"READWRITE"}`, `{}`,
			normalizing("old-key", c.file, kind), `{"id":2}`,
			register("new-key", c.file, kind), `{"id":1}`,
			"POST /subjects/new-key?normalize=true "+body(c.file, kind), 40403,
			normalizing("new-key", c.file, kind), `{"id":2,"version":2}`,
			normalizing("new-key", c.file, kind), `{"id":2,"version":2}`,
			"POST /subjects/new-key?normalize=true "+body(c.file, kind), `{"id":2}`,
			register("new-key", c.file, kind), `{"id":1}`,
			normalizing("further-key", c.file, kind), `{"id":2}`,
			`PUT /mode/unused-key {"mode":"READONLY"}`, `{}`,
			normalizing("unused-key", c.file, kind), `{"id":1}`,
			"DELETE /mode/unused-key", `{}`,
			normalizing("unused-key", c.normal, kind), `{"id":2}`,
			normalizing("unused-key", c.file, kind), `{"id":2}`,
		)
	}
}

func TestALaterRegistrationDoesNotChangeTheIDOfKarapacesKey(t *testing.T) {
	const file = keyStart + `int32 b = 2; int32 a = 1; }`
	script(t, append(copyProtobuf("old-key", file),
		register("other-key", keyStart+`int32 a = 1; int32 b = 2; }`, typeProtobuf), `{"id":2}`,
		normalizing("old-key", file, typeProtobuf), `{"id":1}`,
	)...)
}

func TestAnotherCopiedFileDoesNotChangeTheIDOfKarapacesKey(t *testing.T) {
	const file = keyStart + `int32 b = 2; int32 a = 1; }`
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("old-key", file, typeProtobuf, `"id":1,"copied":true`), `{"id":1}`,
		register("other-key", keyStart+`int32 a = 1; int32 b = 2; }`, typeProtobuf, `"id":2,"copied":true`), `{"id":2}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
		normalizing("old-key", file, typeProtobuf), `{"id":1}`,
	)
}

func TestANormalizedJSONKeyHasOneIDInAllSubjects(t *testing.T) {
	const kind, file = `"schemaType":"JSON"`, `{"type":"object","title":"K"}`
	script(t,
		register("a-key", file, kind), `{"id":1}`,
		normalizing("a-key", file, kind), `{"id":2}`,
		normalizing("b-key", file, kind), `{"id":2}`,
	)
	const exact, rounded = `{"type":"integer","maximum":123456789012345678901234567890}`, `{"maximum":1.2345678901234568e+29,"type":"integer"}`
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("a-key", rounded, kind, `"id":1,"copied":true,"sorted":true`), `{"id":1}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
		normalizing("a-key", exact, kind), `{"id":1}`,
		normalizing("b-key", exact, kind), `{"id":1,"version":1}`,
		normalizing("b-key", exact, kind), `{"id":1,"version":1}`,
	)
}

func TestACopiedKeyKeepsItsIDInASubjectThatInheritsNothingInConfluent(t *testing.T) {
	const metadata, normalize = `{"defaultMetadata":{"properties":{"owner":"shop"}}}`, `{"normalize":true}`
	for _, c := range []struct{ kind, text, global string }{
		{"AVRO", `"int"`, metadata},
		{"PROTOBUF", keyWithOneofPrinted, metadata},
		{"JSON", `{"type":"object","title":"K"}`, metadata},
		{"JSON", `{"type":"object","title":"K"}`, normalize},
	} {
		kind := fmt.Sprintf(`"schemaType":%q`, c.kind)
		script(t,
			`PUT /mode {"mode":"IMPORT"}`, `{}`,
			register("old-key", c.text, kind, `"id":1,"copied":true`), `{"id":1}`,
			`PUT /mode {"mode":"READWRITE"}`, `{}`,
			"PUT /config "+c.global, `{}`,
			`PUT /config/old-key {"compatibility":"FULL"}`, `{}`,
			`PUT /config/new-key {"compatibility":"FULL"}`, `{}`,
			register("inheriting-key", c.text, kind), `{"id":2}`,
			register("old-key", c.text, kind), `{"id":1}`,
			register("new-key", c.text, kind), `{"id":1,"version":1}`,
			register("new-key", c.text, kind), `{"id":1,"version":1}`,
			"POST /subjects/new-key "+body(c.text, kind), `{"id":1}`,
		)
	}
}

func TestEachSpellingOfACopiedKeyKeepsItsIDAfterASoftDeletion(t *testing.T) {
	const header = "syntax = \"proto3\";\npackage shop;\n\n"
	const message = "message K {\n  %s e = 1;\n}\nenum E {\n  X = 0;\n}\n"
	const multiple, named = "option java_multiple_files = true;\n", "option java_package = \"a\";\n"
	for _, spellings := range [][2]string{
		{header + fmt.Sprintf(message, "E"), header + fmt.Sprintf(message, ".shop.E")},
		{header + multiple + named + fmt.Sprintf(message, "int32"), header + named + multiple + fmt.Sprintf(message, "int32")},
	} {
		for first := range spellings {
			steps := append(copyProtobuf("old-key", spellings[:]...), register("joined-key", spellings[1], typeProtobuf), `{"id":2}`,
				register("joined-key", spellings[0], typeProtobuf), `{"id":1}`)
			for round, subject := range []string{"old-key", "old-key", "new-key", "new-key"} {
				for _, i := range []int{first, first, 1 - first, 1 - first, first} {
					steps = append(steps, register(subject, spellings[i], typeProtobuf), fmt.Sprintf(`{"id":%d}`, i+1))
				}
				steps = append(steps, "DELETE /subjects/"+subject, []string{`[1,2]`, `[3,4]`}[round%2])
			}
			script(t, steps...)
		}
		script(t, append(copyProtobuf("only-key", spellings[:]...),
			"DELETE /subjects/only-key", `[1,2]`,
			register("only-key", spellings[0], typeProtobuf), `{"id":1}`,
			register("only-key", spellings[1], typeProtobuf), `{"id":2}`,
			register("only-key", spellings[0], typeProtobuf), `{"id":1}`,
			register("only-key", spellings[1], typeProtobuf), `{"id":2}`,
		)...)
	}
}

func TestASoftDeletionRetiresOneSpellingOfACopiedKey(t *testing.T) {
	const avro = `{"type":"record","name":"K","fields":[{"name":"w","type":"double","default":%s}]}`
	whole, fraction := fmt.Sprintf(avro, "0"), fmt.Sprintf(avro, "0.0")
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("a-key", whole, `"id":1,"copied":true`), `{"id":1}`,
		register("a-key", fraction, `"id":2,"copied":true`), `{"id":2}`,
		register("b-key", fraction, `"id":2,"copied":true`), `{"id":2}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
		normalizing("a-key", whole), `{"id":2}`,
		"DELETE /subjects/a-key/versions/2", `2`,
		normalizing("a-key", whole), `{"id":1}`,
		normalizing("a-key", whole), `{"id":1}`,
		"POST /subjects/a-key?normalize=true "+body(whole), `{"id":1}`,
	)
}

func TestEachSpellingOfACopiedKeyOutlastsItsCopiedSubject(t *testing.T) {
	const relative, full = keyStart + `E e = 1; } enum E { X = 0; }`, keyStart + `.shop.E e = 1; } enum E { X = 0; }`
	script(t, append(copyProtobuf("old-key", relative, full),
		register("a-key", relative, typeProtobuf), `{"id":1}`,
		register("b-key", full, typeProtobuf), `{"id":2}`,
		"DELETE /subjects/old-key", `[1,2]`,
		"DELETE /subjects/old-key?permanent=true", `[1,2]`,
		register("old-key", relative, typeProtobuf), `{"id":1}`,
		register("old-key", full, typeProtobuf), `{"id":2}`,
	)...)
}

func TestConcurrentRegistrationsGiveAKeyOneID(t *testing.T) {
	const key = `{"type":"record","name":"K","fields":[],"connect.version":1,"connect.name":"K"}`
	for name, c := range map[string]struct {
		slow, fast string
		inValue    bool
	}{
		"the normalizing subject is first":  {slow: "new-key", fast: "old-key"},
		"the normalizing subject is second": {slow: "old-key", fast: "new-key"},
		"a value already has the schema":    {slow: "old-key", fast: "new-key", inValue: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.want(`PUT /config/old-key {"normalize":true}`, `{}`)
			if c.inValue {
				r.want(register("a-value", key), `{"id":1}`)
			}
			r.store.beforeUpdate = func() { r.want(register(c.fast, key), `{"id":1}`) }
			r.want(register(c.slow, key), `{"id":1}`)
		})
	}
}

func TestANormalizingLookupPrefersTheNormalFormWithRespelledNumbers(t *testing.T) {
	const kind, sent = `"schemaType":"JSON"`, `{"type":"number","maximum":1e3}`
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("a-key", `{"maximum":1E+3,"type":"number"}`, kind, `"id":1,"copied":true`), `{"id":1}`,
		register("a-key", `{"type":"number","maximum":1E+3}`, kind, `"id":2,"copied":true`), `{"id":2}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
		"POST /subjects/a-key?normalize=true "+body(sent, kind), `{"id":1}`,
		normalizing("a-key", sent, kind), `{"id":1}`,
		"POST /subjects/a-key "+body(sent, kind), `{"id":2}`,
	)
}
