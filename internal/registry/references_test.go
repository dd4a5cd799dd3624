package registry

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

const (
	netFirst = `{"type":"record","name":"Money","fields":[{"name":"net","type":"long"},{"name":"tax","type":"long"}]}`
	taxFirst = `{"type":"record","name":"Money","fields":[{"name":"tax","type":"long"},{"name":"net","type":"long"}]}`
	lineAvro = `{"type":"record","name":"Line","fields":[{"name":"price","type":"Money"}]}`
	billAvro = `{"type":"record","name":"Bill","fields":[{"name":"line","type":"Line"}]}`
)

// avroReferences returns the member for references of the form TYPE:VERSION. The subject is the type in lower case.
func avroReferences(references ...string) string {
	for i, r := range references {
		name, version, _ := strings.Cut(r, ":")
		references[i] = fmt.Sprintf(`{"name":%q,"subject":%q,"version":%s}`, name, strings.ToLower(name), version)
	}
	return `"references":[` + strings.Join(references, ",") + `]`
}

func (r *rig) purge(subjects ...string) {
	for _, subject := range subjects {
		r.want("DELETE /subjects/"+subject, `[1]`)
		r.want("DELETE /subjects/"+subject+"?permanent=true", `[1]`)
	}
}

func TestReferencesLeadToOneEncodingOfAType(t *testing.T) {
	documented := strings.Replace(netFirst, `"fields"`, `"doc":"in cents","fields"`, 1)
	script(t,
		register("money", netFirst), `{"version":1}`,
		register("money", documented), `{"version":2}`,
		register("money", taxFirst), `{"version":3}`,
		register("line", lineAvro, avroReferences("Money:1")), `{"version":1}`,
		register("bill", billAvro, avroReferences("Money:3", "Line:1")), 42201,
		register("bill", billAvro, avroReferences("Line:1", "Money:3")), 42201,
		"POST /compatibility/subjects/bill/versions "+body(billAvro, avroReferences("Money:3", "Line:1")), 42201,
		register("bill", billAvro, avroReferences("Money:2", "Line:1")), `{"version":1}`,
		// The versions of Line have the same text.
		register("line", lineAvro, avroReferences("Money:3")), `{"version":2}`,
		register("other", `["null","Bill"]`, avroReferences("Line:2", "Bill:1")), 42201,

		`PUT /mode/old {"mode":"IMPORT"}`, `{}`,
		register("old", billAvro, avroReferences("Money:3", "Line:1"), `"id":20`), `{"id":20}`,
		`PUT /mode/old {"mode":"READWRITE"}`, `{}`,
		register("old", billAvro, avroReferences("Money:3", "Line:1")), `{"id":20}`,
	)
}

// newRigWithRetiredBill has deleted Bill (ID 3) and all that it references. It returns Bill's GUID.
func newRigWithRetiredBill(t *testing.T) (_ *rig, guid string) {
	r := newRig(t)
	r.want(register("money", netFirst), `{"id":1}`)
	r.want(register("line", lineAvro, avroReferences("Money:1")), `{"id":2}`)
	var bill struct{ GUID string }
	if err := json.Unmarshal(r.send(register("bill", billAvro, avroReferences("Line:1"))).Body.Bytes(), &bill); err != nil {
		t.Fatal(err)
	}
	r.purge("bill", "line", "money")
	r.store.load(t)
	r.want(`PUT /mode/revived {"mode":"IMPORT"}`, `{}`)
	return r, bill.GUID
}

func TestAReferencedVersionKeepsItsSchemaAfterDeletion(t *testing.T) {
	r, guid := newRigWithRetiredBill(t)
	r.want(register("money", taxFirst), `{"version":2}`)
	if got := r.send(register("line", lineAvro, avroReferences("Money:1"))).Body.String(); !strings.Contains(got, "use the version in that response") {
		t.Errorf("a reference to the skipped number: %s", got)
	}
	r.want(`PUT /mode/money?force=true {"mode":"IMPORT"}`, `{}`)
	r.want(register("money", `"int"`, `"id":9`, `"version":1`), 42205)
	r.want(register("money", netFirst, `"id":1`, `"version":1`), `{"version":1}`)
	r.want(register("line", lineAvro, avroReferences("Money:1")), `{"version":1}`)
	r.want(register("revived", billAvro, avroReferences("Line:1"), `"id":3`), `{"guid":"`+guid+`"}`)
}

