package registry

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

const (
	typeProtobuf = `"schemaType":"PROTOBUF"`

	orderEvents = `message Paid { int64 paid_cents = 1; } message Refunded { int64 refunded_cents = 1; }`
	orderSource = `syntax = "proto3"; package shop; message Order { map<string, string> labels = 1; ` + orderEvents + ` }`
	orderOfJava = `syntax = "proto3"; package shop; message Order { repeated .shop.Order.LabelsEntry labels = 1;
		message LabelsEntry { option map_entry = true; string key = 1; string value = 2; } ` + orderEvents + ` }`
	cartSource = `syntax = "proto3"; import "order.proto"; message Cart { shop.Order order = 1; }`

	printedEvents  = "  message Paid {\n    int64 paid_cents = 1;\n  }\n  message Refunded {\n    int64 refunded_cents = 1;\n  }\n"
	orderHeader    = "syntax = \"proto3\";\npackage shop;\nmessage Order {\n"
	labelsField    = "  map<string, string> labels = 1;\n"
	ambiguousOrder = orderHeader + labelsField + printedEvents + "}\n"
	resolvedOrder  = orderHeader + "  message MapEntryPlaceholder0 {\n  }\n" + printedEvents + labelsField + "}\n"
)

func lookUpProtobuf(subject, text string, members ...string) string {
	return "POST /subjects/" + subject + " " + body(text, append(members, typeProtobuf)...)
}

func orderReference(version string) string {
	return `"references":[{"name":"order.proto","subject":"order.proto","version":` + version + `}]`
}

func TestProtobufIndexesAfterAMap(t *testing.T) {
	script(t,
		register("a", orderSource, typeProtobuf), body(resolvedOrder, `"id":1`),
		register("a", orderOfJava, typeProtobuf), `{"id":1,"version":1}`,
		register("a", resolvedOrder, typeProtobuf), `{"id":1,"version":1}`,
		lookUpProtobuf("a", orderOfJava), `{"id":1}`,
		// Java's serializer would write the index of the placeholder.
		lookUpProtobuf("a?normalize=true", orderOfJava), 40403,
		"POST /subjects/a/versions?normalize=true "+body(orderOfJava, typeProtobuf), `{"id":2,"version":2}`,
		lookUpProtobuf("a?normalize=true", orderOfJava), `{"id":2}`,
		lookUpProtobuf("a", orderOfJava), `{"id":1}`,
	)
}

func TestNormalizationLeavesNoRecordTypeAmbiguous(t *testing.T) {
	script(t,
		"POST /subjects/a/versions?normalize=true "+body(orderSource, typeProtobuf), `{"id":1}`,
		"POST /subjects/a/versions?normalize=true "+body(orderSource, typeProtobuf), `{"id":1,"version":1}`,
		lookUpProtobuf("a?normalize=true", orderOfJava), `{"id":1}`,
		lookUpProtobuf("a", orderOfJava), 40403,
		`PUT /config/b {"normalize":true}`, `{}`,
		register("b", orderSource, typeProtobuf), body(resolvedOrder, `"id":2`),
		lookUpProtobuf("b", orderOfJava), `{"id":2}`,
		lookUpProtobuf("b", printedByGo()), `{"id":2}`,
	)
}

// printedByGo returns what Go's serializer sends for orderSource, wherever that has its map. The fields follow the map.
func printedByGo(fields ...string) string {
	members := strings.Join(append([]string{"map<string, string> labels = 1;"}, fields...), "\n\n  ")
	return "syntax = \"proto3\";\n\npackage shop;\n\nmessage Order {\n  " + members + "\n\n" + printedEvents + "}\n"
}

func TestGosSerializerGetsOnlyAKnownOrder(t *testing.T) {
	script(t,
		register("a", printedByGo(), typeProtobuf), 42201,
		register("a", orderWithMapLast, typeProtobuf), `{"id":1}`,
		register("a", printedByGo(), typeProtobuf), `{"id":1}`,
		"POST /subjects/a/versions?normalize=true "+body(printedByGo(), typeProtobuf), `{"id":1}`,
		register("a", printedByGo("map<int32, int32> counts = 2;"), typeProtobuf), 42201,
		// The writer may have been compiled from either version.
		register("a", orderSource, typeProtobuf), `{"id":2}`,
		register("a", printedByGo(), typeProtobuf), 42201,
		lookUpProtobuf("a", printedByGo()), 40403,
		"DELETE /subjects/a/versions/1", `1`,
		register("a", printedByGo(), typeProtobuf), `{"id":2}`,
		register("order.proto", printedByGo(), typeProtobuf), `{"id":3}`,
	)
}

func TestGosSerializerRegistersNestedTypesOfFields(t *testing.T) {
	sent := printedByGo("Paid paid = 2;", "Refunded refunded = 3;")
	script(t,
		register("a", sent, typeProtobuf), `{"id":1}`,
		register("a", sent, typeProtobuf), `{"id":1,"version":1}`,
		lookUpProtobuf("a", sent), `{"id":1}`,
		register("a", sent+"// the file", typeProtobuf), `{"id":2}`,
		register("a", sent, typeProtobuf), `{"id":2}`,
		lookUpProtobuf("a", sent), `{"id":2}`,
	)
}

func TestGosSerializerKeepsTheIDOfAKeyAndOfAnImport(t *testing.T) {
	sent := printedByGo("Paid paid = 2;", "Refunded refunded = 3;")
	for _, subject := range []string{"a-key", "order.proto"} {
		script(t,
			register(subject, sent, typeProtobuf), `{"id":1}`,
			register(subject, sent+"// the file", typeProtobuf), `{"id":2}`,
			register(subject, sent, typeProtobuf), `{"id":1}`,
			lookUpProtobuf(subject, sent), `{"id":1}`,
			"DELETE /subjects/"+subject+"/versions/1", `1`,
			register(subject, sent, typeProtobuf), `{"id":2}`,
		)
	}
}

