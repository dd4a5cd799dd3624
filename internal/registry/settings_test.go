package registry

import (
	"net/http"
	"strings"
	"testing"
)

func TestNoSettingIsIgnored(t *testing.T) {
	script(t,
		`PUT /config {"compatibility":"full"}`, `{"compatibility":"FULL","compatibilityLevel":null}`,
		`PUT /config {"normalize":true,"compatibilityLevel":null}`, `{"compatibility":"FULL","normalize":true}`,
		`PUT /config/a {"compatibilityLevel":"NONE"}`, `{"compatibility":"NONE"}`,
		`PUT /config/a {"compatibilityLevel":"NONE","compatibility":"FORWARD"}`, `{"compatibility":"FORWARD"}`,
		`PUT /config/a {"validateRules":false,"aliasForDeks":null}`, `{"validateRules":false}`,
		`PUT /config/a {"compatibilityPolicy":"loose"}`, 42203,
		`PUT /config {"compatibility":""}`, 42203,
		`PUT /config/a {"compatibility":"","normalize":true}`, 42203,
		"GET /config/a", `{"compatibilityLevel":"FORWARD"}`,

		`PUT /mode/a {"mode":"READONLY"}`, `{}`,
		`PUT /mode/a {"mode":null}`, `{}`,
		"GET /mode/a", 40409,
		`PUT /mode/a {}`, 42204,
		`PUT /mode {"mode":"FORWARD"}`, 42204,
		"DELETE /mode/a", 40401,
		"DELETE /mode/a?recursive=true", `{"mode":null}`,
		`PUT /mode/a {"mode":"READONLY"}`, `{}`,
		"DELETE /mode", `{"mode":"READWRITE"}`,
		"GET /mode/a", `{"mode":"READONLY"}`,
		"DELETE /mode?recursive=true", `{"mode":"READWRITE"}`,
		"GET /mode/a", 40409,
	)
	r := newRig(t)
	r.mixed = true
	for name, value := range map[string]string{
		"validateRules": "true", "alias": `"a"`, "compatability": `"NONE"`, "aliasForDeks": `"a","normalize":true`,
		"validateNames": "true", "validateNewSchemas": "true", "compatibilityPolicy": `"LENIENT"`, // release 0.4.0 would ignore them
	} {
		w := r.send(`PUT /config {"` + name + `":` + value + `}`)
		if w.Code != http.StatusUnprocessableEntity || !strings.Contains(w.Body.String(), name) || len(r.store.records) > 0 {
			t.Errorf("%s: got %d %s, and %d records", name, w.Code, w.Body, len(r.store.records))
		}
	}
}

func TestValidateFieldsAndNames(t *testing.T) {
	reserve := func(names string) string { return `"metadata":{"properties":{"confluent:reserved":"` + names + `"}}` }
	const isJSON, isProtobuf = `"schemaType":"JSON"`, `"schemaType":"PROTOBUF"`
	script(t,
		register("off", record("a"), reserve("a")), `{"version":1}`,
		register("off-json", `{"properties":{"$$a":{}}}`, isJSON), `{"version":1}`,
		register("off-name", record("größe")), `{"version":1}`,
		`PUT /config {"validateFields":true,"validateNames":true,"compatibility":"NONE"}`, `{}`,
		register("a", record("a"), reserve("a")), 409,
		register("a", record("a"), reserve("b, c")), `{"version":1}`,
		register("a", record("a", "b")), 409,
		"POST /compatibility/subjects/a/versions "+body(record("c")), `{"is_compatible":false}`,
		register("a", record("d"), reserve("b")), 409,
		register("a", record("d")), `{"version":2}`,
		register("j", `{"properties":{"a":{}}}`, isJSON, reserve("a")), 409,
		register("j", `{"properties":{"$$a":{}}}`, isJSON), 42201,
		register("p", `syntax = "proto3"; message A {} message B { optional int32 a = 1; }`, isProtobuf, reserve("a")), 409,
		register("n", `{"type":"array","items":`+record("größe")+`}`), 42201,
	)
}

