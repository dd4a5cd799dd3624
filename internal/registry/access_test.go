package registry

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

type permission struct {
	op    acl.Operation
	topic string // empty for the cluster
}

// actAs makes the following requests those of a user with some permissions.
func (r *rig) actAs(user string, granted ...permission) {
	r.user = user
	for _, p := range granted {
		b := acl.Binding{
			Resource: acl.Topic, Pattern: acl.Literal, Name: p.topic, Principal: "User:" + user, Host: acl.Wildcard, Operation: p.op, Permission: acl.Allow,
		}
		if p.topic == "" {
			b.Resource, b.Name = acl.Cluster, acl.ClusterName
		}
		r.acls.Add(b)
	}
}

func filledRig(t testing.TB) *rig {
	r := newRig(t)
	for _, request := range []string{
		register("t-value", `"string"`, `"metadata":{"properties":{"k":"v"}}`), register("r", record("x")), register("h", holder, holderRef),
		`PUT /config/t-value {"compatibility":"NONE"}`, `PUT /mode/t-value {"mode":"READWRITE"}`, `PUT /config/alias {"alias":"t-value"}`,
		`PUT /mode/imported {"mode":"IMPORT"}`, register("imported", `"int"`, `"id":9,"guid":"`+importedGUID+`"`),
	} {
		r.want(request, `{}`)
	}
	return r
}

const importedGUID = "00000000-0000-0000-0000-000000000009"

