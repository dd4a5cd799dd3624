package registry

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestRegisterAndRead(t *testing.T) {
	const guid = "095d71cf-1255-6b9d-5e33-0ad575b3df5d" // the MD5 of "string" with its quotes
	script(t,
		"GET /subjects", `[]`,
		"GET /schemas/ids/1", 40403,
		register("a", `"string"`), `{"id":1,"version":1,"guid":"`+guid+`"}`,
		register("a", `{ "type": "string" }`), `{"id":1,"version":1}`,
		register("b", `"string"`), `{"id":1,"version":1}`,
		register("b", `"bytes"`), `{"id":2,"version":2}`,
		register("b", `"int"`), 409,
		register("b", `{"type":`), 42201,
		register("b", `"int"`, `"schemaType":"XML"`), 42201,
		register("new", ``), 42201,
		"GET /subjects", `["a","b"]`,
		"GET /subjects/b/versions", `[1,2]`,
		"GET /subjects/b/versions/latest", `{"subject":"b","version":2,"id":2,"schemaType":"AVRO","schema":"\"bytes\"","ts":1000,"deleted":false}`,
		"GET /subjects/b/versions/-1/schema", `"bytes"`,
		"GET /subjects/b/versions/3", 40402,
		"GET /subjects/b/versions/0", 42202,
		"GET /subjects/b/versions/4294967297", 42202,
		"GET /subjects/c/versions", 40401,
		"GET /subjects/c/versions/1", 40401,
		"GET /schemas/ids/1?subject=b&fetchMaxId=true", `{"subject":"b","schema":"\"string\"","maxId":2}`,
		"GET /schemas/ids/1/schema", `"string"`,
		"GET /schemas/ids/1/subjects", `["a","b"]`,
		"GET /schemas/ids/1/versions", `[{"subject":"a","version":1},{"subject":"b","version":1}]`,
		"GET /schemas/ids/4294967297", 40403,
		"GET /schemas/guids/"+guid, `{"schema":"\"string\""}`,
		"GET /schemas/guids/"+guid+"/ids", `[{"context":".","id":1}]`,
		"GET /schemas/guids/none", 40403,
		"POST /subjects/b "+body(`"string"`), `{"subject":"b","version":1,"id":1}`,
		"POST /subjects/a "+body(`"bytes"`), 40403,
		"POST /subjects/c "+body(`"bytes"`), 40401,
		"GET /schemas/types", `["JSON","PROTOBUF","AVRO"]`,
		"GET /contexts", `["."]`,
		"GET /v1/metadata/id", `{"scope":{"clusters":{"kafka-cluster":"cluster"}}}`,
		"GET /", `{}`,
	)
}

func TestClientHabits(t *testing.T) {
	script(t,
		register("google%2Ftype%2Fa.proto", `"string"`), `{"id":1}`,
		register("é%2F%252F+x", `"string"`), `{"id":1}`,
		register("..", `"string"`), `{"id":1}`,
		"GET /subjects/", `["..","google/type/a.proto","é/%2F+x"]`,
		"GET //subjects/google%2Ftype%2Fa.proto/versions/", `[1]`,
		"GET /subjects/:.:../versions", `[1]`,
		"GET /contexts/./subjects/../versions", `[1]`,
		"GET /subjects?subjectPrefix=:*:goo", `["google/type/a.proto"]`,
		register(":.other:a", `"string"`), 42208,
		register("a%00", `"string"`), 42208,
		register(":.:", `"string"`), 42208,
		"DELETE /subjects//versions/1", 404,
		register("n", `"string"`, `"schemaType":null,"references":null,"metadata":null,"ruleSet":null,"id":null,"version":null,"guid":null,"new":[{}]`), `{"id":1}`,
		register("n", `"bytes"`, `"schemaType":"","references":[],"id":-1,"version":0`), `{"id":2,"version":2,"metadata":null}`,
		"POST /subjects/n \uFEFF"+body(`"string"`), `{"id":1}`,
		"GET /associations/resources/-/orders?resourceType=topic", 404,
		"POST /associations {}", 404,
		"PUT /subjects", 405,
	)
	r := newRig(t)
	r.want(register("a", `"string"`), `{}`)
	for request, want := range map[string]int{"HEAD /subjects/a/versions": 200, "HEAD /subjects/b/versions": 404} {
		if got := r.send(request).Code; got != want {
			t.Errorf("%s: status %d, want %d", request, got, want)
		}
	}
	for accept, want := range map[string]string{"*/*": mediaTypes[0], "application/json": "application/json"} {
		if got := r.send("GET /subjects", "Accept", accept).Header().Get("Content-Type"); got != want {
			t.Errorf("Accept %s: Content-Type %s, want %s", accept, got, want)
		}
	}
}

