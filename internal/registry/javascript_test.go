package registry

import (
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

const asJavaScript = "?javascript=true&format=serialized"

func fromJavaScript(request string) string {
	return strings.Replace(request, " {", "?javascript=true {", 1)
}

// wantJavaScriptIndexes checks the messages that the JavaScript client sees in the first message of a schema.
func (r *rig) wantJavaScriptIndexes(id string, want ...string) {
	r.t.Helper()
	var response struct{ Schema string }
	if err := json.Unmarshal(r.send("GET /schemas/ids/"+id+asJavaScript).Body.Bytes(), &response); err != nil {
		r.t.Fatal(err)
	}
	var file descriptorpb.FileDescriptorProto
	data, err := base64.StdEncoding.DecodeString(response.Schema)
	if err != nil || proto.Unmarshal(data, &file) != nil || len(file.GetMessageType()) == 0 {
		r.t.Fatalf("schema %s is no descriptor: %q", id, response.Schema)
	}
	var got []string
	for _, m := range file.GetMessageType()[0].GetNestedType() {
		if !m.GetOptions().GetMapEntry() {
			got = append(got, m.GetName())
		}
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("schema %s has the nested messages %v, want %v", id, got, want)
	}
}

func TestJavaScriptsSerializerCountsNoMap(t *testing.T) {
	r, sent := newRig(t), descriptorOf(t, orderSource)
	r.want(register("a", sent, typeProtobuf), body(resolvedOrder, `"id":1`))
	r.want(fromJavaScript(lookUpProtobuf("a", sent)), 40403)
	mapLast := "// Map entries have no index.\n" + orderHeader + printedEvents + labelsField + "}\n"
	r.want(fromJavaScript(register("a", sent, typeProtobuf)), body(mapLast, `"id":2`))
	r.want(lookUpProtobuf("a", sent), `{"id":1}`)
	r.wantJavaScriptIndexes("1", "MapEntryPlaceholder0", "Paid", "Refunded")
	r.wantJavaScriptIndexes("2", "Paid", "Refunded")
	for header, value := range map[string]string{"Confluent-Client-Version": "javascript/1.10.1", "User-Agent": "axios/1.7.3"} {
		if got := r.send(lookUpProtobuf("a", sent), header, value).Body.String(); !strings.Contains(got, `"id":2,`) {
			t.Errorf("with %s: %s, want ID 2", header, got)
		}
	}
}

func TestJavaScriptsSerializerCountsGroups(t *testing.T) {
	r := newRig(t)
	sent := descriptorOf(t, `syntax = "proto2"; message M { map<int32, int32> m = 1; optional group G = 2 {} message N { optional int32 a = 1; } }`)
	r.want(fromJavaScript(register("a", sent, typeProtobuf)), `{"id":1}`)
	r.want(fromJavaScript(lookUpProtobuf("a", sent)), `{"id":1}`)
	r.wantJavaScriptIndexes("1", "MapEntryPlaceholder0", "N", "MapEntryPlaceholder2", "G")
	r.want("GET /subjects/a/versions/latest"+asJavaScript, `{"id":1}`)
}

func TestJavaScriptSharesKeysAndImportsWithOtherLanguages(t *testing.T) {
	sent := descriptorOf(t, `syntax = "proto3"; message K { map<int32, int32> m = 1; message N { int32 a = 1; } N n = 2; }`)
	for _, subject := range []string{"a-key", "k.proto"} {
		script(t, register(subject, sent, typeProtobuf), `{"id":1}`, fromJavaScript(register(subject, sent, typeProtobuf)), `{"id":1}`)
	}
}

func TestJavaScriptKeepsAVersionOfRelease040(t *testing.T) {
	r := newRigOfRelease040(t)
	r.store.records["version/1/a"] = []byte(`{"id":1,"ts":1798545054251}`)
	r.store.load(t)
	r.want(fromJavaScript(register("a", descriptorOf(t, orderSource), typeProtobuf)), `{"id":1}`)
	r.wantJavaScriptIndexes("1", "Paid", "Refunded")
}

func TestJavaScriptReadsACopyAsInConfluent(t *testing.T) {
	r, sent := newRig(t), descriptorOf(t, orderSource)
	r.want(`PUT /mode {"mode":"IMPORT"}`, `{}`)
	r.want(register("a", orderOfJava, typeProtobuf, `"id":1`, `"copied":true`), body(resolvedOrder))
	r.want(register("a", orderSource, typeProtobuf, `"id":2`, `"copied":true`), `{"id":2}`)
	r.want(`PUT /mode {"mode":"READWRITE"}`, `{}`)
	r.want(fromJavaScript(register("a", sent, typeProtobuf)), `{"id":1}`)
	r.want("POST /subjects/a/versions?normalize=true&javascript=true "+body(sent, typeProtobuf), `{"id":2}`)
	r.wantJavaScriptIndexes("1", "Paid", "Refunded")
	r.wantJavaScriptIndexes("2", "Paid", "Refunded")
}

func TestJavaScriptGetsNoLatestVersionThatShiftsARecordType(t *testing.T) {
	used := strings.Replace(orderSource, "labels = 1;", "labels = 1; Paid paid = 2; Refunded refunded = 3;", 1)
	script(t,
		register("a", orderSource, typeProtobuf, `"metadata":{"properties":{"k":"v"}}`), `{"id":1}`,
		"GET /subjects/a/versions/latest"+asJavaScript, 42201,
		"GET /subjects/a/metadata"+asJavaScript+"&key=k&value=v", 42201,
		"GET /subjects/a/versions/1"+asJavaScript, `{"id":1}`,
		"GET /subjects/a/versions/latest?format=serialized", `{"id":1}`,
		register("a", orderWithMapLast, typeProtobuf), `{"id":2}`,
		"GET /subjects/a/versions/latest"+asJavaScript, `{"id":2}`,
		register("b", used, typeProtobuf), `{"id":3}`,
		"GET /subjects/b/versions/latest"+asJavaScript, `{"id":3}`,
	)
}

func TestJavaScriptCountsThePlaceholdersThatAnotherRegistryHasServed(t *testing.T) {
	const placeholder = "message MapEntryPlaceholder0 {} "
	r := newRig(t)
	r.want(`PUT /mode {"mode":"IMPORT"}`, `{}`)
	reprinted := `syntax = "proto3"; message Order { map<string, string> labels = 1; ` + placeholder + orderEvents + " }"
	r.want(register("a", reprinted, typeProtobuf, `"id":1`, `"copied":true`), `{"id":1}`)
	r.wantJavaScriptIndexes("1", "MapEntryPlaceholder0", "Paid", "Refunded")
	withoutMap := `syntax = "proto3"; message Order { repeated LabelsEntry labels = 1; ` + placeholder + orderEvents + " message LabelsEntry {} }"
	r.want(register("b", withoutMap, typeProtobuf, `"id":2`, `"copied":true`), `{"id":2}`)
	r.wantJavaScriptIndexes("2", "MapEntryPlaceholder0", "Paid", "Refunded", "LabelsEntry")
}

func TestJavaScriptReadsAManualImportAsInConfluent(t *testing.T) {
	r := newRig(t)
	r.want(`PUT /mode {"mode":"IMPORT"}`, `{}`)
	r.want(register("a", orderOfJava, typeProtobuf, `"id":1`), body(resolvedOrder))
	r.wantJavaScriptIndexes("1", "Paid", "Refunded")
	r.want(fromJavaScript(lookUpProtobuf("a", descriptorOf(t, orderSource))), `{"id":1}`)

	r = newRig(t)
	r.want(`PUT /mode {"mode":"IMPORT"}`, `{}`)
	r.want(register("a", resolvedOrder, typeProtobuf, `"id":1`), `{"id":1}`)
	r.wantJavaScriptIndexes("1", "MapEntryPlaceholder0", "Paid", "Refunded")
}

func TestJavaScriptFindsWhatKarapaceHasKept(t *testing.T) {
	reduced, sent := strings.Replace(orderOfJava, "option map_entry = true;", "", 1), descriptorOf(t, orderSource)
	script(t,
		register("own", reduced, typeProtobuf), `{"id":1}`,
		fromJavaScript(lookUpProtobuf("own", sent)), 40403,
		`PUT /mode/a {"mode":"IMPORT"}`, `{}`,
		register("a", reduced, typeProtobuf, `"id":2`, `"copied":true`), `{"id":2}`,
		fromJavaScript(lookUpProtobuf("a", sent)), `{"id":2}`,
	)
}