func TestACopyOverAReferencedVersionRevivesNoID(t *testing.T) {
	r, guid := newRigWithRetiredBill(t)
	r.want(`PUT /mode/money {"mode":"IMPORT"}`, `{}`)
	r.want(register("money", taxFirst, `"id":9`, `"version":1`, `"copied":true`), `{"version":1}`)
	r.want(register("line", lineAvro, avroReferences("Money:1")), `{"version":1}`)
	r.want(register("revived", billAvro, avroReferences("Line:1"), `"id":3`), 42205)
	for range 2 {
		r.want(register("bill", billAvro, avroReferences("Line:1")), `{"version":1}`)
		r.want("GET /schemas/guids/"+guid, 40403)
		r.purge("bill")
	}
}

func TestAReferencedVersionWithItsNumberInTheMetadataReturns(t *testing.T) {
	for _, numbered := range []string{`"version":1`, `"version":-1`, `"metadata":{"properties":{"confluent:version":"1"}}`} {
		r := newRig(t)
		for range 2 {
			r.want(register("money", netFirst, numbered), `{"version":1,"metadata":{"properties":{"confluent:version":"1"}}}`)
			r.want(register("line", lineAvro, avroReferences("Money:1")), `{"version":1}`)
			r.purge("line", "money")
		}
		r.want(register("money", taxFirst, `"version":-1`), `{"version":2,"metadata":{"properties":{"confluent:version":"2"}}}`)
	}
}

// forgetClosures stores the retired schemas as release 0.4.0 does.
func (r *rig) forgetClosures() {
	for key, value := range r.store.records {
		if rest, _, found := strings.Cut(string(value), `,"pins"`); found {
			r.store.records[key] = []byte(rest + "}")
		}
	}
	r.store.load(r.t)
}

func TestASchemaRetiredWithoutAClosureGetsNoOtherMeaning(t *testing.T) {
	r, guid := newRigWithRetiredBill(t)
	r.forgetClosures()
	r.want(register("money", taxFirst), `{"version":1}`)
	r.want(`PUT /mode/line {"mode":"IMPORT"}`, `{}`)
	r.want(register("line", lineAvro, avroReferences("Money:1"), `"id":2`), 42205)
	r.want(`DELETE /mode/line`, `{}`)
	r.want(register("line", lineAvro, avroReferences("Money:1")), `{"version":1}`)
	r.want(register("revived", billAvro, avroReferences("Line:1"), `"id":3`), 42205)
	r.want(register("bill", billAvro, avroReferences("Line:1")), `{"version":1}`)
	r.want("GET /schemas/guids/"+guid, 40403)

	r.purge("bill", "line", "money")
	r.want(`PUT /mode {"mode":"IMPORT"}`, `{}`)
	r.want(register("money", netFirst, `"id":1`, `"version":1`, `"copied":true`), `{"id":1}`)
	r.want(register("line", lineAvro, avroReferences("Money:1"), `"id":2`), `{"version":1}`)
	r.want(`PUT /mode/again {"mode":"READWRITE"}`, `{}`)
	r.want(register("again", billAvro, avroReferences("Line:1")), `{"version":1}`)
	r.want("GET /schemas/guids/"+guid, 40403) // lower IDs prove nothing
	r.want(register("bill", billAvro, avroReferences("Line:1"), `"id":3`), `{"guid":"`+guid+`"}`)
}