func TestGosSerializerFindsTheFileOfAKeyWithANewImport(t *testing.T) {
	sent := strings.Replace(printedByGo("Paid paid = 2;", "Refunded refunded = 3;"), "message Order", "import \"d.proto\";\n\nmessage Order", 1)
	uses := func(version string) string {
		return typeProtobuf + `,"references":[{"name":"d.proto","subject":"d.proto","version":` + version + `}]`
	}
	script(t,
		register("d.proto", `message D {}`, typeProtobuf), `{"id":1}`,
		register("a-key", sent, uses("1")), `{"id":2}`,
		register("d.proto", `message D { optional int32 a = 1; }`, typeProtobuf), `{"id":3}`,
		register("a-key", sent+"// the file", uses("2")), `{"id":4}`,
		register("a-key", sent, uses("2")), `{"id":4}`,
		register("a-key", sent, uses("1")), `{"id":2}`,
	)
}

func TestAProducerDoesNotReturnToTheCopiedVersionThatItHasSuperseded(t *testing.T) {
	sent := body(descriptorOf(t, orderSource), typeProtobuf)
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("shop.Order.Paid", orderSource, typeProtobuf, `"id":1,"copied":true`), `{}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
		"POST /subjects/shop.Order.Paid/versions?normalize=true "+sent, `{"version":2}`,
		"POST /subjects/shop.Order.Paid/versions?normalize=true "+sent, `{"version":2}`,
		"POST /subjects/shop.Order.Paid?normalize=true "+sent, `{"version":2}`,
	)
}

func TestImportedProtobufIDsKeepTheirIndexes(t *testing.T) {
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("a", orderSource, typeProtobuf, `"id":1`), body("// Map entries have no index.\n"+ambiguousOrder),
		register("a", orderOfJava, typeProtobuf, `"id":2`), body(resolvedOrder),
		register("a", orderOfJava, typeProtobuf, `"id":2`), `{"version":2}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
		register("a", orderSource, typeProtobuf), `{"id":1}`,
		register("a", orderOfJava, typeProtobuf), `{"id":2}`,
		lookUpProtobuf("a", orderSource), `{"id":1}`,
		lookUpProtobuf("a", orderOfJava), `{"id":2}`,
		lookUpProtobuf("a?normalize=true", orderOfJava), `{"id":1}`,
	)
}

// serializedBy040 is the descriptor that release 0.4.0 serves for ambiguousOrder.
const serializedBy040 = "CgdkZWZhdWx0EgRzaG9wIs0BCgVPcmRlchIvCgZsYWJlbHMYASADKAsyFy5zaG9wLk9yZGVyLkxhYmVsc0VudHJ5UgZsYWJlbHMaOQoLTGFiZW" +
	"xzRW50cnkSEAoDa2V5GAEgASgJUgNrZXkSFAoFdmFsdWUYAiABKAlSBXZhbHVlOgI4ARolCgRQYWlkEh0KCnBhaWRfY2VudHMYASABKANSCXBh" +
	"aWRDZW50cxoxCghSZWZ1bmRlZBIlCg5yZWZ1bmRlZF9jZW50cxgBIAEoA1INcmVmdW5kZWRDZW50c2IGcHJvdG8z"

// newRigOfRelease040 has the records that release 0.4.0 wrote for orderOfJava and cartSource.
func newRigOfRelease040(t *testing.T) *rig {
	r := newRig(t)
	for key, value := range map[string]string{
		"schema/1/": body(ambiguousOrder, `"guid":"3b6401e1-574b-d1f2-fb7e-341a2e1992dc"`, typeProtobuf),
		"schema/2/": body("syntax = \"proto3\";\nimport \"order.proto\";\nmessage Cart {\n  .shop.Order order = 1;\n}\n",
			`"guid":"b962c35a-e92e-7084-60da-506d63d0539c"`, typeProtobuf, orderReference("1")),
		"counter/0/":            `{"lastId":2}`,
		"version/1/order.proto": `{"id":1,"ts":1798545054251}`,
		"version/1/carts":       `{"id":2,"ts":1798545054265}`,
	} {
		r.store.records[key] = []byte(value)
	}
	r.store.load(t)
	return r
}

func TestProtobufSchemasOfRelease040KeepTheirIDs(t *testing.T) {
	r := newRigOfRelease040(t)
	unchanged := body(ambiguousOrder, `"id":1`, `"guid":"3b6401e1-574b-d1f2-fb7e-341a2e1992dc"`)
	r.want("GET /schemas/ids/1", unchanged)
	r.want("GET /schemas/ids/1?format=serialized", body(serializedBy040))
	r.want(lookUpProtobuf("order.proto", orderOfJava), unchanged)
	r.want(lookUpProtobuf("order.proto?normalize=true", orderOfJava), unchanged)
	r.want(register("order.proto", orderSource, typeProtobuf), unchanged)
	r.want(register("order.proto", orderOfJava, typeProtobuf, `"id":1`), unchanged) // a copy is repeated

	r.want(`PUT /mode/order.proto {"mode":"READONLY"}`, `{}`)
	r.want(register("order.proto", orderOfJava, typeProtobuf), unchanged)
	r.want(`DELETE /mode/order.proto`, `{}`)

	r.want(register("order.proto", orderOfJava, typeProtobuf), body(resolvedOrder, `"id":3`, `"version":2`))
	r.want(lookUpProtobuf("order.proto", orderOfJava), `{"id":3}`)
	r.want(lookUpProtobuf("carts", cartSource, orderReference("2")), `{"id":2}`)
	r.want("GET /schemas/ids/1", unchanged)
}