func TestLenientPolicy(t *testing.T) {
	version := func(members string) string {
		return register("a", `{"type":"object","properties":{`+members+`}}`, `"schemaType":"JSON"`)
	}
	script(t,
		version(`"a":{"type":"string"}`), `{"version":1}`,
		version(`"a":{"type":"string"},"b":{"type":"string"}`), 409,
		`PUT /config/a {"compatibilityPolicy":"lenient"}`, `{"compatibilityPolicy":"LENIENT"}`,
		version(`"a":{"type":"string"},"b":{"type":"string"}`), `{"version":2}`,
		version(`"a":{"type":"integer"}`), 409,
	)
}

func TestScalarsInQuotes(t *testing.T) {
	script(t,
		`PUT /config/a {"normalize":"true","validateFields":"False"}`, `{"normalize":true,"validateFields":false}`,
		`PUT /config/a {"normalize":"yes"}`, 400,
		register("r", record(), `"version":"1"`, `"id":""`), `{"version":1}`,
		register("h", holder, `"references":[{"name":"R","subject":"r","version":"1"}]`, `"metadata":{"properties":{"n":1.50,"b":true}}`),
		`{"references":[{"version":1}],"metadata":{"properties":{"n":"1.50","b":"true"}}}`,
		register("r", record(), `"version":"one"`), 400,
		register("r", record(), `"version":"4294967297"`), 400,
		"POST /subjects/r "+body(""), 40403,
		"POST /subjects/r {}", 40403,
		"POST /subjects/none "+body(""), 40401,
	)
}

func TestImportsKeepUnparsedSchemas(t *testing.T) {
	const (
		odd        = "syntax = \"proto3\";\n\nmessage A {\n  Missing a = 1;\n}\n"
		isProtobuf = `"schemaType":"PROTOBUF"`
	)
	served := `{"id":7,"unparsed":true,"schema":` + quote(odd) + `}`
	script(t,
		register("a", odd, isProtobuf), 42201,
		`PUT /mode {"mode":"IMPORT"}`, `{}`,
		register("a", odd, isProtobuf, `"id":7`), served,
		register("b", odd, isProtobuf, `"id":7`), served,
		register("c", odd+"message B {}", isProtobuf, `"id":7`), 42205,
		register("c", " ", `"id":8`, `"copied":true`), 42201,
		register("c", `"int"`, `"id":8`, `"schemaType":"XML"`), 42201,
		register("h", holder, holderRef, `"id":8`), 42201,
		register("h", holder, holderRef, `"id":8`, `"copied":true`), `{"unparsed":true}`,
		register("r", record(), `"id":9`), `{"unparsed":null}`,
		register("h2", holder, holderRef, `"id":8`, `"copied":true`), `{"id":8}`,
		`PUT /mode {"mode":"READWRITE"}`, `{}`,

		"GET /schemas/ids/7", served,
		"GET /schemas/ids/7?format=serialized", served,
		"POST /subjects/a "+body(strings.ReplaceAll(odd, "\n", " "), isProtobuf), served,
		"POST /subjects/a "+body(odd+"message B {}", isProtobuf), 42201,
		"POST /subjects/h "+body(holder, holderRef), `{"id":8}`,
		register("a", odd, isProtobuf), served,
		register("a", `syntax = "proto3"; message A {}`, isProtobuf), 409,
		`PUT /config/a {"compatibility":"NONE"}`, `{}`,
		register("a", `syntax = "proto3"; message A {}`, isProtobuf), `{"id":10,"version":2}`,
	)
	r := newRig(t)
	r.mixed = true
	r.want(register("a", record("my-field")), 42205)
	r.want(`PUT /mode {"mode":"IMPORT"}`, `{}`)
	r.want(register("a", record("my-field"), `"id":7`), 42205)
	r.want(register("a", odd, isProtobuf, `"id":7`), 42205)
}