func TestAGUIDRetiredWithoutAClosureGoesToNoOtherID(t *testing.T) {
	r, guid := newRigWithRetiredBill(t)
	r.forgetClosures()
	r.want(register("money", taxFirst), `{"version":1}`)
	r.want(register("line", lineAvro, avroReferences("Money:1")), `{"version":1}`)
	r.want(register("revived", billAvro, avroReferences("Line:1"), `"id":9`, `"copied":true`, `"guid":"`+guid+`"`), 42205)
	r.want(register("revived", billAvro, avroReferences("Line:1"), `"id":9`, `"copied":true`), `{"id":9}`)
	r.want("GET /schemas/guids/"+guid, 40403)

	r.purge("revived") // as release 0.4.0 would during an upgrade, so that the replacement GUID has no closure either
	r.forgetClosures()
	r.want(register("bill", billAvro, avroReferences("Line:1")), `{"id":10}`)
}

func TestOnlyAnImportSuppliesAMissingReferenceThroughAnAlias(t *testing.T) {
	script(t,
		register("a", taxFirst), `{"id":1}`,
		`PUT /mode/line {"mode":"IMPORT"}`, `{}`,
		register("line", lineAvro, avroReferences("Money:1"), `"id":9`, `"copied":true`), `{"unparsed":true}`,
		`PUT /config/money {"alias":"a"}`, 42206,
		`PUT /config/money {"alias":"empty"}`, 42206, // a copy could add the version
		`PUT /config/money {"compatibility":"NONE"}`, `{}`,
		`PUT /mode/money {"mode":"IMPORT"}`, `{}`,
		`PUT /config/money {"alias":"a"}`, `{}`,
	)
}

func TestAReferenceThroughAnAliasKeepsItsSchema(t *testing.T) {
	script(t,
		register("a", netFirst), `{"id":1}`,
		register("b", taxFirst), `{"id":2}`,
		register("c", netFirst), `{"id":1}`,
		`PUT /config/money {"alias":"a"}`, `{}`,
		`PUT /mode/line {"mode":"IMPORT"}`, `{}`,
		register("line", lineAvro, avroReferences("Money:1"), `"id":9`, `"copied":true`), `{"id":9}`,
		`PUT /config/money {"alias":"b"}`, 42206,
		`PUT /config/money {"alias":null}`, 42206,
		`DELETE /config/money`, 42206,
		`PUT /config/money {"compatibility":"NONE"}`, `{}`,
		`PUT /config/money {"alias":"c"}`, `{}`,
		`DELETE /subjects/c`, `[1]`,
		`DELETE /subjects/c?permanent=true`, 42206,
		`DELETE /subjects/line`, `[1]`,
		`DELETE /subjects/line?permanent=true`, `[1]`,
		`PUT /config/money {"alias":"b"}`, `{}`,
	)
}

func TestATypeWithoutANamespaceIsNotConfusedWithAReferencedOne(t *testing.T) {
	const order = `{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"a","type":".Money"},{"name":"b","type":"Money"}]}`
	script(t,
		register("money", netFirst), `{"id":1}`,
		register("shop.money", strings.Replace(taxFirst, "Money", "shop.Money", 1)), `{"id":2}`,
		register("order", order, avroReferences("Money:1", "shop.Money:1")), body(order),
	)
}

func TestALaterEquivalentVersionKeepsAProducersID(t *testing.T) {
	inlined := `{"type":"record","name":"Holder","fields":[{"name":"r","type":` + record("a") + `}]}`
	spelled := func(name string) string {
		return "syntax = \"proto3\";\npackage p;\n\nmessage Key {\n  " + name + " id = 1;\n}\nmessage ID {}\n"
	}
	copied := func(name, id string) string {
		return register("spelled", spelled(name), typeProtobuf, `"copied":true`, `"id":`+id)
	}
	script(t,
		register("r", record("a")), `{"id":1}`,
		register("r", record("a"), `"version":2`), `{"id":2}`,
		"POST /subjects/r "+body(record("a")), `{"id":1}`,
		register("r", record("a")), `{"id":1}`,
		"POST /subjects/r "+body(record("a"), `"metadata":{"properties":{"confluent:version":"2"}}`), `{"id":2}`,

		register("holder", inlined), `{"id":3}`,
		register("holder", holder, holderRef), `{"id":4}`,
		"POST /subjects/holder "+body(inlined), `{"id":3}`,
		register("holder", inlined), `{"id":3}`,
		"DELETE /subjects/holder/versions/1", `1`,
		"POST /subjects/holder?deleted=true "+body(inlined), `{"id":4}`,

		`PUT /mode/spelled {"mode":"IMPORT"}`, `{}`,
		copied(".p.ID", "10"), `{"version":1}`,
		copied("ID", "11"), `{"version":2}`,
		lookUpProtobuf("spelled", spelled(".p.ID")), `{"id":10}`,
		lookUpProtobuf("spelled", spelled("ID")), `{"id":11}`,
	)
}