func TestAProducerKeepsAVersionThatCannotBeSuperseded(t *testing.T) {
	const (
		base  = " message Base { extensions 100 to 200; } "
		group = " extend Base { optional group Extra = 100 {} } "
		order = ` message Order { repeated LabelsEntry labels = 1;
			message LabelsEntry { option map_entry = true; optional string key = 1; optional string value = 2; } message Paid {} } `
		stored = "syntax = \"proto2\";\nmessage Base {\n  extensions 100 to 200;\n}\nmessage Order {\n" + labelsField +
			"  message Paid {\n  }\n}\nextend .Base {\n  optional group Extra = 100 {\n  }\n}\n"
	)
	for name, test := range map[string]struct {
		sent    string
		prepare func(r *rig)
	}{
		"mirrored": {orderOfJava, func(r *rig) { r.unwritable = state.Errorf(state.CodeNotPermitted, "a copy") }},
		"full":     {orderOfJava, func(r *rig) { r.store.maxBytes = 1 }},
		"incompatible with an earlier version": {orderOfJava, func(r *rig) {
			r.store.records["schema/2/"] = []byte(body(strings.ReplaceAll(ambiguousOrder, "int64", "string"), typeProtobuf,
				`"guid":"b962c35a-e92e-7084-60da-506d63d0539c"`))
			r.store.records["version/1/a"] = []byte(`{"id":2}`)
			r.store.records["config/0/a"] = []byte(`{"compatibilityLevel":"BACKWARD_TRANSITIVE"}`)
		}},
		"group in an extension": {`syntax = "proto2";` + base + group + order, func(r *rig) {
			r.store.records["schema/1/"] = []byte(body(stored, typeProtobuf, `"guid":"3b6401e1-574b-d1f2-fb7e-341a2e1992dc"`))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRigOfRelease040(t)
			r.store.records["version/2/a"] = []byte(`{"id":1}`)
			test.prepare(r)
			r.store.load(t)
			r.want(register("a", test.sent, typeProtobuf), `{"id":1,"version":2}`)
		})
	}
}

func TestNormalizingSerializersShareAnImport(t *testing.T) {
	for _, sent := range [][2]string{{orderOfJava, serializedBy040}, {serializedBy040, orderOfJava}} {
		script(t,
			registerNormalized("order.proto", sent[0]), `{"id":1}`,
			lookUpProtobuf("order.proto?normalize=true", sent[1]), `{"id":1}`,
			registerNormalized("order.proto", sent[1]), `{"id":1,"version":1}`,
			registerNormalized("order-value", sent[0]), `{"id":1}`,
			lookUpProtobuf("order-value?normalize=true", sent[1]), 40403,
		)
	}
}

func TestAnImporterKeepsItsIDIfItsImportIsSuperseded(t *testing.T) {
	r := newRigOfRelease040(t)
	r.want(register("order.proto", orderOfJava, typeProtobuf), `{"id":3,"version":2}`)
	r.want(register("carts", cartSource, typeProtobuf, orderReference("2")), `{"id":2,"version":1}`)

	r.want(register("order.proto", orderOfJava+" message Other {}", typeProtobuf), `{"version":3}`)
	r.want(register("carts", cartSource, typeProtobuf, orderReference("3")), `{"version":2}`)
}

func TestAKeyKeepsItsIDUnlessItMayBeOfANestedMessage(t *testing.T) {
	const uses = "  .shop.Order.Paid paid = 2;\n  .shop.Order.Refunded refunded = 3;\n"
	used := strings.Replace(orderOfJava, "labels = 1;", "labels = 1;"+uses, 1)
	r := newRigOfRelease040(t)
	r.store.records["schema/3/"] = []byte(body(orderHeader+labelsField+uses+printedEvents+"}\n", typeProtobuf,
		`"guid":"c962c35a-e92e-7084-60da-506d63d0539c"`))
	r.store.records["counter/0/"] = []byte(`{"lastId":3}`)
	r.store.records["version/1/top-key"] = []byte(`{"id":3}`)
	r.store.records["version/1/top-value"] = []byte(`{"id":3}`)
	r.store.records["version/1/nested-key"] = []byte(`{"id":1}`)
	r.store.load(t)
	r.want(register("top-key", used, typeProtobuf), `{"id":3,"version":1}`)
	r.want(register("top-value", used, typeProtobuf), `{"id":4,"version":2}`)
	r.want(register("top-key", used, typeProtobuf), `{"id":3,"version":1}`)
	r.want(register("nested-key", orderOfJava, typeProtobuf), `{"id":5,"version":2}`)
}

func TestAnEarlierProtobufVersionIsNotSuperseded(t *testing.T) {
	r := newRigOfRelease040(t)
	r.want(register("order.proto", orderOfJava+" message Other {}", typeProtobuf), `{"version":2}`)
	r.want(register("order.proto", orderOfJava, typeProtobuf), `{"id":1,"version":1}`)
}

func TestProtobufTextsSuitRelease040UntilTheUpgradeEnds(t *testing.T) {
	r := newRigOfRelease040(t)
	r.mixed = true
	irregular := strings.Replace(orderSource, "labels = 1", "labels = 1 [(undeclared) = 1]", 1)
	r.want(register("order.proto", orderOfJava, typeProtobuf), `{"id":1}`)
	r.want(register("a", orderOfJava, typeProtobuf), `{"id":1}`)
	r.want(register("b", irregular, typeProtobuf), 42205)
	r.want(`PUT /mode/c {"mode":"IMPORT"}`, `{}`)
	r.want(register("c", orderOfJava, typeProtobuf, `"id":7`), 42205)
	r.want(register("c", orderSource, typeProtobuf, `"id":7`), 42205)
	r.want(register("c", orderOfJava, typeProtobuf, `"id":1`), `{"id":1}`)
	r.mixed = false
	r.want(register("b", irregular, typeProtobuf), `{"id":3}`)
	r.want(lookUpProtobuf("b", irregular), `{"id":3}`)
}