func TestCORS(t *testing.T) {
	const trusted, other = "https://ui.example.com", "https://example.org"
	r := newRig(t)
	send := func(request, origin string, headers ...string) (int, http.Header) {
		w := r.send(request, append(headers, "Origin", origin, "Sec-Fetch-Site", "cross-site")...)
		return w.Code, w.Header()
	}
	if _, header := send("GET /subjects", trusted); header.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("by default, a page can read the response: %v", header)
	}
	r.server.o.CORS = CORS{Origins: []string{"https://*.example.com"}, Methods: []string{"GET", "POST"}, Headers: []string{"*"}}
	code, header := send("OPTIONS /config", trusted, "Access-Control-Request-Method", "POST", "Access-Control-Request-Headers", "authorization")
	for name, want := range map[string]string{"Origin": trusted, "Credentials": "true", "Methods": "GET,POST", "Headers": "authorization"} {
		if got := header.Get("Access-Control-Allow-" + name); code != http.StatusOK || got != want {
			t.Errorf("the preflight has status %d and allows %s %q, want %q", code, name, got, want)
		}
	}
	for _, c := range []struct {
		anyOrigin                  bool
		request, origin, mediaType string
		want                       int
	}{
		{false, register("a", `"int"`), trusted, "", http.StatusOK},
		{false, "DELETE /subjects/a", trusted, "", http.StatusForbidden},
		{false, register("a", `"int"`), other, "application/json", http.StatusForbidden},
		{false, register("a", `"int"`), trusted + ".example.org", "application/json", http.StatusForbidden},
		{true, register("a", `"int"`), other, "application/json", http.StatusOK},
		{true, register("a", `"int"`), other, "", http.StatusForbidden}, // it needs no preflight
	} {
		if c.anyOrigin {
			r.server.o.CORS.Origins = []string{"*"}
		}
		code, header := send(c.request, c.origin, "Content-Type", c.mediaType)
		if code != c.want || (header.Get("Access-Control-Allow-Credentials") != "") != (c.origin == trusted) {
			t.Errorf("%+v: got %d %v", c, code, header)
		}
	}
}

func TestAnEmptyValueIsACompatibilityGroup(t *testing.T) {
	script(t,
		`PUT /config {"compatibilityGroup":"g"}`, `{}`,
		`POST /subjects/a/versions {"schema":"\"int\""}`, `{"id":1}`,
		`POST /subjects/a/versions {"schema":"\"string\"","metadata":{"properties":{"other":""}}}`, 409,
		`POST /subjects/a/versions {"schema":"\"string\"","metadata":{"properties":{"g":""}}}`, `{"id":2}`,
		`POST /subjects/a/versions {"schema":"\"long\"","metadata":{"properties":{"g":""}}}`, 409,
	)
}

func TestANullPropertyStartsNoCompatibilityGroup(t *testing.T) {
	script(t,
		`PUT /config {"compatibilityGroup":"g"}`, `{}`,
		`POST /subjects/a/versions {"schema":"\"int\""}`, `{"id":1}`,
		`POST /subjects/a/versions {"schema":"\"string\"","metadata":{"properties":{"g":null}}}`, 409,
		`POST /compatibility/subjects/a/versions {"schema":"\"string\"","metadata":{"properties":{"g":null}}}`, `{"is_compatible":false}`,
		`PUT /config/a {"defaultMetadata":{"properties":{"g":null}},"overrideMetadata":{"properties":{"g":null}}}`, `{}`,
		`POST /subjects/a/versions {"schema":"\"string\""}`, 409,
		`POST /subjects/a/versions {"schema":"\"long\"","metadata":{"properties":{"g":null}}}`, `{"id":2}`,
		`POST /subjects/a/versions {"schema":"\"boolean\"","metadata":{"properties":{"g":null}}}`, 409,
	)
}

func TestAnEmptyValueMatchesNoMissingProperty(t *testing.T) {
	script(t,
		`POST /subjects/a/versions {"schema":"\"int\"","metadata":{"properties":{"stage":""}}}`, `{"id":1}`,
		`POST /subjects/a/versions {"schema":"\"long\"","metadata":{"properties":{"owner":"me"}}}`, `{"id":2}`,
		"GET /subjects/a/metadata?key=stage&value=", `{"id":1}`,
		"GET /subjects/a/metadata?key=other&value=", 40403,
	)
}

