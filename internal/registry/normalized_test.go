package registry

import (
	"fmt"
	"testing"
)

// copyProtobuf returns the steps of a script that copy some texts into a subject, with IDs from 1 on.
func copyProtobuf(subject string, texts ...string) []any {
	steps := []any{`PUT /mode {"mode":"IMPORT"}`, `{}`}
	for i, text := range texts {
		steps = append(steps, register(subject, text, typeProtobuf, fmt.Sprintf(`"id":%d,"copied":true`, i+1)), `{}`)
	}
	return append(steps, `PUT /mode {"mode":"READWRITE"}`, `{}`)
}

// orderForms returns a file as Confluent stores it from a serializer, without and with normalization.
func orderForms(nested string) (declared, normalized string) {
	const start = `syntax = "proto3"; package shop; message Order { `
	return start + `repeated .shop.Order.LabelsEntry labels = 1; ` + nested +
			` message LabelsEntry { option map_entry = true; string key = 1; string value = 2; } }`,
		start + `map<string, string> labels = 1; ` + nested + ` }`
}

func TestACopiedProducerKeepsItsIDAfterAChangeOfNormalization(t *testing.T) {
	for _, nested := range []string{"", orderEvents} {
		declared, normalized := orderForms(nested)
		for _, subject := range []string{"order-key", "order.proto"} {
			for _, sent := range []string{declared, descriptorOf(t, declared)} {
				script(t, append(copyProtobuf(subject, declared, normalized),
					lookUpProtobuf(subject+"?normalize=true", sent), `{"id":2}`,
					registerNormalized(subject, sent), `{"id":2,"version":2}`,
					lookUpProtobuf(subject, sent), `{"id":1}`,
					register(subject, sent, typeProtobuf), `{"id":1,"version":1}`,
				)...)
				script(t, append(copyProtobuf(subject, normalized, declared),
					lookUpProtobuf(subject+"?normalize=true", sent), `{"id":1}`,
					lookUpProtobuf(subject, sent), `{"id":2}`,
				)...)
			}
		}
	}
}

func TestANormalizingSerializerDoesNotSupersedeACopiedImport(t *testing.T) {
	declared, normalized := orderForms(orderEvents)
	script(t, append(copyProtobuf("order.proto", normalized),
		registerNormalized("order.proto", descriptorOf(t, declared)), `{"id":1,"version":1}`,
	)...)
	// The records of a value subject are often of nested messages, which not all readers resolve in the copied text.
	script(t, append(copyProtobuf("order-value", normalized),
		registerNormalized("order-value", descriptorOf(t, declared)), `{"id":2,"version":2}`,
	)...)
}

func TestNormalizationFindsAFloatDefaultAsJavaHasPrintedIt(t *testing.T) {
	withDefault := func(kind, value string) string {
		return `{"type":"record","name":"R","fields":[{"name":"f","type":` + kind + `,"default":` + value + `}]}`
	}
	for _, c := range []struct {
		kind, sent, stored string
		want               any
	}{
		{`"float"`, "2147483647", "2.14748365E9", `{"id":1}`},
		{`"float"`, "1e11", "9.9999998E10", `{"id":1}`},
		{`{"type":"array","items":"float"}`, "[123456789]", "[1.23456792E8]", `{"id":1}`},
		{`"double"`, "-0", "0.0", `{"id":1}`},
		{`"float"`, "2147483000", "2.14748365E9", 40403},
		{`"double"`, "2147483647", "2.14748365E9", 40403},
	} {
		script(t,
			register("a", withDefault(c.kind, c.stored)), `{"id":1}`,
			"POST /subjects/a?normalize=true "+body(withDefault(c.kind, c.sent)), c.want,
			"POST /subjects/a "+body(withDefault(c.kind, c.sent)), 40403,
		)
	}
}

func TestANormalizingProducerKeepsTheIDOfTheDefaultThatConfluentHasCoerced(t *testing.T) {
	withDefault := func(value string) string {
		return `{"type":"record","name":"R","fields":[{"name":"f","type":"double","default":` + value + `}]}`
	}
	sent, coerced := withDefault("0"), withDefault("0.0")
	for _, texts := range [][]string{{sent, coerced}, {coerced, sent}} {
		ids := map[string]string{texts[0]: `{"id":1}`, texts[1]: `{"id":2}`}
		script(t,
			`PUT /mode {"mode":"IMPORT"}`, `{}`,
			register("a-key", texts[0], `"id":1,"copied":true`), `{}`,
			register("a-key", texts[1], `"id":2,"copied":true`), `{}`,
			`PUT /mode {"mode":"READWRITE"}`, `{}`,
			"POST /subjects/a-key?normalize=true "+body(sent), ids[coerced],
			"POST /subjects/a-key/versions?normalize=true "+body(sent), ids[coerced],
			"POST /subjects/b-key/versions?normalize=true "+body(sent), ids[coerced],
			register("a-key", sent), ids[sent],
		)
	}
	// Without a copy, the producer has had the first ID.
	script(t,
		"POST /subjects/a-key/versions?normalize=true "+body(sent), `{"id":1}`,
		register("a-key", coerced), `{"id":2}`,
		"POST /subjects/a-key/versions?normalize=true "+body(sent), `{"id":1}`,
	)
}