func TestALookupFindsWhatKarapaceHasKept(t *testing.T) {
	const (
		start = `syntax = "proto3"; package shop; message Order { repeated .shop.Order.LabelsEntry labels = 1; `
		entry = `message LabelsEntry { string key = 1; string value = 2; } `
	)
	script(t,
		register("a", start+entry+orderEvents+"}", typeProtobuf), `{"id":1}`,
		lookUpProtobuf("a", serializedBy040), `{"id":1}`,
		lookUpProtobuf("a", orderOfJava), 40403,
		register("a", serializedBy040, typeProtobuf), body(resolvedOrder, `"version":2`),
		register("b", start+orderEvents+entry+"}", typeProtobuf), `{"id":3}`,
		lookUpProtobuf("b", serializedBy040), 40403, // the indexes differ
		register("c", `enum E { Z = 0; }`, typeProtobuf), `{"id":4}`,
		lookUpProtobuf("c", `enum E { Z = 0; reserved 5; }`), `{"id":4}`,
		lookUpProtobuf("c", `enum E { Z = 0 [deprecated = true]; reserved 5; }`), 40403,
	)
}

func TestALookupFindsWhatKarapaceHasKeptOfADescriptor(t *testing.T) {
	const found = `{"id":1}`
	for _, c := range []struct {
		before, dropped, after string
		want                   any
	}{
		{"enum E { Z = 0 ", "[deprecated = false]", "; }", found},
		{"enum E { Z = 0 [deprecated = true", ", debug_redact = true", "]; }", found},
		{"enum E { Z = 0 ", "[deprecated = true]", "; }", 40403},
		{`import "confluent/meta.proto"; `, `option (confluent.file_meta).doc = "d";`, "message M {}", found},
		{"import ", "weak", ` "google/protobuf/any.proto"; message M {}`, found},
		{"message M { ", "extensions 5 to 9;", "}", found},
		{"message M { map<string, int32> m = 1; } ", "service S { rpc R(M) returns (M); }", "", found},
		{"message M { option deprecated = true; } ", "service S { rpc R(M) returns (M); }", "", found},
		{"message M { required int32 a = 1 ", "[default = 5]", "; }", found},
		{"message M { oneof o { int32 a = 1 ", "[default = 5]", "; } }", found},
		{"message M { optional int32 a = 1 ", "[default = 5]", "; }", 40403},
		{`import "google/protobuf/descriptor.proto"; `, "extend google.protobuf.FieldOptions { optional int32 x = 50000; }", "", found},
		{"message M { ", "extensions 5 to 9; } extend M { optional int32 x = 5;", "}", 40403},
		{"message M { ", "extensions 5 to 9; extend M { optional int32 x = 5; }", "}", 40403},
		{`edition = "2023"; message M { M m = 1 `, "[features.message_encoding = DELIMITED]", "; }", 40403},
		{"message M { required int32 a_b = 1 ", `[json_name = "x"]`, "; }", found},
		{`message M { required int32 a = 1 [json_name = "x`, "y", `"]; }`, 40403},
	} {
		t.Run(c.dropped, func(t *testing.T) {
			script(t, register("a", c.before+c.after, typeProtobuf), found, lookUpProtobuf("a", descriptorOf(t, c.before+c.dropped+c.after)), c.want)
		})
	}
}

func TestALookupFindsAReducedFileOnlyWithTheIndexesOfItsWriter(t *testing.T) {
	const (
		entries, nested = "map<string, int32> m = 1; ", "message N {} "
		service         = "service S { rpc R(M) returns (M); }"
	)
	script(t,
		register("a", descriptorOf(t, "message M { "+entries+nested+"}"), typeProtobuf), `{"id":1}`,
		lookUpProtobuf("a", descriptorOf(t, "message M { "+entries+nested+"}"+service)), `{"id":1}`,
		lookUpProtobuf("a", descriptorOf(t, "message M { "+nested+entries+"}"+service)), 40403,
	)
}

func descriptorOf(t *testing.T, text string, imports ...schema.Dependency) string {
	t.Helper()
	file, err := schema.Parse(schema.Protobuf, text, imports)
	if err != nil {
		t.Fatal(err)
	}
	return file.Protobuf().Serialized()
}

// A serializer references the complete version of an import as soon as any producer has registered it.
func TestALookupFindsASchemaWhoseImportKarapaceHasReduced(t *testing.T) {
	const (
		complete = `syntax = "proto3"; message A { map<string, string> m = 1; message N {} N n = 2; }`
		reduced  = `syntax = "proto3"; message A { repeated MEntry m = 1; N n = 2;
			message MEntry { string key = 1; string value = 2; } message N {} }`
		user = `syntax = "proto3"; import "a.proto"; message B { A a = 1; }`
	)
	uses := func(version string) string {
		return typeProtobuf + `,"references":[{"name":"a.proto","subject":"a","version":` + version + `}]`
	}
	for _, dropped := range []string{"", "service S {}"} {
		sent := descriptorOf(t, user+dropped, schema.Dependency{Name: "a.proto", Text: complete})
		script(t,
			`PUT /mode {"mode":"IMPORT"}`, `{}`,
			register("a", reduced, typeProtobuf, `"id":1`), `{"id":1}`,
			register("b", user, uses("1"), `"id":2`), `{"id":2}`,
			`PUT /mode {"mode":"READWRITE"}`, `{}`,
			register("a", complete, typeProtobuf), `{"id":3}`,
			register("a", strings.Replace(complete, "N {}", "N { int32 i = 1; }", 1), typeProtobuf), `{"id":4}`,
			"POST /subjects/b "+body(sent, uses("2")), `{"id":2}`,
			"POST /subjects/b "+body(sent, uses("3")), 40403,
			"POST /subjects/b "+body(user, uses("2")), 40403,
			register("b", sent, uses("2")), `{"id":5}`,
		)
	}
}

