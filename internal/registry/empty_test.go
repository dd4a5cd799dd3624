package registry

import "testing"

func TestAnEmptyObjectWithoutASchemaRemovesMetadataOrRules(t *testing.T) {
	for member, value := range map[string]string{
		"metadata": `{"properties":{"owner":"me"}}`,
		"ruleSet":  `{"domainRules":[{"name":"r","kind":"CONDITION","mode":"WRITE","type":"CEL","expr":"false"}]}`,
	} {
		change := `POST /subjects/a/versions {"` + member + `":`
		script(t,
			register("a", `"int"`), `{"id":1}`,
			change+"{}}", `{"version":1}`,
			change+value+"}", `{"version":2}`,
			register("a", `"int"`, `"`+member+`":{}`), `{"version":1}`, // a producer must not remove them
			change+"{}}", `{"version":3}`,
			change+"{}}", `{"version":3}`,
			"GET /subjects/a/metadata?key=confluent:version&value=3", `{"ruleSet":null,"metadata":{"properties":{"owner":null}}}`,
			register("a", `"int"`), `{"id":1}`,
		)
	}
}

func TestInheritedMetadataPrecedesTheEmptyMetadataOfACopy(t *testing.T) {
	const empty, owner = `"metadata":{}`, `"metadata":{"properties":{"owner":"me"}}`
	script(t,
		`PUT /mode/a {"mode":"IMPORT"}`, `{}`,
		register("a", `"int"`, `"id":1,"copied":true`, empty), `{"id":1}`,
		register("a", `"int"`, `"id":2,"copied":true`, owner), `{"id":2}`,
		"DELETE /mode/a", `{}`,
		register("a", `"int"`), `{"id":2}`,
		"POST /subjects/a "+body(`"int"`), `{"id":2}`,
		register("a", `"int"`, empty), `{"id":1}`,
		"DELETE /subjects/a/versions/2", `2`,
		"POST /subjects/a?deleted=true "+body(`"int"`), `{"id":1}`,

		register("own", `"long"`, empty), `{"id":3}`,
		register("own", `"long"`, owner), `{"id":4}`,
		register("own", `"long"`), `{"id":3}`, // as in release 0.4.0
	)
}

func TestARequestWithoutASchemaInheritsWhatItOmits(t *testing.T) {
	const rules = `"ruleSet":{"domainRules":[{"name":"r","kind":"CONDITION","mode":"WRITE","type":"CEL","expr":"false"}]}`
	script(t,
		register("a", `"int"`, rules), `{"version":1}`,
		`POST /subjects/a/versions {"ruleSet":{},"metadata":{"properties":{"owner":"me"}}}`, `{"version":2}`,
		"POST /subjects/a/versions {"+rules+"}", `{"version":3,"metadata":{"properties":{"owner":"me"}}}`,
		"POST /subjects/a/versions {"+rules+"}", `{"version":3}`,
		register("a", `"int"`, rules), `{"version":1}`,
	)
}

func TestRemovingTheMetadataOfAnUnparsedVersionFails(t *testing.T) {
	r := newRig(t)
	r.want(`PUT /mode/a {"mode":"IMPORT"}`, `{}`)
	r.want(register("a", `"unknown"`, `"id":1,"metadata":{"properties":{"owner":"me"}}`), `{"unparsed":true}`)
	r.want("DELETE /mode/a", `{}`)
	r.want(`POST /subjects/a/versions {"metadata":{}}`, 42201)
}