func TestAVersionWithANullPropertyStaysInTheGroupWithoutIt(t *testing.T) {
	const withNull = `{"schema":"\"long\"","metadata":{"properties":{"g":null}}}`
	script(t,
		`PUT /config {"compatibilityGroup":"g"}`, `{}`,
		"POST /subjects/a/versions "+withNull, `{"id":1}`,
		`POST /subjects/a/versions {"schema":"\"string\"","metadata":{"properties":{"owner":"me"}}}`, 409,
		"POST /subjects/a/versions "+withNull, `{"id":1,"version":1}`,
		"POST /subjects/a "+withNull, `{"id":1}`,

		`PUT /config/b {"defaultMetadata":{"properties":{"g":"1"}}}`, `{}`,
		`POST /subjects/b/versions {"schema":"\"string\""}`, `{"id":2}`,
		"POST /compatibility/subjects/b/versions "+withNull, `{"is_compatible":false}`,
		"POST /subjects/b/versions "+withNull, 409,

		// A copy from release 0.4.0 has a null in this form.
		`PUT /mode/c {"mode":"IMPORT"}`, `{}`,
		`POST /subjects/c/versions {"id":3,"schema":"\"long\"","metadata":{"properties":{"g":""}}}`, `{"id":3}`,
		"DELETE /mode/c", `{}`,
		"POST /subjects/c/versions "+withNull, `{"id":3}`,
		"POST /subjects/c "+withNull, `{"id":3}`,
		`POST /subjects/c/versions {"schema":"\"string\"","metadata":{"properties":{"g":null}}}`, 409,
	)
}

func TestAnImportedNullStartsNoCompatibilityGroup(t *testing.T) {
	for value, want := range map[string]any{"null": 409, `""`: `{"version":2}`} {
		script(t,
			`PUT /config {"compatibilityGroup":"g"}`, `{}`,
			`PUT /mode/a {"mode":"IMPORT"}`, `{}`,
			`POST /subjects/a/versions {"id":1,"schema":"\"int\"","metadata":{"properties":{"g":`+value+`}}}`, `{"id":1}`,
			"DELETE /mode/a", `{}`,
			`POST /subjects/a/versions {"schema":"\"string\"","metadata":{"properties":{"owner":"me"}}}`, want,
		)
	}
}

func TestAnEmptyValueDoesNotChangeTheIDOfANull(t *testing.T) {
	const withNull = `{"schema":"\"int\"","metadata":{"properties":{"owner":null}}}`
	script(t,
		"POST /subjects/a/versions "+withNull, `{"id":1}`,
		`POST /subjects/a/versions {"schema":"\"int\"","metadata":{"properties":{"owner":""}}}`, `{"id":2}`,
		"POST /subjects/a/versions "+withNull, `{"id":1}`,
		"POST /subjects/a "+withNull, `{"id":1}`,
	)
}

func TestAnEmptyValueInTheSettingsStartsNoCompatibilityGroup(t *testing.T) {
	for _, setting := range []string{"defaultMetadata", "overrideMetadata"} {
		script(t,
			`POST /subjects/a/versions {"schema":"\"int\""}`, `{"id":1}`,
			`PUT /config {"compatibilityGroup":"g","`+setting+`":{"properties":{"g":""}}}`, `{}`, // a null of release 0.4.0
			`POST /subjects/a/versions {"schema":"\"string\""}`, 409,
		)
	}
}

func TestANullKeepsTheFormOfRelease040UntilTheUpgrade(t *testing.T) {
	const withNull = `{"schema":"\"long\"","metadata":{"properties":{"g":null}}}`
	r := newRig(t)
	r.mixed = true
	r.want(`PUT /config {"compatibilityGroup":"g"}`, `{}`)
	r.want(register("a", `"int"`), `{"id":1}`)
	for _, value := range []string{"null", `""`} {
		r.want(register("a", `"string"`, `"metadata":{"properties":{"g":`+value+`}}`), 409)
	}
	r.want("POST /subjects/a/versions "+withNull, `{"id":2,"metadata":{"properties":{"g":""}}}`)
	r.mixed = false
	r.want("POST /subjects/a/versions "+withNull, `{"id":2}`)
	r.want(register("a", `"int"`, `"metadata":{"properties":{"owner":"me"}}`), 409)
}