func TestAKeyGetsANewIDForAChangedImport(t *testing.T) {
	const imported, user = `message T { repeated int32 f = 1%s; }`, `import "d.proto"; message M { optional T t = 1; }`
	uses := func(version string) string {
		return typeProtobuf + `,"references":[{"name":"d.proto","subject":"d.proto","version":` + version + `}]`
	}
	sent := descriptorOf(t, user, schema.Dependency{Name: "d.proto", Text: fmt.Sprintf(imported, "")})
	script(t,
		register("d.proto", fmt.Sprintf(imported, ""), typeProtobuf), `{"id":1}`,
		register("a-key", sent, uses("1")), `{"id":2}`,
		register("d.proto", fmt.Sprintf(imported, " [packed = true]"), typeProtobuf), `{"id":3}`,
		register("a-key", sent, uses("2")), `{"id":4}`,
	)
}

func TestALookupDoesNotParseTheVersionsThatLackAField(t *testing.T) {
	const imported, user = "message M { optional int32 a = 1; }", `import "order.proto"; message U { optional M m = 1; }`
	r := newRig(t)
	r.want(register("order.proto", imported, typeProtobuf), `{}`)
	direct := lookUpProtobuf("order.proto", descriptorOf(t, "message M { optional int32 a = 1; optional int32 z = 2; }"))
	renamed := lookUpProtobuf("order.proto?normalize=true", "message M { optional int32 z = 1; }")
	sent := descriptorOf(t, user, schema.Dependency{Name: "order.proto", Text: imported})
	indirect := "POST /subjects/u " + body(sent, typeProtobuf, orderReference("1"))
	allocations := map[string][]float64{}
	for _, version := range strings.Fields("2 3 4 5 6 7 8 9") {
		r.want(register("order.proto", "message M { optional int32 a"+version+" = 1; }", typeProtobuf), `{}`)
		r.want(register("u", user, typeProtobuf, orderReference(version)), `{}`)
		for _, request := range []string{direct, renamed, indirect} {
			allocations[request] = append(allocations[request], testing.AllocsPerRun(1, func() { r.want(request, 40403) }))
		}
	}
	for request, counts := range allocations {
		if counts[len(counts)-1] > 2*counts[0] {
			t.Errorf("%s: the allocations grow with the versions: %v", request, counts)
		}
	}
}

func TestALookupFindsTheExtensionsThatKarapaceHasMoved(t *testing.T) {
	const extended, block = `message X { extensions 1 to 9; } extend X { optional int32 z = 9; }`, `extend X { optional int32 x = 1; }`
	script(t,
		register("a", "message A {} "+block+extended, typeProtobuf), `{"id":1}`,
		lookUpProtobuf("a", "message A { "+block+" } "+extended), `{"id":1}`,
		lookUpProtobuf("a", "message A { extend X { optional int32 x = 2; } } "+extended), 40403,
	)
}

func TestGoFindsAFileWithAWeakImport(t *testing.T) {
	script(t,
		register("a", `syntax = "proto3"; import weak "google/protobuf/any.proto"; message A {}`, typeProtobuf), `{"id":1}`,
		lookUpProtobuf("a", "syntax = \"proto3\";\n\nimport \"google/protobuf/any.proto\";\n\nmessage A {\n}\n"), `{"id":1}`,
	)
}

func TestAProducerOfAReadOnlySubjectGetsWhatKarapaceHasKept(t *testing.T) {
	const typeJSON = `"schemaType":"JSON"`
	for _, freeze := range []func(r *rig){
		func(r *rig) { r.want(`PUT /mode {"mode":"READONLY"}`, `{}`) },
		func(r *rig) { r.unwritable = state.Errorf(state.CodeNotPermitted, "a copy") },
	} {
		r := newRig(t)
		r.want(register("a", `enum E { Z = 0; }`, typeProtobuf), `{"id":1}`)
		r.want(`PUT /config/b {"normalize":true,"compatibility":"NONE"}`, `{}`)
		r.want(register("b", `{"maximum":1.5}`, typeJSON), `{"id":2}`)
		freeze(r)
		r.want(register("a", `enum E { Z = 0; reserved 5; }`, typeProtobuf), `{"id":1}`)
		r.want(register("a", `enum E { Z = 0; A = 1; }`, typeProtobuf), 42205)
		r.want(register("b", `{"maximum":1.50}`, typeJSON), `{"id":2}`)
		r.want(register("b", `{"maximum":1.51}`, typeJSON), 42205)
	}
}

func TestALookupFindsTheOptionThatKarapaceHasNumbered(t *testing.T) {
	const descriptor = "CgdtLnByb3RvIg4KAU0SCQoBYRgBIAEoBUICSAJiBnByb3RvMw==" // has optimize_for = CODE_SIZE
	script(t,
		register("a", `syntax = "proto3"; option optimize_for = 2; message M { int32 a = 1; }`, typeProtobuf), `{"id":1}`,
		lookUpProtobuf("a", descriptor), `{"id":1}`,
		register("b", `syntax = "proto3"; option optimize_for = 2; message M { int64 a = 1; }`, typeProtobuf), `{"id":2}`,
		lookUpProtobuf("b", descriptor), 40403,
	)
}