// price returns an Avro record whose field has further members.
func price(members string) string {
	return `{"type":"record","name":"R","fields":[{"name":"price",` + members + `}]}`
}

func TestEqualAvroSchemasShareAVersion(t *testing.T) {
	for _, c := range []struct {
		stored, sent string
		isEqual      bool
	}{
		{`"type":{"type":"bytes","logicalType":"decimal","precision":9}`, `"type":{"precision":9,"logicalType":"decimal","type":"bytes"}`, true},
		{`"type":"int","aliases":["a","b"],"x":1,"y":[{"a":1,"b":2}]`, `"type":"int","y":[{"b":2,"a":1}],"x":1,"aliases":["b","a"]`, true},
		{`"type":{"type":"map","values":"int"},"default":{"a":1,"b":2}`, `"type":{"type":"map","values":"int"},"default":{"b":2,"a":1}`, true},
		{`"type":"double","default":1.50,"max":1e3`, `"type":"double","default":1.5,"max":1000.0`, true},
		{`"type":"double","default":"1.5"`, `"type":"double","default":1.5`, true},
		{`"type":"double","default":1`, `"type":"double","default":1.0`, false},
		{`"type":"string","default":"1.5"`, `"type":"string","default":"1.50"`, false},
		{`"type":"int","x":[1,2]`, `"type":"int","x":[2,1]`, false},
		{`"type":"int","doc":"ab"`, `"type":"int","doc":"ba"`, false},
		{`"type":["int","null"]`, `"type":["null","int"]`, false},
	} {
		var found any = 40403
		registered := `{"id":2,"version":2}`
		if c.isEqual {
			found, registered = `{"id":1}`, `{"id":1,"version":1}`
		}
		script(t, register("a", price(c.stored)), `{"id":1}`, "POST /subjects/a "+body(price(c.sent)), found, register("a", price(c.sent)), registered)
	}
	inlined := strings.Replace(holder, `"type":"R"`, `"type":`+price(`"type":"int","y":2,"x":1`), 1)
	script(t, register("r", price(`"type":"int","x":1,"y":2`)), `{"id":1}`, register("h", holder, holderRef), `{"id":2}`,
		"POST /subjects/h "+body(inlined), `{"id":2}`)
}

// Release 0.4.0 gave each order of properties its own ID. An import creates the same records.
func TestEqualAvroSchemasKeepTheirIDs(t *testing.T) {
	one, other := price(`"type":"int","x":1,"y":2,"z":3`), price(`"type":"int","z":3,"y":2,"x":1`)
	script(t,
		`PUT /mode/a {"mode":"IMPORT"}`, `{}`,
		register("a", one, `"id":1`), `{"version":1}`,
		register("a", other, `"id":2`), `{"version":2}`,
		"DELETE /mode/a", `{}`,
		"POST /subjects/a "+body(one), `{"id":1}`,
		"POST /subjects/a "+body(other), `{"id":2}`,
		register("a", one), `{"id":1,"version":1}`,
		register("a", other), `{"id":2,"version":2}`,
		register("b", one), `{"id":1}`,
		register("c", other), `{"id":2}`,
		"GET /schemas/ids/1", body(one),
		"GET /schemas/ids/2", body(other),
		register("a", price(`"type":"int","y":2,"x":1,"z":3`)), `{"id":2}`,
		"DELETE /subjects/a/versions/1", `1`,
		"POST /subjects/a?deleted=true "+body(one), `{"id":1}`,
	)
}

// Release 0.4.0 cannot parse these schemas, so it could neither compare them nor validate their records.
func TestIrregularSchemasWaitForTheUpgrade(t *testing.T) {
	for _, request := range []string{register("a", record("unit-price")), register("a", `{"definitions":{"unused":1}}`, `"schemaType":"JSON"`)} {
		r := newRig(t)
		r.mixed = true
		r.want(request, 42205)
		r.mixed = false
		r.want(request, `{"id":1}`)
	}
}

func TestANewVersionDoesNotFillAMissingReference(t *testing.T) {
	script(t,
		`PUT /mode/h {"mode":"IMPORT"}`, `{}`,
		register("h", holder, holderRef, `"id":1`, `"copied":true`), `{"unparsed":true}`,
		register("r", record("a")), `{"version":2}`,
	)
}

func TestIDsOfNamedContextsAreNotFound(t *testing.T) {
	script(t,
		register("a", record("a")), `{"id":1}`,
		"GET /schemas/ids/1?subject=:.:a", `{"id":1}`,
		"GET /schemas/ids/1?subject=:.eu:a", 40403,
		"GET /schemas/ids/1/schema?subject=:.eu:", 40403,
		"GET /schemas/ids/1/versions?subject=:.eu", 40403,
	)
}