// TestPermissions sends each request with exactly its permissions, and then without each of them.
func TestPermissions(t *testing.T) {
	describe, write, remove, alter := permission{acl.Describe, "t"}, permission{acl.Write, "t"}, permission{acl.Delete, "t"}, permission{acl.AlterConfigs, "t"}
	describeCluster, alterCluster := permission{op: acl.Describe}, permission{op: acl.AlterConfigs}
	tested := map[*route]bool{}
	for request, needed := range map[string][]permission{
		"GET /schemas/ids/1":                                               {describe},
		"GET /schemas/ids/1/schema":                                        {describe},
		"GET /schemas/ids/1/subjects":                                      {describe},
		"GET /schemas/ids/1/versions":                                      {describe},
		"GET /schemas/ids/3?format=resolved":                               {{acl.Describe, "h"}},
		"GET /schemas/guids/" + importedGUID:                               {{acl.Describe, "imported"}},
		"GET /schemas/guids/" + importedGUID + "/ids":                      {{acl.Describe, "imported"}},
		"GET /subjects/t-value/versions":                                   {describe},
		"GET /subjects/t-value/versions/1":                                 {describe},
		"GET /subjects/t-value/versions/1/schema":                          {describe},
		"GET /subjects/t-value/versions/1/referencedby":                    {describe},
		"GET /subjects/t-value/metadata?key=k&value=v":                     {describe},
		"GET /subjects/alias/versions":                                     {{acl.Describe, "alias"}, describe},
		"POST /subjects/t-value " + body(`"string"`):                       {describe},
		"POST /compatibility/subjects/t-key/versions " + body(`"int"`):     {describe},
		"POST /compatibility/subjects/t-value/versions/1 " + body(`"int"`): {describe},
		register("t-value", `"int"`):                                       {write},
		register("t-key", `"int"`):                                         {write},
		register("t", `"int"`):                                             {write},
		register("t-key-value", `"int"`):                                   {{acl.Write, "t-key"}},
		register("alias", `"int"`):                                         {{acl.Write, "alias"}, write},
		register("t-key", holder, holderRef):                               {write, {acl.Describe, "r"}},
		register("imported", `"long"`, `"id":10`):                          {{acl.Write, "imported"}, alterCluster},
		"DELETE /subjects/t-value":                                         {remove},
		"DELETE /subjects/t-value/versions/1":                              {remove},
		"GET /config/t-value":                                              {describe},
		"GET /mode/t-value":                                                {describe},
		`PUT /config/t-value {"compatibility":"FULL"}`:                     {alter},
		`PUT /config/t-key {"alias":"r"}`:                                  {alter, {acl.Describe, "r"}},
		"DELETE /config/t-value":                                           {alter},
		`PUT /mode/t-value {"mode":"READONLY"}`:                            {alter},
		`PUT /mode/t-key {"mode":"IMPORT"}`:                                {alter, alterCluster},
		"DELETE /mode/t-value":                                             {alter},
		"GET /config":                                                      {describeCluster},
		"GET /mode":                                                        {describeCluster},
		"POST /chronik/retired-ids " + body(`"int"`):                       {describeCluster},
		importRetired(20, ""):                                              {alterCluster},
		"GET /chronik/id-floor":                                            {describeCluster},
		"GET /chronik/origin":                                              {describeCluster},
		"GET /chronik/retired-ids":                                         {describeCluster},
		`PUT /config {"compatibility":"FULL"}`:                             {alterCluster},
		`PUT /config/:.: {"compatibility":"FULL"}`:                         {alterCluster},
		"DELETE /config":                                                   {alterCluster},
		`PUT /mode {"mode":"READONLY"}`:                                    {alterCluster},
		"DELETE /mode":                                                     {alterCluster},
	} {
		words := strings.FieldsFunc(request, func(r rune) bool { return r == ' ' || r == '?' })
		matched, _, _ := match(words[0], words[1])
		tested[matched] = true
		for i, missing := range needed {
			r := filledRig(t)
			r.actAs("bob", slices.Delete(slices.Clone(needed), i, i+1)...)
			if missing.op != acl.Describe { // no other operation on the resource helps
				for _, op := range []acl.Operation{acl.Describe, acl.DescribeConfigs, acl.Read, acl.Write, acl.Delete, acl.Alter, acl.AlterConfigs} {
					if op != missing.op {
						r.actAs("bob", permission{op, missing.topic})
					}
				}
			}
			before, _ := r.store.Read(t.Context())
			r.want(request, 40301)
			if after, _ := r.store.Read(t.Context()); after != before || !strings.Contains(r.audit.String(), "msg=refused action="+missing.op.String()) {
				t.Errorf("%s without %v changed the registry, or was not audited:\n%s", request, missing, &r.audit)
			}
		}
		r := filledRig(t)
		r.actAs("bob", needed...)
		if w := r.send(request); w.Code != http.StatusOK {
			t.Errorf("%s with %v: %d %s", request, needed, w.Code, w.Body)
		}
	}
	open := []string{
		"/", "/contexts", "/schemas/types", "/v1/metadata/id", "/v1/metadata/deployment", "/v1/metadata/version",
		"/schemas", "/subjects", "/chronik/configured-subjects",
	}
	for i, r := range routes {
		if !tested[&routes[i]] && !slices.Contains(open, r.path) {
			t.Errorf("%s %s has no permission test", r.method, r.path)
		}
	}
}

func TestListsAreFiltered(t *testing.T) {
	r := filledRig(t)
	r.want(register("other", record("x")), `{"id":2}`)
	r.actAs("bob", permission{acl.Read, "r"})
	r.want("GET /subjects", `["r"]`)
	r.want("GET /subjects?offset=1", `[]`)
	r.want("GET /schemas", `[{"subject":"r"}]`)
	r.want("GET /schemas/ids/2?subject=other", `{"subject":"r"}`)
	r.want("GET /schemas/ids/2/subjects", `["r"]`)
	r.want("GET /schemas/ids/2/versions", `[{"subject":"r"}]`)
	r.want("GET /subjects/r/versions/1/referencedby", `[]`)
	r.want("GET /chronik/configured-subjects", `[]`)
	r.want("GET /subjects/absent/versions", 40301)
	if denial := r.send("GET /schemas/ids/9").Body.String(); strings.Contains(denial, "imported") {
		t.Errorf("the denial names the subject: %s", denial)
	}
}