func TestALookupFindsTheOptionsThatKarapaceHasQuoted(t *testing.T) {
	for _, declared := range []string{"", `import "google/protobuf/descriptor.proto"; enum Kind { A = 0; B = 1; }
		message Text { optional int32 min = 1; optional double max = 2; repeated Kind in = 3; optional string prefix = 4; }
		message Rules { optional bool required = 1; optional Text text = 2; }
		extend google.protobuf.FieldOptions { optional Rules rules = 50000; }`} {
		file := func(rules string) string {
			return declared + `message M { optional string a = 1 [(rules).required = true, (rules).text = {` + rules + `}]; }`
		}
		script(t,
			register("a", file(`prefix: "p", max: "1.50", min: "1", in: ["A", "B"]`), typeProtobuf), `{"id":1}`,
			lookUpProtobuf("a", file(`prefix: "p", max: 1.50, min: 1, in: [A, B]`)), `{"id":1}`,
			lookUpProtobuf("a", file(`prefix: "p", max: 1.50, min: 2, in: [A, B]`)), 40403,
			lookUpProtobuf("a", file(`prefix: "q", max: 1.50, min: 1, in: [A, B]`)), 40403,
		)
	}
}

// printedByJava returns what Java's client sends for a file or a stored text of Order, wherever that has its map.
func printedByJava(placeholders string) string {
	return "syntax = \"proto3\";\npackage shop;\n\nmessage Order {\n" + labelsField + "\n" + placeholders + printedEvents + "}\n"
}

const orderWithMapLast = `syntax = "proto3"; package shop; message Order { ` + orderEvents + ` map<string, string> labels = 1; }`

func TestJavasPluginsRevealNoOrder(t *testing.T) {
	script(t,
		register("a", printedByJava(""), typeProtobuf), 42201,
		register("a", orderSource, typeProtobuf), `{"id":1}`,
		register("a", printedByJava(""), typeProtobuf), `{"id":1}`,
		"POST /subjects/b/versions?normalize=true "+body(printedByJava(""), typeProtobuf), `{"id":2}`,
		lookUpProtobuf("b?normalize=true", orderOfJava), `{"id":2}`,
		lookUpProtobuf("b", printedByGo()), 40403,
	)
}

// Java's deserializer requests the version of each schema that it has fetched, for example in Kafka Connect.
func TestJavaFindsTheTextsThatItHasFetched(t *testing.T) {
	script(t,
		register("a", orderWithMapLast, typeProtobuf), `{"id":1}`,
		register("a", orderSource, typeProtobuf), `{"id":2}`,
		lookUpProtobuf("a", printedByJava("")), `{"id":1}`,
		lookUpProtobuf("a", printedByJava("  message MapEntryPlaceholder0 {}\n")), `{"id":2}`,
		"POST /subjects/b/versions?normalize=true "+body(orderOfJava, typeProtobuf), `{"id":3}`,
		lookUpProtobuf("b", printedByJava("")), `{"id":3}`,
	)
}

func TestJavaFindsTheTextsThatItsPrinterChanges(t *testing.T) {
	const (
		proto2 = `syntax = "proto2"; `
		group  = `group G = 1 { optional int32 a = 2; } `
		field  = `int32 b = 3; `
	)
	withMagic := func(value string) string {
		return proto2 + `import "google/protobuf/descriptor.proto"; message A { optional bytes b = 3 [(magic) = "` + value + `"]; }
			extend google.protobuf.FieldOptions { optional bytes magic = 50000; }`
	}
	for name, c := range map[string]struct{ file, printed string }{
		"group": {
			proto2 + "message A { optional " + group + "optional " + field + "}",
			proto2 + "message A { optional " + field + "optional " + group + "}",
		},
		"group in a oneof": {proto2 + "message A { oneof o { " + group + field + "} }", proto2 + "message A { oneof o { " + field + group + "} }"},
		"weak import": {
			proto2 + `import weak "google/protobuf/any.proto"; message A { optional ` + field + "}",
			proto2 + "message A { optional " + field + "}",
		},
		"bytes in an option": {withMagic(`\x89PNG\\377`), withMagic("\u0089" + `PNG\\377`)},
		"the layout of Go": {
			`syntax = "proto3"; message A { message B { int32 b = 3; } map<string, B> m = 1; }`,
			"syntax = \"proto3\";\n\nmessage A {\n  map<string, .A.B> m = 1;\n\n  message B {\n    int32 b = 3;\n  }\n}\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			file, errFile := schema.Parse(schema.Protobuf, c.file, nil)
			printed, errPrinted := schema.Parse(schema.Protobuf, c.printed, nil)
			if errFile != nil || errPrinted != nil || !file.Reprints(printed, c.printed) {
				t.Errorf("a copy does not recognize Confluent's text: %v, %v", errFile, errPrinted)
			}
			script(t,
				register("a", "// Map entries have no index.\n"+c.file, typeProtobuf), `{"id":1}`,
				lookUpProtobuf("a?java=true", c.printed), `{"id":1}`,
				lookUpProtobuf("a?java=true", strings.Replace(c.printed, "= 3", "= 4", 1)), 40403,
			)
		})
	}
}

func TestTwoFieldsCanShareADeclaredEntry(t *testing.T) {
	const text = `syntax = "proto3"; message A { repeated MEntry m = 1; repeated MEntry n = 2;
		message MEntry { option map_entry = true; string key = 1; string value = 2; } }`
	script(t, register("a", text, typeProtobuf), `{"id":1}`, lookUpProtobuf("a", text), `{"id":1}`)
}