// The expected IDs are those of Confluent Schema Registry 8.1.
func TestALookupDistinguishesEmptyMetadata(t *testing.T) {
	const empty = `"metadata":{}`
	lookup := func(subject string, members ...string) string {
		return "POST /subjects/" + subject + " " + body(record(subject), members...)
	}
	script(t,
		register("a", record("a")), `{"id":1}`,
		register("a", record("a"), `"version":2`), `{"id":2}`,
		lookup("a"), `{"id":1}`,
		lookup("a", empty), `{"id":2}`,

		register("b", record("b"), empty), `{"id":3}`,
		register("b", record("b"), `"version":2`), `{"id":4}`,
		lookup("b", empty), `{"id":3}`,
		lookup("b"), `{"id":4}`,

		`PUT /mode?force=true {"mode":"IMPORT"}`, `{}`,
		register("c", record("c"), `"copied":true`, `"id":10`), `{"version":1}`,
		register("c", record("c"), `"copied":true`, `"id":11`, empty), `{"version":2}`,
		register("d", record("d"), `"copied":true`, `"id":12`, `"metadata":{"properties":{}}`), `{"version":1}`,
		register("d", record("d"), `"copied":true`, `"id":13`), `{"version":2}`,
		lookup("c"), `{"id":10}`,
		lookup("c", empty), `{"id":11}`,
		lookup("d", empty), `{"id":12}`,
		lookup("d"), `{"id":13}`,
		"GET /subjects/d/versions/1", `{"metadata":{}}`, // a copy depends on it
		"GET /schemas/ids/3", `{"metadata":null}`, // its GUID does not cover the metadata
	)
}

func TestDefaultMetadataKeepsTheIDOfANormalizingProducer(t *testing.T) {
	script(t,
		`PUT /config/a {"normalize":true}`, `{}`,
		register("a", record("a")), `{"id":1}`,
		register("b", record("b")), `{"id":2}`,
		`PUT /config {"defaultMetadata":{"properties":{"owner":"shop"}}}`, `{}`,
		register("a", record("a")), `{"id":1}`,
		register("b", record("b")), `{"id":3}`,
		`PUT /config {"defaultRuleSet":{"domainRules":[{"name":"r","type":"ENCRYPT"}]}}`, `{}`,
		register("a", record("a")), `{"id":4}`,
	)
}

// In Confluent, a subject with settings inherits none, so its copied versions lack the effects of the global ones.
func TestInheritedSettingsKeepAProducersID(t *testing.T) {
	const typeJSON = `"schemaType":"JSON"`
	document := register("json", `{"type":"object","title":"T"}`, typeJSON)
	message := register("proto", `syntax = "proto3"; message M { int32 b = 2; int32 a = 1; }`, typeProtobuf)
	unconfigured := register("plain", `{"type":"object","title":"U"}`, typeJSON)
	script(t,
		`PUT /config/json {"compatibility":"FULL"}`, `{}`,
		`PUT /config/proto {"compatibility":"FULL"}`, `{}`,
		document, `{"id":1}`, message, `{"id":2}`, unconfigured, `{"id":3}`,
		`PUT /config {"normalize":true}`, `{}`,
		document, `{"id":1}`, message, `{"id":2}`, unconfigured, `{"id":4}`,
		`PUT /config {"defaultMetadata":{"properties":{"owner":"shop"}}}`, `{}`,
		document, `{"id":1}`, message, `{"id":2}`,
		`PUT /config {"defaultRuleSet":{"domainRules":[{"name":"r","type":"ENCRYPT"}]}}`, `{}`,
		message, `{"id":5}`,
	)
	script(t,
		`PUT /config/a {"defaultMetadata":{"properties":{"team":"a"}}}`, `{}`,
		register("a", record("a")), `{"id":1}`,
		`PUT /config {"overrideMetadata":{"properties":{"owner":"shop"}}}`, `{}`,
		"POST /subjects/a "+body(record("a")), `{"id":1}`,
		register("a", record("a")), `{"id":1}`,
	)
}

