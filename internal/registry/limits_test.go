package registry

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

func TestBadInputIsRejected(t *testing.T) {
	var fetched atomic.Bool
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fetched.Store(true)
		fmt.Fprint(w, "{}")
	}))
	defer web.Close()
	dir := t.TempDir()
	for name, valid := range map[string]string{"a.json": "{}", "a.proto": `syntax = "proto3"; message A {}`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(valid), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)

	const post, isJSON, isProtobuf = "POST /subjects/a/versions ", `"schemaType":"JSON"`, `"schemaType":"PROTOBUF"`
	nested := func(open, inner, end string) string {
		return strings.Repeat(open, 5000) + inner + strings.Repeat(end, 5000)
	}
	r := newRig(t)
	for request, code := range map[string]int{
		post:                                  422,
		post + "{":                            400,
		post + "[]":                           400,
		post + `{"schema":{"type":"string"}}`: 400,
		post + "{\"schema\":\"\xff\"}":        400,
		post + strings.Repeat(" ", maxBody+1): 413,
		post + strings.Repeat("[", 15_000):    400,
		"GET /subjects?a=%zz":                 400,

		register("a", `"int"`, `"references":[`+strings.Repeat("{},", state.MaxRequestValues)+`{}]`): 42209,
		register("a", `"int"`, `"references":[`+strings.Repeat("{},", schema.MaxReferences)+`{}]`):   42201,
		register("a", `"int"`+strings.Repeat(" ", schema.MaxSize)):                                   42209,
		register(strings.Repeat("a", 513), `"int"`):                                                  42208,
		register("r", holder, holderRef):                                                             42201, // references itself
		register("a", nested(`{"type":"array","items":`, `"int"`, "}")):                              42201,
		register("a", nested(`{"not":`, `{}`, "}"), isJSON):                                          42201,
		register("a", nested(`message M {`, ``, "}"), isProtobuf):                                    42201,
		register("a", `{"$ref":"#"}`, isJSON):                                                        42201,
		register("a", `{"$ref":"`+web.URL+`"}`, isJSON):                                              42201,
		register("a", `{"$ref":"file://`+filepath.ToSlash(dir)+`/a.json"}`, isJSON):                  42201,
		register("a", `{"$ref":"a.json"}`, isJSON):                                                   42201,
		register("a", `syntax = "proto3"; import "a.proto"; message M { A a = 1; }`, isProtobuf):     42201,
	} {
		r.want(request, code)
	}
	if got := r.send(register("a", `"int"`), "Content-Type", "text/plain").Code; got != http.StatusUnsupportedMediaType {
		t.Errorf("a body of plain text has status %d", got)
	}
	if got := r.send(register("a", `"int"`), "Sec-Fetch-Site", "cross-site").Code; got != http.StatusForbidden {
		t.Errorf("a request from another site has status %d", got)
	}
	if fetched.Load() || len(r.store.records) > 0 {
		t.Errorf("a URL was fetched (%t), or %d records were written", fetched.Load(), len(r.store.records))
	}
}

func TestMaxBytes(t *testing.T) {
	r := newRig(t)
	r.store.maxBytes = 1 << 16
	r.store.load(t)
	large := func(n int) string { return record(fmt.Sprint(strings.Repeat("x", 40_000), n)) }
	r.want(register("a", large(1)), `{"id":1}`)
	r.want(register("b", large(2)), 42205)
	r.want("DELETE /subjects/a", `[1]`)
	r.want("DELETE /subjects/a?permanent=true", `[1]`)
	r.want(register("b", large(2)), `{"id":2}`)

	r.store.maxBytes = 1
	r.store.load(t)
	r.want("GET /schemas/ids/2", `{"id":2}`)
	r.want("DELETE /subjects/b", `[1]`)
}