func TestASyntaxErrorInTheBodyHasItsPlace(t *testing.T) {
	if got := newRig(t).send("POST /subjects/a/versions \n{\n  \"schema\" 1}").Body.String(); !strings.Contains(got, "line 3, column 12") {
		t.Errorf("got %s", got)
	}
}

func TestNormalization(t *testing.T) {
	one, other := body(`{"type":"object","title":"T"}`, `"schemaType":"JSON"`), body(`{"title":"T","type":"object"}`, `"schemaType":"JSON"`)
	script(t,
		"POST /subjects/a/versions?normalize=False "+one, `{"id":1}`,
		"POST /subjects/a/versions?normalize=False "+other, `{"id":2}`,
		"POST /subjects/b/versions?normalize=True "+one, `{"version":1}`,
		"POST /subjects/b/versions?normalize=true "+other, `{"version":1}`,
		`PUT /config/c {"normalize":true}`, `{"normalize":true}`,
		"POST /subjects/c/versions "+one, `{"version":1}`,
		"POST /subjects/c "+other, `{"version":1}`,
		// A normalizing lookup finds a version that was stored as sent, but prefers one in normal form.
		"POST /subjects/d/versions "+one, `{"id":1}`,
		"POST /subjects/d "+other, 40403,
		"POST /subjects/d?normalize=true "+one, `{"id":1}`,
		"POST /subjects/d?normalize=true "+other, `{"id":1}`,
		"POST /subjects/d?normalize=true "+body(`{"type":"object","title":"U"}`, `"schemaType":"JSON"`), 40403,
		"POST /subjects/c/versions "+other, `{"id":2}`,
		`PUT /config/c {"normalize":false}`, `{"normalize":false}`,
		"POST /subjects/c/versions "+one, `{"id":1,"version":2}`,
		"POST /subjects/c?normalize=true "+one, `{"id":2,"version":1}`,
	)
}

func TestProtobufForms(t *testing.T) {
	r := newRig(t)
	r.want(register("p", `syntax = "proto3"; message M { int32 a = 1; }`, `"schemaType":"PROTOBUF"`), `{"id":1}`)
	var serialized struct{ Schema string }
	if err := json.Unmarshal(r.send("GET /schemas/ids/1?format=serialized").Body.Bytes(), &serialized); err != nil || strings.Contains(serialized.Schema, " ") {
		t.Fatalf("format=serialized returns %q: %v", serialized.Schema, err)
	}
	r.want(register("p", serialized.Schema, `"schemaType":"PROTOBUF"`), `{"id":1,"version":1}`)
	if text := r.send("GET /schemas/ids/1/schema").Body.String(); !strings.Contains(text, "message M {") {
		t.Errorf("the default format is %q", text)
	}
}

func TestDeletion(t *testing.T) {
	script(t,
		register("a", record("x")), `{"id":1}`,
		register("a", record("x", "y?")), `{"id":2}`,
		`PUT /config/a {"compatibility":"FULL"}`, `{}`,
		"GET /subjects/a/versions?deletedOnly=true", `[]`,
		"GET /subjects/b/versions?deletedOnly=true", 40401,
		"DELETE /subjects/a/versions/2?permanent=true", 40407,
		"DELETE /subjects/a?permanent=true", 40405,
		"DELETE /subjects/a/versions/latest", `2`,
		"DELETE /subjects/a/versions/2", 40406,
		"GET /schemas/ids/2", `{"deleted":true,"schema":`+quote(record("x", "y?"))+`}`,
		"GET /subjects/a/versions/2", 40402,
		"GET /subjects/a/versions/2?deleted=true", `{"id":2}`,
		"GET /subjects/a/versions?deleted=true", `[1,2]`,
		"GET /subjects/a/versions?deletedOnly=true", `[2]`,
		register("a", record("x", "y?")), `{"id":2,"version":3}`,
		"DELETE /subjects/a", `[1,3]`,
		"DELETE /subjects/a", 40404,
		"GET /subjects", `[]`,
		"GET /subjects?deleted=true", `["a"]`,
		"GET /subjects/a/versions", 40401,
		"DELETE /subjects/a?permanent=true", `[1,3]`,
		"DELETE /subjects/a", 40401,
		"GET /schemas/ids/2", 40403,
		"GET /config/a", 40408,
	)
}

func TestAPermanentDeletionDoesNotGuessTheLatestVersion(t *testing.T) {
	script(t,
		register("a", record("x")), `{"id":1}`,
		register("a", record("x", "y?")), `{"id":2}`,
		"DELETE /subjects/a/versions/latest", `2`,
		"DELETE /subjects/a/versions/latest", `1`,
		"DELETE /subjects/a/versions/latest?permanent=true", 40402,
		"GET /subjects/a/versions/latest?deleted=true", `{"id":2}`,
		"DELETE /subjects/a/versions/1?permanent=true", `1`,
		"DELETE /subjects/a/versions/latest?permanent=true", `2`,
	)
}