func TestAWriterThatCountsMapsGetsNoImportThatSkipsThem(t *testing.T) {
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("a", orderSource, typeProtobuf, `"id":1`), `{"id":1}`,
		register("a", orderSource+" message Other {}", typeProtobuf, `"id":2`), `{"id":2}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
		`PUT /config {"compatibility":"NONE"}`, `{}`,
		lookUpProtobuf("a", orderOfJava), 40403,
		lookUpProtobuf("a", serializedBy040), 40403,
		lookUpProtobuf("a?normalize=true", serializedBy040), `{"id":1}`, // as in Confluent
		register("a", serializedBy040, typeProtobuf), body(resolvedOrder, `"id":3`),
	)
}

func TestTheLiteralsOfRelease040KeepTheirID(t *testing.T) {
	const text = "syntax = \"proto2\";\nmessage M {\n  optional double d = 1 [default = 1e+21];\n}\n"
	r := newRigOfRelease040(t)
	r.store.records["schema/2/"] = []byte(body(text, `"guid":"b962c35a-e92e-7084-60da-506d63d0539c"`, typeProtobuf))
	r.store.load(t)
	r.want(register("carts", text, typeProtobuf), `{"id":2}`)
	r.want(`PUT /mode/a {"mode":"IMPORT"}`, `{}`)
	served := strings.Replace(text, "1e+21", "1e21", 1) // Java rejects the sign
	r.want("GET /schemas/ids/2", body(served, `"guid":"b962c35a-e92e-7084-60da-506d63d0539c"`))
	r.want(register("a", text, typeProtobuf, `"id":2`), body(served, `"id":2`))
	r.want(register("a", served, typeProtobuf, `"id":2`), `{"id":2}`)
}

func TestAGroupInAnExtensionShiftsNoMessage(t *testing.T) {
	const (
		base   = `syntax = "proto2"; message Base { extensions 100 to 200; } `
		group  = `extend Base { optional group Extra = 100 {} } `
		events = `message Paid { optional int64 paid = 1; } message Refunded { optional int64 refunded = 1; } `
	)
	script(t,
		register("a", base+group+events, typeProtobuf), 42201,
		register("a", base+"message Order { "+group+events+"}", typeProtobuf), 42201,
		"POST /subjects/a/versions?normalize=true "+body(base+group+events, typeProtobuf), 42201,
		register("a", base+events+group, typeProtobuf), `{"id":1}`,
		register("b", base+"extend Base { optional int32 extra = 100; } "+events, typeProtobuf), `{"id":2}`,
		register("base.proto", base+group+events, typeProtobuf), `{"id":1}`,
	)
}

func TestADefaultOfNegativeZeroKeepsItsSign(t *testing.T) {
	file := func(literal string) string {
		return "syntax = \"proto2\";\nmessage M {\n  optional double d = 1 [default = " + literal + "];\n" +
			"  optional float f = 2 [default = " + literal + ", deprecated = true];\n  optional double half = 3 [default = -0.5];\n" +
			"  optional string s = 4 [default = \"default = -0\"];\n}\n"
	}
	script(t,
		register("a", file("-0.0"), typeProtobuf), body(file("-0.0"), `"id":1`),
		register("b", file("-0"), typeProtobuf), `{"id":1}`,
		"POST /subjects/c/versions?normalize=true "+body(file("-0"), typeProtobuf), `{"id":1}`,
		register("d", file("0"), typeProtobuf), body(file("0"), `"id":2`),

		// Release 0.4.0 has stored the text of ID 2 for all of these.
		lookUpProtobuf("d", file("-0")), `{"id":2}`,
		register("d", file("-0.0"), typeProtobuf), `{"id":2}`,
		`PUT /mode/e {"mode":"IMPORT"}`, `{}`,
		register("e", file("-0.0"), typeProtobuf, `"id":2`), `{"id":2}`,
	)
}

func TestADescriptorWithAnEditionFindsConfluentsText(t *testing.T) {
	const descriptor = "CgdtLnByb3RvIiQKAU0SCQoBYRgBIAEoBRIUCgFtGAIgASgLMgIuTUIFqgECKAJiCGVkaXRpb25zcOgH"
	stored := func(options string) string {
		return `message M { optional int32 a = 1; optional .M m = 2 ` + options + `; }`
	}
	script(t,
		register("a", stored("[features = { message_encoding: DELIMITED }]"), typeProtobuf), `{"id":1}`,
		lookUpProtobuf("a", descriptor), `{"id":1}`,
		register("a", descriptor, typeProtobuf), `{"id":1}`,
		register("b", stored(""), typeProtobuf), `{"id":2}`,
		lookUpProtobuf("b", descriptor), 40403,
		register("c", `option features = { field_presence: IMPLICIT }; message M { optional int32 i = 1; }`, typeProtobuf), `{"id":3}`,
		lookUpProtobuf("c", "CgdtLnByb3RvIg4KAU0SCQoBaRgBIAEoBUIFkgMCCAJiCGVkaXRpb25zcOgH"), `{"id":3}`,
	)
}

func TestGosSerializerCanSendInfiniteDefaults(t *testing.T) {
	script(t,
		register("a", `message M { optional float a = 1 [default = -inf]; optional double b = 2 [default = inf]; }`, typeProtobuf), `{"id":1}`,
		register("a", `message M { optional float a = 1 [default = -Inf]; optional double b = 2 [default = +Inf]; }`, typeProtobuf), `{"id":1}`,
	)
}

// Confluent stores an import once for each language, and a copy gives those versions the same canonical text.
func TestAProducerKeepsItsIDIfAnImportHasSeveralVersions(t *testing.T) {
	const (
		plain     = `syntax = "proto3"; message A { int32 i = 1; }`
		annotated = `syntax = "proto3"; import "confluent/meta.proto"; message A { int32 i = 1 [(confluent.field_meta).doc = "d"]; }`
		lazy      = `syntax = "proto3"; message A { A a = 1 [lazy = true]; }`
		eager     = `syntax = "proto3"; message A { A a = 1; }`
		user      = `syntax = "proto3"; import "a.proto"; message B { A a = 1; }`
	)
	uses := func(version string) string {
		return typeProtobuf + `,"references":[{"name":"a.proto","subject":"a","version":` + version + `}]`
	}
	for name, c := range map[string]struct{ first, second, want string }{
		"the same text":                  {plain, plain, `{"id":3}`},
		"an option that Confluent drops": {eager, lazy, `{"id":3}`},
		"an option that Confluent keeps": {plain, annotated, `{"id":4}`},
	} {
		t.Run(name, func(t *testing.T) {
			sent := descriptorOf(t, user, schema.Dependency{Name: "a.proto", Text: c.second})
			script(t,
				`PUT /mode/a {"mode":"IMPORT"}`, `{"mode":"IMPORT"}`,
				register("a", c.first, typeProtobuf+`,"id":1,"version":1`), `{"id":1}`,
				register("a", c.second, typeProtobuf+`,"id":2,"version":2`), `{"id":2}`,
				register("b", user, uses("1")), `{"id":3}`,
				register("b", sent, uses("2")), c.want,
			)
		})
	}
}

func TestALookupFindsWhatConfluentHasKeptOfADescriptor(t *testing.T) {
	const (
		found      = `{"id":1}`
		goFeatures = `import "google/protobuf/go_features.proto"; `
		opaque     = `edition = "2023"; ` + goFeatures + `option features.(pb.go).api_level = API_OPAQUE; `
	)
	withDefault := func(kind, value string) string {
		return "message M { optional " + kind + " a = 1 [default = " + value + "]; }"
	}
	for _, c := range []struct {
		sent, stored string
		want         any
	}{
		{opaque + "message M { int32 a = 1; }", goFeatures + "option features = {}; message M { optional int32 a = 1; }", found},
		{
			opaque + "option features.field_presence = IMPLICIT; message M { int32 a = 1; }",
			goFeatures + "option features = { field_presence: IMPLICIT }; message M { optional int32 a = 1; }", found,
		},
		{
			opaque + "option features.field_presence = IMPLICIT; message M { int32 a = 1; }",
			goFeatures + "option features = {}; message M { optional int32 a = 1; }", 40403,
		},
		{"message S { option message_set_wire_format = true; extensions 4 to max; }", "message S { extensions 4 to max; }", found},
		{withDefault("double", "1e-7"), withDefault("double", "0"), found},
		{withDefault("double", "1e30"), withDefault("double", "1000000015047466200000000000000"), found},
		{withDefault("double", "0.30000000000000004"), withDefault("double", "0.3"), found},
		{withDefault("float", "0.12345"), withDefault("float", "0.123"), found},
		{withDefault("double", "0.301"), withDefault("double", "0.3"), 40403},
	} {
		file, err := schema.Parse(schema.Protobuf, c.sent, nil)
		if err != nil {
			t.Fatal(err)
		}
		sent, err := proto.Marshal(protodesc.ToFileDescriptorProto(file.Protobuf().File()))
		if err != nil {
			t.Fatal(err)
		}
		script(t,
			register("a", c.stored, typeProtobuf), found,
			lookUpProtobuf("a?normalize=true", base64.StdEncoding.EncodeToString(sent)), c.want,
		)
	}
}

func TestARegistrationAcceptsARoundedDefaultOnlyInACopy(t *testing.T) {
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("a", "message M { optional double a = 1 [default = 0]; }", typeProtobuf, `"id":1`,
			`"guid":"b962c35a-e92e-7084-60da-506d63d0539c"`), `{"id":1}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
		registerNormalized("a", "message M { optional double a = 1 [default = 1e-7]; }"), `{"id":1}`,
	)
	script(t,
		registerNormalized("a", "message M { optional double a = 1 [default = 0]; }"), `{"id":1}`,
		registerNormalized("a", "message M { optional double a = 1 [default = 1e-7]; }"), `{"id":2}`,
	)
}