func TestRegisteringTheFileOfACopiedKeyDoesNotChangeTheIDOfItsProducers(t *testing.T) {
	const form = `{"type":"record","name":"R","fields":[{"name":"f","type":"double","default":%s}]}`
	sent, coerced := fmt.Sprintf(form, "0"), fmt.Sprintf(form, "0.0")
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("a-key", coerced, `"id":1,"copied":true`), `{}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
		register("a-key", sent), `{"version":2}`,
		"POST /subjects/a-key?normalize=true "+body(sent), `{"id":1}`,
		"POST /subjects/a-key/versions?normalize=true "+body(sent), `{"id":1}`,
		"POST /subjects/a-key "+body(sent), `{"version":2}`,
		register("a-key", sent), `{"version":2}`,
	)
}

func TestAProducerKeepsTheIDOfTheTextThatConfluentHasPrinted(t *testing.T) {
	const (
		numbers = `{"type":"record","name":"R","fields":[{"name":"a","type":"double","default":%s},{"name":"b","type":"double","default":%s}]}`
		aliases = `{"type":"record","name":"R","namespace":"n","aliases":["%s"],"fields":[]}`
		members = `{"properties":{"%s":{},"%s":{}}}`
	)
	for _, c := range []struct{ format, query, sent, stored, other string }{
		{"AVRO", "?normalize=true", fmt.Sprintf(numbers, "0", "0.0001"), fmt.Sprintf(numbers, "0.0", "1.0E-4"), fmt.Sprintf(numbers, "0", "1.0E-4")},
		{"AVRO", "?normalize=true", fmt.Sprintf(numbers, "0.0", "0.0001"), fmt.Sprintf(numbers, "0.0", "1.0E-4"), fmt.Sprintf(numbers, "0", "1.0E-4")},
		{"AVRO", "", fmt.Sprintf(aliases, ".Old"), fmt.Sprintf(aliases, "Old"), fmt.Sprintf(aliases, "Older")},
		{"JSON", "?normalize=true", fmt.Sprintf(members, "Ａ", "😀"), fmt.Sprintf(members, "😀", "Ａ"), fmt.Sprintf(members, "Ａ", "😀")},
	} {
		format := fmt.Sprintf(`"schemaType":%q`, c.format)
		for _, texts := range [][]string{{c.stored, c.other}, {c.other, c.stored}} {
			ids := map[string]string{texts[0]: `{"id":1}`, texts[1]: `{"id":2}`}
			script(t,
				`PUT /mode {"mode":"IMPORT"}`, `{}`,
				register("a-key", texts[0], format, `"id":1,"copied":true`), `{}`,
				register("a-key", texts[1], format, `"id":2,"copied":true`), `{}`,
				`PUT /mode {"mode":"READWRITE"}`, `{}`,
				"POST /subjects/a-key"+c.query+" "+body(c.sent, format), ids[c.stored],
				"POST /subjects/a-key/versions"+c.query+" "+body(c.sent, format), ids[c.stored],
				"POST /subjects/b-key/versions"+c.query+" "+body(c.sent, format), ids[c.stored],
			)
		}
	}
}

func TestAProducerThatConfluentHasNotNormalizedKeepsItsID(t *testing.T) {
	const form = `{"type":"record","name":"R","fields":[{"name":"f","type":%s}]}`
	number, union := [2]string{`"double","default":0.0`, `"double","default":0`}, [2]string{`["null","string"]`, `["null","string"],"default":"EU"`}
	for _, c := range []struct {
		types          [2]string
		member, config string
	}{
		{number, `"sorted":true`, `{"normalize":true}`},        // from Karapace
		{number, `"sorted":false`, `{"compatibility":"NONE"}`}, // Confluent ignores the global setting
		{union, `"sorted":false`, `{"normalize":true}`},        // from another Chronik registry
	} {
		other, sent := fmt.Sprintf(form, c.types[0]), fmt.Sprintf(form, c.types[1])
		script(t,
			`PUT /mode {"mode":"IMPORT"}`, `{}`,
			register("a-key", other, `"id":1,"copied":true`, c.member), `{}`,
			register("a-key", sent, `"id":2,"copied":true`, c.member), `{}`,
			`PUT /mode {"mode":"READWRITE"}`, `{}`,
			`PUT /config {"normalize":true}`, `{}`,
			"PUT /config/a-key "+c.config, `{}`,
			register("a-key", sent), `{"id":2}`,
		)
	}
}

func TestAVersionTellsAFurtherCopyThatItIsSorted(t *testing.T) {
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("a", `"int"`, `"id":1,"copied":true,"sorted":true`), `{}`,
		"GET /subjects/a/versions/1", `{"id":1,"sorted":true}`,
	)
}

func TestARevisionWithADefaultThatConfluentDropsGetsAVersionElsewhere(t *testing.T) {
	const form = `{"type":"record","name":"R","fields":[{"name":"f","type":["null","string"]%s}]}`
	for _, c := range []struct{ member, config, want string }{
		{`"sorted":false`, `{"normalize":true}`, `{"id":1}`},
		{`"sorted":true`, `{"normalize":true}`, `{"id":2}`},
		{`"sorted":false`, `{"compatibility":"NONE"}`, `{"id":2}`},
	} {
		script(t,
			`PUT /mode {"mode":"IMPORT"}`, `{}`,
			register("a", fmt.Sprintf(form, ""), `"id":1,"copied":true`, c.member), `{}`,
			`PUT /mode {"mode":"READWRITE"}`, `{}`,
			`PUT /config {"normalize":true}`, `{}`,
			"PUT /config/a "+c.config, `{}`,
			register("a", fmt.Sprintf(form, `,"default":"EU"`)), c.want,
		)
	}
}

func TestAJSONKeyKeepsTheIDOfASchemaThatKarapaceHasRounded(t *testing.T) {
	const typeJSON, form = `"schemaType":"JSON"`, `{"maximum":%s,"type":"number"}`
	for subject, want := range map[string]string{"price-key": `{"id":1,"version":1}`, "price-value": `{"id":2,"version":2}`} {
		script(t,
			`PUT /mode {"mode":"IMPORT"}`, `{}`,
			register(subject, fmt.Sprintf(form, "1e+16"), typeJSON, `"id":1,"copied":true,"sorted":true`), `{}`,
			`PUT /mode {"mode":"READWRITE"}`, `{}`,
			`PUT /config/`+subject+` {"normalize":true,"compatibility":"NONE"}`, `{}`,
			register(subject, fmt.Sprintf(form, "9999999999999999.99"), typeJSON), want,
		)
	}
}

// Go's serializer sends the reference of a public import twice.
func TestNormalizationIgnoresARepeatedReference(t *testing.T) {
	const reference = `{"name":"A","subject":"a","version":1}`
	once, twice := `"references":[`+reference+`]`, `"references":[`+reference+`,`+reference+`]`
	for kind, texts := range map[string][2]string{
		typeProtobuf:          {`syntax = "proto3"; message A {}`, `syntax = "proto3"; import public "A"; message B { A a = 1; }`},
		`"schemaType":"AVRO"`: {`{"type":"fixed","name":"A","size":1}`, `["null","A"]`},
		`"schemaType":"JSON"`: {`{"type":"integer"}`, `{"$ref":"A"}`},
	} {
		script(t,
			register("a", texts[0], kind), `{"id":1}`,
			register("b", texts[1], kind, once), `{"id":2}`,
			"POST /subjects/b?normalize=true "+body(texts[1], kind, twice), `{"id":2}`,
			"POST /subjects/b/versions?normalize=true "+body(texts[1], kind, twice), `{"id":2}`,
			// A producer that has a version with both references keeps its ID.
			register("b", texts[1], kind, twice), `{"id":3}`,
			"POST /subjects/b/versions?normalize=true "+body(texts[1], kind, twice), `{"id":3}`,
		)
	}
}

func TestANormalizingProducerKeepsTheIDOfAFileThatKarapaceHasNotSorted(t *testing.T) {
	const unsorted = `syntax = "proto3"; message Key { int32 b = 2; int32 a = 1; } enum E { Z = 0; Y = 2; X = 1; }`
	for _, sent := range []string{unsorted, descriptorOf(t, unsorted)} {
		script(t, append(copyProtobuf("order-key", unsorted),
			registerNormalized("order-key", sent), `{"id":1,"version":1}`,
			registerNormalized("further-key", sent), `{"id":1,"version":1}`,
			registerNormalized("further-key", sent), `{"id":1,"version":1}`,
			lookUpProtobuf("further-key?normalize=true", sent), `{"id":1,"version":1}`,
		)...)
		script(t,
			register("order-key", unsorted, typeProtobuf), `{"id":1}`,
			registerNormalized("order-key", sent), `{"id":2}`, // as in Confluent
		)
	}
}

func TestEachProducerKeepsTheIDOfItsSpellingOfACopiedFile(t *testing.T) {
	file := func(options, kind string) string {
		return `syntax = "proto3"; package shop; ` + options + ` message Key { ` + kind + ` part = 1; } message Part {}`
	}
	withFieldOptions := func(options string) string {
		return `syntax = "proto3"; message Key { repeated int32 part = 1 [` + options + `]; }`
	}
	const javaOption, goOption = `option java_package = "a";`, `option go_package = "b";`
	for _, c := range []struct {
		ofDescriptor, ofText string
		textIsNormal         bool
	}{
		{file("", ".shop.Part"), file("", "Part"), false},
		{file("", ".shop.Part"), file("", "shop.Part"), false},
		{file(javaOption+goOption, "int32"), file(goOption+javaOption, "int32"), true},
		{withFieldOptions("packed = false, deprecated = true"), withFieldOptions("deprecated = true, packed = false"), true},
	} {
		for _, texts := range [][]string{{c.ofDescriptor, c.ofText}, {c.ofText, c.ofDescriptor}} {
			ids := map[string]string{texts[0]: `{"id":1}`, texts[1]: `{"id":2}`}
			descriptor, reformatted, normal := descriptorOf(t, c.ofText), c.ofText+"\n", c.ofDescriptor
			if c.textIsNormal {
				normal = c.ofText
			}
			script(t, append(copyProtobuf("order-key", texts...),
				lookUpProtobuf("order-key", descriptor), ids[c.ofDescriptor],
				register("order-key", descriptor, typeProtobuf), ids[c.ofDescriptor],
				lookUpProtobuf("order-key", reformatted), ids[c.ofText],
				register("order-key", reformatted, typeProtobuf), ids[c.ofText],
				registerNormalized("order-key", reformatted), ids[normal],
				registerNormalized("order-key", texts[0]), ids[normal],
				registerNormalized("first-key", texts[0]), ids[normal],
				registerNormalized("second-key", texts[1]), ids[normal],
			)...)
		}
	}
}

func TestAnAvroKeyKeepsItsIDFromKarapaceInAFurtherSubject(t *testing.T) {
	const (
		sent   = `{"type":"bytes","scale":0,"precision":4,"logicalType":"decimal"}`
		sorted = `{"logicalType":"decimal","precision":4,"scale":0,"type":"bytes"}`
	)
	copied := []any{
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("old-value", sorted, `"id":1,"copied":true`), `{"id":1}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
	}
	script(t, append(copied, register("new-key", sent), `{"id":2}`)...) // as in Confluent
	script(t, append(copied,
		`PUT /config/old-value {"normalize":true}`, `{}`,
		register("new-key", sent), `{"id":1,"version":1}`,
		register("new-key", sent), `{"id":1,"version":1}`,
		"POST /subjects/new-key "+body(sent), `{"id":1}`,
		register("new-shop.Key", sent), `{"id":1,"version":1}`,
		register("new-value", sent), `{"id":2}`,
		register("new-key", sent), `{"id":1,"version":1}`,
	)...)
}

func TestALookupFindsAFileWhoseEmptyDefaultKarapaceHasDropped(t *testing.T) {
	const form = `syntax = "proto2"; message Key { optional string s = 1%s; }`
	script(t, append(copyProtobuf("order-key", fmt.Sprintf(form, "")),
		lookUpProtobuf("order-key", fmt.Sprintf(form, ` [default = ""]`)), `{"id":1}`,
		lookUpProtobuf("order-key", fmt.Sprintf(form, ` [default = "x"]`)), 40403,
	)...)
}

func TestAProto2DescriptorKeepsItsIDBesideTheCopiedFile(t *testing.T) {
	const printed = `message Key { optional int32 a = 1; }`
	const file = `syntax = "proto2"; ` + printed
	for _, texts := range [][]string{{printed, file}, {file, printed}} {
		ids := map[string]string{texts[0]: `{"id":1}`, texts[1]: `{"id":2}`}
		script(t, append(copyProtobuf("order-key", texts...),
			register("order-key", descriptorOf(t, file), typeProtobuf), ids[printed],
			registerNormalized("order-key", descriptorOf(t, file)), ids[printed],
			registerNormalized("order-key", printed), ids[printed],
			registerNormalized("order-key", file), ids[file],
		)...)
	}
}