func TestALookupPrefersADeletedVersionToOneWithOtherMetadata(t *testing.T) {
	script(t,
		register("a", `"int"`), `{"id":1}`,
		register("a", `"int"`, `"metadata":{"properties":{"k":"v"}}`), `{"id":2}`,
		"DELETE /subjects/a/versions/1", `1`,
		"POST /subjects/a?deleted=true "+body(`"int"`), `{"id":1}`,
		"POST /subjects/a "+body(`"int"`), `{"id":2}`,
	)
}

var someDigest = strings.Repeat("ab", 32)

func importRetired(id int, members string) string {
	return fmt.Sprintf(`PUT /chronik/retired-ids {"id":%d,"record":{"guid":%q,"retired":%q%s}}`, id, importedGUID, someDigest, members)
}

func TestAnImportedDeletionProtectsItsIDAndItsReferences(t *testing.T) {
	script(t,
		register("a", `"string"`), `{"id":1}`,
		importRetired(1, ""), `{}`,
		"GET /schemas/ids/1", `{"id":1}`,
		importRetired(0, ""), 42201,
		importRetired(5, `,"closure":"x"`), 42201,
		importRetired(5, `,"pins":[{"subject":"b"}]`), 42201,
		importRetired(5, `,"pins":[{"subject":"b","version":1,"digest":"`+someDigest+`"}]`), `{}`,
		"GET /chronik/retired-ids", `[{"id":5}]`,
		register("b", `"int"`), `{"id":6,"version":2}`,
		`PUT /mode {"mode":"READONLY"}`, `{}`,
		importRetired(7, ""), 42205,
	)
}

func TestIDsAreNeverReused(t *testing.T) {
	script(t,
		register("a", `"string"`), `{"id":1}`,
		"DELETE /subjects/a", `[1]`,
		"DELETE /subjects/a?permanent=true", `[1]`,
		register("a", `"int"`), `{"id":2,"version":1}`,
		"GET /chronik/retired-ids", `[{"id":1}]`,
		`PUT /mode/b {"mode":"IMPORT"}`, `{}`,
		register("b", `"long"`, `"id":1,"version":1`), 42205,
		register("b", `"long"`, `"id":2,"version":1`), 42205,
		register("b", `"string"`, `"id":1,"version":1`), `{"id":1}`,
	)
}

func TestReferences(t *testing.T) {
	script(t,
		register("h", holder, holderRef), 42201,
		register("r", record("x")), `{"id":1}`,
		register("h", holder, `"references":[{"name":"R","subject":"r","version":-1}]`), `{"id":2,`+holderRef+`}`,
		"GET /subjects/r/versions/1/referencedby", `[2]`,
		"GET /schemas/ids/2?format=resolved", body(strings.Replace(holder, `"R"`, record("x"), 1)),
		"DELETE /subjects/r/versions/1", 42206,
		"DELETE /subjects/r", 42206,
		"DELETE /subjects/h", `[1]`,
		"DELETE /subjects/r", `[1]`,
		"DELETE /subjects/r?permanent=true", 42206, // schema 2 is still readable
		"DELETE /subjects/h?permanent=true", `[1]`,
		"DELETE /subjects/r?permanent=true", `[1]`,
	)
}

func TestCompatibilityLevels(t *testing.T) {
	// Version 1 requires a, and version 2 has a default for it. Only version 2 has b.
	candidates := []string{record("a?", "b?", "c"), record("a?", "b"), record("b?"), record("a?", "b?", "c?")}
	for level, accepted := range map[string][4]bool{
		"NONE":                {true, true, true, true},
		"BACKWARD":            {false, true, true, true},
		"BACKWARD_TRANSITIVE": {false, false, true, true},
		"FORWARD":             {true, true, true, true},
		"FORWARD_TRANSITIVE":  {true, true, false, true},
		"FULL":                {false, true, true, true},
		"FULL_TRANSITIVE":     {false, false, false, true},
	} {
		for i, candidate := range candidates {
			var outcome any = 409
			if accepted[i] {
				outcome = `{"version":3}`
			}
			script(t,
				register("s", record("a")), `{}`,
				register("s", record("a?", "b?")), `{}`,
				`PUT /config {"compatibility":"`+level+`"}`, `{"compatibility":"`+level+`"}`,
				"POST /compatibility/subjects/s/versions "+body(candidate), fmt.Sprintf(`{"is_compatible":%t,"messages":null}`, accepted[i]),
				register("s", candidate), outcome,
			)
		}
	}
	script(t,
		"POST /compatibility/subjects/s/versions/latest?verbose=true "+body(`"int"`), `{"is_compatible":true,"messages":[]}`,
		"POST /compatibility/subjects/s/versions/1 "+body(`"int"`), 40402,
		register("s", `"int"`), `{}`,
		register("s", `"long"`), `{}`,
		"POST /compatibility/subjects/s/versions/1 "+body(`"int"`), `{"is_compatible":true}`,
		"POST /compatibility/subjects/s/versions/latest "+body(`"int"`), `{"is_compatible":false}`,
		"POST /compatibility/subjects/s/versions/latest "+body(`{`), 42201,
	)
}