func TestAnImportKeepsTheIDOfANull(t *testing.T) {
	const empty = `"metadata":{"properties":{"owner":""}}`
	script(t,
		register("source", `"int"`, empty), `{"id":1,"emptyValues":"registered"}`,
		`PUT /mode/a {"mode":"IMPORT"}`, `{}`,
		register("a", `"int"`, `"id":2`), `{"id":2}`,
		register("a", `"int"`, `"id":1`, empty, `"emptyValues":"registered"`), `{"id":1}`,
		`POST /subjects/a {"schema":"\"int\"","metadata":{"properties":{"owner":null}}}`, `{"id":2}`,
	)
}

func TestANewVersionRequiresALeaderWithTheStartupSettingsOfItsNode(t *testing.T) {
	const body = ` {"schema":"\"int\""}`
	r := newRig(t)
	r.want("POST /subjects/old/versions"+body, `{"id":1}`)
	r.want(`PUT /config/configured {"compatibility":"NONE"}`, `{}`)

	r.server.o.ExternalTopic = "schemas"
	r.want("POST /subjects/configured/versions"+body, 50301)
	r.want("POST /subjects/old/versions"+body, `{"id":1}`)

	r.server.o.ExternalTopic, r.server.o.Level = "", "FULL"
	r.want("POST /subjects/new/versions"+body, 50301)
	r.want("GET /config?startupLevel=true", 50301)
	r.want("POST /subjects/configured/versions"+body, `{"id":1}`)

	r.server.o.Level = "BACKWARD"
	r.want("POST /subjects/new/versions"+body, `{"id":1}`)
}

func TestValidateNewSchemas(t *testing.T) {
	field := func(typ, value string) string {
		return `{"type":"record","name":"R","fields":[{"name":"a","type":` + typ + `,"default":` + value + `}]}`
	}
	steps := []any{
		`PUT /config {"validateNewSchemas":"true","compatibility":"NONE"}`, `{"validateNewSchemas":true}`,
		"GET /config", `{"validateNewSchemas":true}`,
		register("a", record("größe")), 42201,
		register("a", `{"type":"fixed","name":"F","size":1,"aliases":["a-b"]}`), 42201,
		register("a", `{"type":"fixed","name":"F","size":1,"aliases":["a-b.c"]}`), `{}`,
	}
	const inner = `{"type":"record","name":"I","fields":[{"name":"x","type":"int"},{"name":"y","type":"int","default":0}]}`
	for _, c := range [][3]string{ // a type, a valid default and an invalid one
		{`"int"`, "1", "2147483648"},
		{`"long"`, "2147483648", "1.0"},
		{`"double"`, `"NaN"`, `"x"`},
		{`"float"`, `" 1.5f"`, `"inf"`},
		{`"string"`, `""`, "null"},
		{`["null","boolean"]`, "true", "0"},
		{`{"type":"array","items":"float"}`, "[1]", `["1"]`},
		{`{"type":"map","values":"bytes"}`, `{"k":""}`, `{"k":1}`},
		{inner, `{"x":1}`, `{"y":1}`},
		{`["null","R"]`, `{"a":null}`, `{}`},
	} {
		steps = append(steps, register("a", field(c[0], c[1])), `{}`, register("a", field(c[0], c[2])), 42201)
	}
	script(t, append(steps,
		`PUT /config {"validateNames":true}`, `{}`,
		`PUT /config/a {"validateNewSchemas":false}`, `{}`,
		register("a", record("größe")), `{}`,
		register("a", field(`"string"`, "null")), `{}`,
		register("a", field(`"double"`, `"-Infinity"`)), `{}`,
		register("a", field(`"double"`, `""`)), 42201, // Java's parser always fails
	)...)
}