// importingRig has the subject t-value, which references version 1 of h, which references version 1 of r.
func importingRig(t *testing.T) *rig {
	r := newRig(t)
	for _, request := range []string{
		register("r", record("x")), register("r", record("x", "secret?")), register("h", holder, holderRef),
		register("t-value", `["Holder"]`, `"references":[{"name":"Holder","subject":"h","version":1}]`),
	} {
		r.want(request, `{}`)
	}
	return r
}

func TestReferencedVersionsAreReadable(t *testing.T) {
	r := importingRig(t)
	r.want("DELETE /subjects/t-value", `[1]`)
	r.actAs("bob", permission{acl.Read, "t"})
	r.want("GET /subjects/h/versions/1", `{"id":3}`)
	r.want("GET /subjects/r/versions/1?deleted=true", `{"id":1}`)
	r.want("GET /subjects/r/versions/1/schema", `{"name":"R"}`)
	r.want("GET /schemas/ids/1", `{"subject":"r"}`)
	r.want("GET /schemas/ids/4?format=resolved", `{"id":4}`)
	r.want("POST /subjects/h "+body(holder, holderRef), `{"id":3}`)
	if strings.Contains(r.audit.String(), "refused") {
		t.Errorf("a permitted request is audited as denied:\n%s", &r.audit)
	}
	r.actAs("bob", permission{acl.Write, "t"})
	r.want(register("t-key", holder, holderRef), `{"id":3}`)
	r.want(register("r", record("x")), 40301)
	r.actAs("eve", permission{acl.Read, "other"})
	r.want("GET /subjects/r/versions/1", 40301)
}

func TestAReferenceRevealsNothingElse(t *testing.T) {
	r := importingRig(t)
	r.want(`PUT /config/alias {"alias":"r"}`, `{}`)
	r.actAs("bob", permission{acl.Write, "t"})
	reference := func(version string) string { return strings.Replace(holderRef, "1", version, 1) }
	for _, request := range []string{
		"GET /subjects/r/versions", "GET /subjects/r/versions/2", "GET /subjects/r/versions/3", "GET /subjects/r/versions/latest",
		"GET /schemas/ids/2", "GET /config/r", "GET /subjects/alias/versions/1",
		"POST /subjects/r " + body(record("x", "secret?")), "POST /subjects/r " + body(record("guess")),
		"POST /compatibility/subjects/r/versions/1 " + body(`"int"`),
		register("t-key", holder, reference("2")), register("t-key", holder, reference("3")), register("t-key", `"int"`, reference("-1")),
		register("t-key", holder, `"references":[{"name":"R","subject":"r","version":1},{"name":"R","subject":"r","version":2}]`),
	} {
		r.want(request, 40301)
	}
	r.want("GET /subjects", `["t-value"]`)
}

func TestADuplicateDoesNotHideAReadableImport(t *testing.T) {
	r := newRig(t)
	const fixed = `{"type":"fixed","name":"F","size":1}`
	r.want(`PUT /mode {"mode":"IMPORT"}`, `{}`)
	r.want(register("F", fixed, `"id":1`), `{}`)
	r.want(register("F", fixed, `"id":2`), `{}`)
	r.want(register("t-value", `["F"]`, `"references":[{"name":"F","subject":"F","version":1}]`, `"id":3`), `{}`)
	r.want("POST /subjects/F "+body(fixed), `{"version":2}`)
	r.actAs("bob", permission{acl.Write, "t"})
	r.want("POST /subjects/F "+body(fixed), `{"version":1}`)
}

func TestADenialWinsOverAReference(t *testing.T) {
	r := importingRig(t)
	r.actAs("bob", permission{acl.Read, "t"})
	r.acls.Add(acl.Binding{
		Resource: acl.Topic, Pattern: acl.Literal, Name: "h", Principal: "User:bob", Host: acl.Wildcard, Operation: acl.Describe, Permission: acl.Deny,
	})
	for _, path := range []string{"/subjects/h/versions/1", "/subjects/r/versions/1", "/schemas/ids/3", "/schemas/ids/4?format=resolved"} {
		r.want("GET "+path, 40301)
	}
}