func TestARegistrationRepeatsIfItsInputsChange(t *testing.T) {
	for _, tt := range []struct {
		meanwhile, request string
		want               any
	}{
		{register("r", record("x", "y?")), register("r", strings.Replace(record("x", "y?"), `"int","default":0`, `"boolean","default":true`, 1)), 409},
		{register("r", record("x", "y?")), register("r", record("x", "z?")), `{"version":3}`},
		{register("r", record("x", "y?")), register("r", record("x", "y?")), `{"version":2}`},
		{`PUT /config {"compatibility":"FULL"}`, register("r", record()), 409},
		{`PUT /mode {"mode":"READONLY"}`, register("r", record()), 42205},
		{"DELETE /subjects/r", register("h", holder, holderRef), 42201},
	} {
		r := newRig(t)
		r.want(register("r", record("x")), `{}`)
		r.store.beforeUpdate = func() { r.send(tt.meanwhile) }
		r.want(tt.request, tt.want)
	}
}

func TestConfig(t *testing.T) {
	script(t,
		"GET /config", `{"compatibilityLevel":"BACKWARD"}`,
		"GET /config/a", 40408,
		"DELETE /config/a", 40401,
		`PUT /config {"compatibility":"full"}`, `{}`,
		`PUT /config {"compatibility":"MOST"}`, 42203,
		"GET /config/a?defaultToGlobal=true", `{"compatibilityLevel":"FULL"}`,
		`PUT /config/a {"compatibility":"NONE","unknown":1}`, 422,
		`PUT /config/a {"compatibility":"NONE","Normalize":true}`, 422,
		`PUT /config/a {"defaultMetadata":{"propertes":{"a":"b"}}}`, 422,
		`PUT /config/a {"defaultRuleSet":{"domainRules":[{"name":"r","type":"CEL","exp":"true"}]}}`, 422,
		`PUT /mode/a {"mode":"IMPORT","force":true}`, 422,
		"GET /chronik/configured-subjects", `[]`,
		`PUT /config/a {"compatibility":"NONE","unknown":null}`, `{"compatibility":"NONE"}`,
		`PUT /config/b {"defaultRuleSet":{"domainRules":[],"empty":true}}`, `{}`,
		"DELETE /config/b", `{}`,
		`PUT /config/a {"normalize":true}`, `{}`,
		"GET /config/a", `{"compatibilityLevel":"NONE","normalize":true}`,
		`PUT /config/a {"normalize":null}`, `{}`,
		"GET /chronik/configured-subjects", `["a"]`,
		"DELETE /config/a", `{"compatibilityLevel":"NONE","normalize":null}`,
		"DELETE /config", `{"compatibilityLevel":"FULL"}`,
		"GET /config/", `{"compatibilityLevel":"BACKWARD"}`,
	)
}

func TestAliases(t *testing.T) {
	script(t,
		`PUT /config/short {"alias":"long"}`, `{"alias":"long"}`,
		register("short", `"int"`), `{"subject":"long"}`,
		"GET /subjects/short/versions/1", `{"subject":"long"}`,
		"GET /subjects", `["long"]`,
		"GET /schemas?subjectPrefix=sh&aliases=true", `[{"subject":"long","aliases":["short"]}]`,
		"POST /compatibility/subjects/short/versions/1 "+body(`"string"`), `{"is_compatible":false}`,
		"DELETE /config/short", `{"alias":"long"}`,
		"GET /subjects/short/versions", 40401,
	)
}

func TestAnAliasHidesNoReferencedVersion(t *testing.T) {
	script(t,
		register("r", record("a")), `{"id":1}`,
		register("r", record("a", "b?")), `{"id":2}`,
		register("holder", holder, holderRef), `{"id":3}`,
		register("other", record("x")), `{"id":4}`,
		register("other", record("x", "y?")), `{"id":5}`,
		`PUT /config/r {"alias":"other"}`, `{"alias":"other"}`,
		"GET /subjects/r/versions/1", `{"subject":"r","id":1}`,
		"GET /subjects/r/versions/2", `{"subject":"other","id":5}`,
		"GET /subjects/r/versions/latest", `{"subject":"other","id":5}`,
	)
}