func TestARegistrationFindsACopiedVersionWhoseReferenceIsSoftDeleted(t *testing.T) {
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("r", record(), `"id":1,"deleted":true`), `{"id":1}`,
		register("holder", holder, holderRef, `"id":2`), `{"id":2}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,
		register("holder", holder, holderRef), `{"id":2,"version":1}`,
		register("other", holder, holderRef), 42201,
	)
}

func TestNormalizationKeepsAnOrderOfReferencesThatSelectsAType(t *testing.T) {
	const (
		node       = `{"type":"record","name":"shop.Money","fields":[{"name":"next","type":["null","Money"]}]}`
		references = `"references":[{"name":"shop.Money","subject":"node","version":1},{"name":"Money","subject":"money","version":1}]`
	)
	script(t,
		register("money", netFirst), `{"id":1}`,
		register("node", node), `{"id":2}`,
		"POST /subjects/order/versions?normalize=true "+body(`["shop.Money","Money"]`, references), `{"id":3,`+references+`}`,
	)
}

func TestANormalizingLookupComparesAnOrderOfReferencesThatSelectsAType(t *testing.T) {
	const (
		node         = `{"type":"record","name":"shop.Money","fields":[{"name":"next","type":["null","Money"]}]}`
		order        = `{"type":"array","items":["shop.Money","Money"],"z":1,"a":2}`
		inner, outer = `{"name":"shop.Money","subject":"node","version":1}`, `{"name":"Money","subject":"money","version":1}`
	)
	script(t,
		register("money", netFirst), `{"id":1}`,
		register("node", node), `{"id":2}`,
		register("order", order, `"references":[`+inner+`,`+outer+`]`), `{"id":3}`,
		"POST /subjects/order?normalize=true "+body(order, `"references":[`+inner+`,`+outer+`]`), `{"id":3}`,
		"POST /subjects/order?normalize=true "+body(order, `"references":[`+outer+`,`+inner+`]`), 40403,
	)
}

func TestNormalizationFindsBothOrdersOfReferencesThatSelectOnlyADefault(t *testing.T) {
	money := func(currency string) string {
		return `{"type":"record","name":"Money","fields":[{"name":"currency","type":"string","default":"` + currency + `"}]}`
	}
	const (
		customer      = `{"type":"record","name":"Customer","fields":[{"name":"credit","type":"Money"}]}`
		order         = `["Money","Customer"]`
		direct, other = `{"name":"Money","subject":"eur","version":1}`, `{"name":"Customer","subject":"customer","version":1}`
		sent, sorted  = `"references":[` + direct + `,` + other + `]`, `"references":[` + other + `,` + direct + `]`
	)
	script(t,
		register("usd", money("USD")), `{"id":1}`,
		register("eur", money("EUR")), `{"id":2}`,
		register("customer", customer, `"references":[{"name":"Money","subject":"usd","version":1}]`), `{"id":3}`,
		register("kept", order, sent), `{"id":4}`,
		register("sorted", order, sorted), `{"id":5}`,
		"POST /subjects/kept/versions?normalize=true "+body(order, sent), `{"id":4}`,
		"POST /subjects/sorted/versions?normalize=true "+body(order, sent), `{"id":5}`,
	)
}

func TestARecordIsRejectedIfItsStoredNameWouldSelectAnotherType(t *testing.T) {
	const (
		node      = `{"type":"record","name":"shop.Money","fields":[{"name":"next","type":["null","shop.Money"]}]}`
		reference = `"references":[{"name":"Money","subject":"money","version":1}]`
	)
	script(t,
		register("money", netFirst), `{"id":1}`,
		register("node", node, reference), 42201,
		"POST /subjects/node/versions?normalize=true "+body(node, reference), 42201,
		register("node", node), `{"id":2}`,
	)
}