func TestAVersionThatIsReferencedThroughAnAliasIsReadable(t *testing.T) {
	for _, denied := range []string{"holder", "h"} {
		r := importingRig(t)
		r.want(`PUT /config/holder {"alias":"h"}`, `{}`)
		r.want(`PUT /mode/u-value {"mode":"IMPORT"}`, `{}`)
		r.want(register("u-value", `["Holder"]`, avroReferences("Holder:1"), `"id":9`, `"copied":true`), `{"id":9}`)
		r.actAs("eve", permission{acl.Read, "h"})
		r.want("GET /subjects/holder/versions/1", 40301)

		r.actAs("bob", permission{acl.Read, "u"})
		paths := []string{"/subjects/holder/versions/1", "/subjects/r/versions/1", "/schemas/ids/3"}
		for _, path := range paths {
			r.want("GET "+path, `{"version":1}`)
		}
		r.want("GET /subjects/holder/versions/2", 40301)
		r.want("GET /subjects/holder/versions", 40301)
		r.acls.Add(acl.Binding{
			Resource: acl.Topic, Pattern: acl.Literal, Name: denied, Principal: "User:bob", Host: acl.Wildcard, Operation: acl.Describe, Permission: acl.Deny,
		})
		for _, path := range paths {
			r.want("GET "+path, 40301)
		}
	}
}

func TestChangesAreAudited(t *testing.T) {
	r := newRig(t)
	for _, step := range [][2]string{
		{register("a", `"int"`), `action="register schema" on="subject a" user=admin address=192.0.2.1 listener=REGISTRY rule="super user" version=1`},
		{register("a", `"int"`), ""},
		{register("a", `"string"`), ""},
		{`PUT /config {"compatibility":"NONE"}`, `action="alter schema config" on="schema registry"`},
		{"DELETE /config", `action="delete schema config"`},
		{`PUT /mode/a {"mode":"READWRITE"}`, `action="alter schema mode"`},
		{"DELETE /mode/a", `action="delete schema mode"`},
		{"DELETE /subjects/a/versions/1", `action="delete schema version"`},
		{"DELETE /subjects/a?permanent=true", `permanent=true`},
	} {
		r.audit.Reset()
		r.send(step[0])
		if got := r.audit.String(); !strings.Contains(got, step[1]) || (got == "") != (step[1] == "") {
			t.Errorf("%s is audited as %q, want %q", step[0], got, step[1])
		}
	}
}

func TestADisplacedSubjectHasTheACLsOfItsOrigin(t *testing.T) {
	r := newRig(t)
	r.want(register("t-value.displaced-1", record("x")), `{"id":1}`)
	r.actAs("bob", permission{acl.Read, "t"})
	r.want("GET /schemas/ids/1", `{"id":1}`)
	r.actAs("eve", permission{acl.Read, "other"})
	r.want("GET /schemas/ids/1", 40301)
}

func TestTheRecordOfADeletedSchemaNamesNoHiddenSubject(t *testing.T) {
	r := newRig(t)
	r.want(importRetired(5, `,"pins":[{"subject":"b","version":1,"digest":"`+someDigest+`"}]`), `{}`)
	r.want("GET /chronik/retired-ids", `[{"id":5,"record":null}]`)
	r.actAs("bob", permission{acl.Describe, ""})
	r.want("GET /chronik/retired-ids?records=true", `[{"id":5,"record":null}]`)
	r.actAs("bob", permission{acl.Describe, "b"})
	r.want("GET /chronik/retired-ids?records=true", `[{"id":5,"record":{"pins":[{"subject":"b"}]}}]`)
}