func TestAReferenceThroughAnAliasHasOneMeaning(t *testing.T) {
	script(t,
		register("r", record("a")), `{"id":1}`,
		register("holder", holder, holderRef), `{"id":2}`,
		register("same", record("a")), `{"id":1}`,
		`PUT /config/r {"alias":"same"}`, `{"alias":"same"}`,
		register("holder", holder, holderRef), `{"id":2}`,

		`PUT /config/r {"alias":"other"}`, `{"alias":"other"}`,
		register("r", record("x")), `{"subject":"other","version":1}`,
		register("holder", holder, holderRef), 42201,
		register("new", holder, holderRef), 42201,
		"GET /schemas/ids/2", `{"subject":"holder"}`,
	)
}

func TestAnIDIsNotServedForASubjectOfANamedContext(t *testing.T) {
	script(t,
		register("a", `"int"`), `{"id":1}`,
		"GET /schemas/ids/1?subject=shadowed", 40403,
		"GET /schemas/ids/1/schema?subject=shadowed", 40403,
		"GET /schemas/ids/1?subject=other", `{"subject":"a"}`,
		register("shadowed", `"int"`), `{"id":1}`,
		"GET /schemas/ids/1?subject=shadowed", `{"subject":"shadowed"}`,
	)
}

func TestModes(t *testing.T) {
	const guid = `"guid":"00000000-0000-0000-0000-000000000007"`
	script(t,
		"GET /mode", `{"mode":"READWRITE"}`,
		"GET /mode/a", 40409,
		`PUT /mode {"mode":"OTHER"}`, 42204,
		register("a", `"int"`), `{"id":1}`,
		register("a", `"long"`, `"id":7`), 42205,
		`PUT /mode {"mode":"READONLY"}`, `{"mode":"READONLY"}`,
		register("a", `"int"`), `{"id":1}`,
		register("a", `"long"`), 42205,
		"DELETE /subjects/a", 42205,
		`PUT /config/a {"compatibility":"NONE"}`, 42205,
		`PUT /mode/a {"mode":"IMPORT"}`, 42205,
		`PUT /mode/a?force=true {"mode":"IMPORT"}`, `{}`,
		register("a", `"string"`), 42205,
		register("a", `"string"`, `"id":7,"version":1`), 42205,
		register("a", `"string"`, `"id":7,"version":5,"ts":5`, guid), `{"id":7,"version":5,"ts":5,`+guid+`}`,
		register("a", `"string"`, `"id":7,"version":5`, guid), `{"id":7,"version":5}`,
		register("a", `"double"`, `"id":8,"version":6`, guid), 42205,
		register("a", `"string"`, `"id":3,"version":2,"deleted":true`), `{"id":3,"deleted":true}`,
		"DELETE /mode/a", `{"mode":"IMPORT"}`,
		"GET /mode/a?defaultToGlobal=true", `{"mode":"READONLY"}`,
		`PUT /mode/a {"mode":"READWRITE"}`, `{}`,
		register("a", `"bytes"`), `{"id":8,"version":6}`,
		`PUT /mode {"mode":"READONLY_OVERRIDE"}`, `{}`,
		"DELETE /subjects/a", 42205,
	)
}

func TestPropagationOfTagsIsRejectedIfTagsWouldBeLost(t *testing.T) {
	const propagate = `"propagateSchemaTags":true`
	for _, format := range []struct{ name, text, tags string }{
		{"AVRO", `{"type":"record","name":"R","doc":"%s","fields":[{"name":"ssn","type":"string"%s}]}`, `, "confluent:tags": ["PII"]`},
		{"JSON", `{"title":"%s","properties":{"ssn":{"type":"string"%s}}}`, `, "confluent:tags": ["PII"]`},
		{
			"PROTOBUF", `syntax = "proto3"; import "confluent/meta.proto"; option go_package = "%s"; message M { string ssn = 1%s; }`,
			` [(confluent.field_meta).doc = "a; b", (confluent.field_meta).tags = "PII"]`,
		},
	} {
		t.Run(format.name, func(t *testing.T) {
			kind := `"schemaType":"` + format.name + `"`
			text := func(revision, tags string) string { return fmt.Sprintf(format.text, revision, tags) }
			script(t,
				register("a", text("first", ""), kind, propagate), `{"version":1}`,
				register("a", text("first", format.tags), kind, propagate), `{"version":2}`,
				register("a", text("first", ""), kind, propagate), 42201,
				register("a", text("second", ""), kind, propagate), 42201,
				register("a", text("second", format.tags), kind, propagate), `{"version":3}`,
				register("a", text("second", ""), kind), `{"version":4}`,
			)
		})
	}
}