func TestLargeListsNeedPaging(t *testing.T) {
	r := newRig(t)
	r.want(register("0", `"int"`, `"metadata":{"properties":{"k":"`+strings.Repeat("x", 1<<20)+`"}}`), `{"id":1}`)
	for i := range 15 {
		r.store.records[fmt.Sprint("version/1/", i+1)] = []byte(`{"id":1}`)
	}
	r.store.load(t)
	r.want("GET /schemas", 42209)
	r.want("GET /schemas?offset=15", `[{"id":1}]`)
}

func TestLargeBodiesDoNotBlockSmallOnes(t *testing.T) {
	r := newRig(t)
	large := register("a", record(strings.Repeat("x", smallBody)))
	r.want(large, `{"id":1}`)
	if !r.server.bodies.TryAcquire(maxBuffered) || !r.server.responses.TryAcquire(maxBuffered) { // as slow clients would
		t.Fatal("a request has not released its memory")
	}
	r.want(register("b", `"int"`), `{"id":2}`)
	r.want("GET /schemas/ids/1", 50301)
	r.server.responses.Release(maxBuffered)
	r.server.o.Timeout = time.Millisecond
	r.want(large, 50301)
}

// FuzzRequest checks that every request gets a final response, and that the log loads to the same state afterward.
func FuzzRequest(f *testing.F) {
	f.Add("POST", "/subjects/a%2Fb/versions", "normalize=true", body(holder, holderRef, `"metadata":{"tags":{"a":[]}},"version":-1`))
	f.Add("POST", "/subjects/imported/versions", "", body(`"long"`, `"id":12,"version":3,"deleted":true`))
	f.Add("PUT", "/config/r", "", `{"alias":"h","defaultRuleSet":{"domainRules":[{"name":"a","type":"CEL"}]}}`)
	f.Add("PUT", "/mode", "force=true", `{"mode":"import"}`)
	f.Add("DELETE", "/subjects/h/versions/latest", "permanent=false", "")
	f.Add("GET", "/schemas", "aliases=true&latestOnly=true&deleted=true&offset=1", "")
	f.Fuzz(func(t *testing.T, method, path, query, body string) {
		r := filledRig(t)
		resp, err := r.server.o.Call(t.Context(), &registryv1.Request{
			Method: method, Path: []byte(path), Query: []byte(query), Body: []byte(body), Caller: &registryv1.Caller{NoAuthorizer: true},
		}, openGate)
		if err != nil {
			t.Fatal(err)
		}
		var rejection state.Error
		if status := int(resp.GetStatus()); status >= 500 || status != http.StatusOK && json.Unmarshal(resp.GetBody(), &rejection) != nil {
			t.Fatalf("status %d: %s", status, resp.GetBody())
		}
		before := r.send("GET /schemas?deleted=true&aliases=true").Body.String()
		r.store.load(t)
		if after := r.send("GET /schemas?deleted=true&aliases=true").Body.String(); after != before {
			t.Errorf("the registry is\n%s\nand its log loads to\n%s", before, after)
		}
	})
}

func TestAFullRegistryDeletesASchemaWithManyReferences(t *testing.T) {
	r := newRig(t)
	var names, references []string
	for i := range 40 {
		name := fmt.Sprint("E", i)
		r.want(register(name, `{"type":"fixed","size":1,"name":"`+name+`"}`), `{}`)
		names, references = append(names, quote(name)), append(references, fmt.Sprintf(`{"name":%q,"subject":%[1]q,"version":1}`, name))
	}
	r.want(register("events", "["+strings.Join(names, ",")+"]", `"references":[`+strings.Join(references, ",")+`]`), `{"id":41}`)
	r.store.maxBytes = 1
	r.store.load(t)
	for _, subject := range []string{"events", "E0"} {
		r.want("DELETE /subjects/"+subject, `[1]`)
		r.want("DELETE /subjects/"+subject+"?permanent=true", `[1]`)
	}
	r.want(register("a", `"int"`), 42205)
}