func TestADescriptorDoesNotImportGosFeatures(t *testing.T) {
	const imports = `syntax = "proto3"; import "google/protobuf/go_features.proto"; `
	if got, want := descriptorOf(t, imports+"message M {}"), descriptorOf(t, `syntax = "proto3"; message M {}`); got != want {
		t.Errorf("got the descriptor %s, want %s", got, want)
	}
	used, _ := base64.StdEncoding.DecodeString(descriptorOf(t, imports+"message M { pb.GoFeatures f = 1; }"))
	if !strings.Contains(string(used), "go_features.proto") {
		t.Errorf("the descriptor lacks the import of a field's type: %q", used)
	}
}

func TestAnEditionCanFollowConfluentsTextWithARequiredField(t *testing.T) {
	const required = ` int32 a = 1 [features = { field_presence: LEGACY_REQUIRED }]; `
	script(t,
		`PUT /config {"compatibility":"FULL"}`, `{}`,
		register("a", `message M { optional`+required+`}`, typeProtobuf), `{"id":1}`,
		register("a", `edition = "2023"; message M { int32 b = 2; }`, typeProtobuf), 409,
		register("a", `edition = "2023"; message M {`+required+`int32 b = 2; }`, typeProtobuf), `{"id":2}`,
	)
}

func registerNormalized(subject, text string, members ...string) string {
	return "POST /subjects/" + subject + "/versions?normalize=true " + body(text, append(members, typeProtobuf)...)
}