func TestPropagationOfTagsIsRejectedIfATagMovesOrChanges(t *testing.T) {
	const (
		propagate = `"propagateSchemaTags":true`
		jsonTags  = `,"confluent:tags":[%s]`
		fields    = `message M { string ssn = 1%s; string name = 2%s; }`
	)
	for _, format := range []struct{ name, text, tags string }{
		{"AVRO", `{"type":"record","name":"R","fields":[{"name":"ssn","type":"string"%s},{"name":"name","type":"string"%s}]}`, jsonTags},
		{"AVRO", `{"type":"record","name":"R","fields":[{"name":"ssn","type":"string","size":9%s},` +
			`{"name":"r","type":{"type":"record","name":"Q","fields":[{"name":"ssn","type":"string","size":9%s}]}}]}`, jsonTags},
		{"AVRO", `{"type":"record","name":"R","namespace":"a","fields":[{"name":"ssn","type":"string"%s},{"name":"r","type":["null",` +
			`{"type":"array","items":{"type":"record","name":"R","namespace":"b","fields":[{"name":"ssn","type":"string"%s}]}}]}]}`, jsonTags},
		{"PROTOBUF", `syntax = "proto3"; import "confluent/meta.proto"; ` + fields, ` [(confluent.field_meta).tags = [%s]]`},
		{"JSON", `{"properties":{"ssn":{"type":"string"%s},"name":{"type":"string"%s}}}`, jsonTags},
		{"PROTOBUF", `syntax = "proto3"; import "confluent/meta.proto"; ` + fields, ` [(confluent.field_meta) = { tags: [%s] }]`},
		{"PROTOBUF", `syntax = "proto3"; ` + fields, ` [(confluent.field_meta) = { doc: "tags: \"x\"", tags: [%s] }]`},
	} {
		kind := `"schemaType":"` + format.name + `"`
		tags := func(list string) string { return fmt.Sprintf(format.tags, list) }
		tagged := func(ssn, name string) string {
			return register("a", fmt.Sprintf(format.text, ssn, name), kind, propagate)
		}
		script(t,
			tagged(tags(`"PII","B"`), ""), `{"version":1}`,
			tagged("", tags(`"PII","B"`)), 42201,
			tagged(tags(`"PII","C"`), ""), 42201,
			tagged(tags(`"B","C","PII"`), tags(`"PII"`)), `{"version":2}`,
		)
	}
}

func TestMetadataAndRules(t *testing.T) {
	const (
		metadata = `"metadata":{"properties":{"owner":"me"},"tags":{"R.x":["PII"]}}`
		rules    = `"ruleSet":{"domainRules":[{"name":"positive","kind":"CONDITION","mode":"WRITE","type":"CEL","expr":"message.x > 0"}]}`
	)
	script(t,
		register("a", record("x")), `{"id":1}`,
		register("a", record("x"), metadata, rules), `{"id":2,"version":2}`,
		"GET /schemas/ids/2", `{`+metadata+`,`+rules+`}`,
		register("a", record("x", "y?")), `{"id":3,`+metadata+`,`+rules+`}`,
		register("a", record("x", "y?")), `{"id":3}`,
		"GET /subjects/a/metadata?key=owner&value=me", `{"version":3}`,
		"GET /subjects/a/metadata?key=owner&value=you", 40403,
		"GET /schemas?ruleType=CEL", `[{"id":2},{"id":3}]`,
		register("a", record("x"), `"ruleSet":{"domainRules":[{"name":"untyped"}]}`), 42210,
		register("a", record("x"), `"ruleSet":{"domainRules":[{"name":"1st","type":"CEL"}]}`), 42210,
		register("a", record("x"), `"schemaTagsToAdd":[{}]`), 42201,
		`PUT /config/b {"overrideMetadata":{"properties":{"owner":"ops"}}}`, `{}`,
		register("b", record("x"), metadata), `{"metadata":{"properties":{"owner":"ops"}}}`,
		register("c", record("x"), `"metadata":{"tags":{"R.x":[]}}`), `{"metadata":{"tags":{"R.x":[]}}}`,
	)
}

func TestPaging(t *testing.T) {
	script(t,
		register("a", `"int"`), `{}`, register("a", `"long"`), `{}`, register("b", `"int"`), `{}`, register("c", `"int"`), `{}`,
		"GET /subjects?offset=1&limit=1", `["b"]`,
		"GET /subjects?offset=-1&limit=-1", `["a","b","c"]`,
		"GET /subjects?offset=9", `[]`,
		"GET /subjects?limit=many", 400,
		"GET /subjects/a/versions?offset=1", `[2]`,
		"GET /schemas/ids/1/subjects?limit=2", `["a","b"]`,
		"GET /schemas?offset=1&limit=2", `[{"subject":"a","version":2},{"subject":"b","version":1}]`,
		"GET /schemas?latestOnly=true&subjectPrefix=a", `[{"version":2}]`,
	)
}

func TestLookupsIgnoreTheNotationOfJSONNumbers(t *testing.T) {
	const typeJSON = `"schemaType":"JSON"`
	script(t,
		register("a", `{"title":"1e2","minimum":1E-7,"maximum":1.5E+300,"const":0.0}`, typeJSON), `{"id":1}`,
		"POST /subjects/a "+body(`{"title":"1e2","minimum":0.0000001,"maximum":1.5e300,"const":-0.0}`, typeJSON), `{"id":1}`,
		"POST /subjects/a "+body(`{"title":"1E2","minimum":1E-7,"maximum":1.5E+300,"const":0.0}`, typeJSON), 40403,
		"POST /subjects/a "+body(`{"title":"1e2","minimum":1E-8,"maximum":1.5E+300,"const":0.0}`, typeJSON), 40403,
		"POST /subjects/a "+body(`{"title":"1e2","minimum":1E-7,"maximum":1.5E+300,"const":0}`, typeJSON), 40403,
	)
}

func TestAReservedIDCanGetItsSchema(t *testing.T) {
	script(t,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("a", `{"type":"record","name":"Reserved7","fields":[]}`, `"id":7`), `{"id":7}`,
		register("b", `"long"`, `"id":7`), 42205,
		"DELETE /subjects/a", `[1]`,
		"DELETE /subjects/a?permanent=true", `[1]`,
		register("b", `"string"`, `"id":7`), `{"id":7,"guid":"095d71cf-1255-6b9d-5e33-0ad575b3df5d"}`,
		"GET /chronik/retired-ids", `[]`,
	)
}

func TestANormalizedLookupIgnoresTheSpellingOfFractions(t *testing.T) {
	const typeJSON = `"schemaType":"JSON"`
	script(t,
		register("a", `{"maximum":1.5}`, typeJSON), `{"id":1}`,
		"POST /subjects/a "+body(`{"maximum":1.50}`, typeJSON), 40403,
		"POST /subjects/a?normalize=true "+body(`{"maximum":1.50}`, typeJSON), `{"id":1}`,
		"POST /subjects/a?normalize=true "+body(`{"maximum":1.51}`, typeJSON), 40403,
	)
}

func TestANormalizedLookupFindsTheIntegersThatKarapaceHasRounded(t *testing.T) {
	const typeJSON = `"schemaType":"JSON"`
	script(t,
		register("a", `{"maximum":7.922816251426434e+28}`, typeJSON), `{"id":1}`,
		"POST /subjects/a?normalize=true "+body(`{"maximum":79228162514264337593543950335}`, typeJSON), `{"id":1}`,
		register("b", price(`"type":"double","default":1e+20`)), `{"id":2}`,
		"POST /subjects/b?normalize=true "+body(price(`"type":"double","default":100000000000000000000`)), `{"id":2}`,
		register("c", `{"maximum":18446744073709551615}`, typeJSON), `{"id":3}`,
		"POST /subjects/c?normalize=true "+body(`{"maximum":18446744073709551614}`, typeJSON), 40403,
		register("d", price(`"type":"double","default":0`)), `{"id":4}`,
		"POST /subjects/d?normalize=true "+body(price(`"type":"double","default":-0`)), `{"id":4}`,
	)
}

func TestTheDeploymentHasNoAttributes(t *testing.T) {
	script(t, "GET /v1/metadata/deployment", `{"attributes":[]}`)
}

func TestNormalizationKeepsTheIDOfTheNumbersThatKarapaceHasRespelled(t *testing.T) {
	const typeJSON = `"schemaType":"JSON"`
	script(t,
		`PUT /config {"normalize":true,"compatibility":"NONE"}`, `{}`,
		register("a", `{"maximum":100.0,"minimum":0.0,"multipleOf":0.1}`, typeJSON), `{"id":1}`,
		register("a", `{"maximum":1E2,"minimum":0.00,"multipleOf":0.10}`, typeJSON), `{"id":1}`,
		register("a", `{"maximum":100,"minimum":0.0,"multipleOf":0.1}`, typeJSON), `{"id":2}`,
		register("a", `{"maximum":1E2,"minimum":0.0,"multipleOf":0.10000000000000000001}`, typeJSON), `{"id":3}`,
		register("a", `{"default":0,"maximum":100.0}`, typeJSON), `{"id":4}`,
		register("a", `{"default":-0,"maximum":1E2}`, typeJSON), `{"id":4}`,
	)
}
