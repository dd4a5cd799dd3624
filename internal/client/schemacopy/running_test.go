package schemacopy

import (
	"crypto/md5"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// fixedRegistry responds to the given paths, and serves version 1 of each given subject.
func fixedRegistry(t *testing.T, responses map[string]any, versions ...subjects.Version) *subjects.Client {
	for path, response := range map[string]any{"/mode": map[string]string{"mode": "READWRITE"}, "/schemas": []string{}} {
		if responses[path] == nil {
			responses[path] = response
		}
	}
	for _, v := range versions {
		v.Number = 1
		responses["/subjects/"+v.Subject+"/versions"], responses["/subjects/"+v.Subject+"/versions/1"] = []int{1}, v
		responses[fmt.Sprint("/schemas/ids/", v.ID)] = v
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response, found := responses[r.Method+" "+r.URL.Path]
		if !found {
			response, found = responses[r.URL.RequestURI()]
		}
		if !found {
			response, found = responses[r.URL.Path]
		}
		if !found || r.URL.Query().Get("limit") == "none" {
			w.WriteHeader(http.StatusNotFound)
			response = map[string]any{"error_code": 40401, "message": "not found"}
		}
		if rejection, ok := response.(subjects.Error); ok {
			w.WriteHeader(rejection.Status)
		}
		_ = json.NewEncoder(w).Encode(response)
	}))
	t.Cleanup(server.Close)
	client, err := subjects.New(server.URL, subjects.Access{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func avroVersion(subject string, id int, text string, references ...subjects.Reference) subjects.Version {
	return subjects.Version{Subject: subject, ID: id, Schema: subjects.Schema{Text: text, References: references}}
}

// planned returns a plan for an empty destination, and the subjects that it imports.
func planned(t *testing.T, source *subjects.Client, retired ...subjects.Version) (*Plan, string) {
	t.Helper()
	plan, err := Prepare(t.Context(), source, fixedRegistry(t, map[string]any{"/subjects": []string{}, "/chronik/retired-ids": retired}))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, v := range plan.Imports {
		names = append(names, v.Subject)
	}
	return plan, strings.Join(names, " ")
}

func TestAMissingPathOfTheSourceCausesAWarning(t *testing.T) {
	for path, want := range map[string]string{"/mode": "not copying modes", "/schemas": "not copying aliases"} {
		responses := map[string]any{"/subjects": []string{"a"}, path: subjects.Error{Status: http.StatusNotFound}}
		plan, _ := planned(t, fixedRegistry(t, responses, avroVersion("a", 1, `"int"`)))
		if len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], want) {
			t.Errorf("without %s: warnings %q, want %q", path, plan.Warnings, want)
		}
	}
}

func TestKarapaceIsRecognizedWithoutItsHealthCheck(t *testing.T) {
	const sorted, unsorted = `{"items":"int","type":"array"}`, `{"type":"array","items":"int"}`
	for _, c := range []struct {
		text             string
		inherits, wanted bool
	}{{sorted, false, true}, {sorted, true, false}, {unsorted, false, false}} {
		responses := map[string]any{"/subjects": []string{"a"}}
		if c.inherits {
			responses["/config/__chronik_probe"] = subjects.Config{"compatibilityLevel": "FULL"}
		}
		plan, _ := planned(t, fixedRegistry(t, responses, avroVersion("a", 1, c.text)))
		if got := plan.Imports[0].Sorted; got != c.wanted {
			t.Errorf("%+v: adapted as Karapace's: %t", c, got)
		}
	}
}

func TestACopyFindsAReferencedSubjectThatWasAddedMeanwhile(t *testing.T) {
	plan, imports := planned(t, fixedRegistry(t, map[string]any{"/subjects": []string{"list"}},
		avroVersion("list", 2, `{"type":"array","items":"M"}`, subjects.Reference{Name: "M", Subject: "m", Version: 1}),
		avroVersion("m", 1, `{"type":"fixed","name":"M","size":1}`)))
	if imports != "m list" || len(plan.Warnings) > 0 {
		t.Errorf("imports %q, warnings %q", imports, plan.Warnings)
	}
}

func TestASourceThatListsExactlyItsLimitCausesAWarning(t *testing.T) {
	var names []string
	for i := range unpagedLimit {
		names = append(names, fmt.Sprint("s", i))
	}
	plan, _ := planned(t, fixedRegistry(t, map[string]any{"/subjects": names}))
	if len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], "exactly 1000 subjects") {
		t.Errorf("warnings %q", plan.Warnings)
	}
}

func TestAssociationsOfTheSourceCauseAWarning(t *testing.T) {
	association := func(topic, subject string) map[string]string {
		return map[string]string{"resourceType": "topic", "resourceName": topic, "associationType": "value", "subject": subject}
	}
	for name, c := range map[string]struct {
		response any
		warning  string
	}{
		"another subject": {[]any{association("a", "a-value"), association("orders", "Order")}, `such as "orders-value" instead of "Order"`},
		"default subject": {[]any{association("a", "a-value")}, ""},
		"failure":         {subjects.Error{Status: http.StatusInternalServerError}, "cannot check"},
	} {
		plan, _ := planned(t, fixedRegistry(t, map[string]any{"/subjects": []string{}, "/associations/resources/-/-": c.response}))
		if warnings := strings.Join(plan.Warnings, "\n"); !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%s: warnings %q", name, warnings)
		}
	}
}

func TestASourceThatMayHideSubjectsCausesAWarning(t *testing.T) {
	plan, imports := planned(t, fixedRegistry(t, map[string]any{
		"/subjects": []string{"a"}, "/subjects/" + journalName + "/versions": subjects.Error{Status: http.StatusForbidden},
	}, avroVersion("a", 1, `"int"`)))
	if imports != "a" || len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], "only some subjects") {
		t.Errorf("imports %q, warnings %q", imports, plan.Warnings)
	}
}

func TestAReferenceMayNameTheDefaultContext(t *testing.T) {
	registry := func(used string) *subjects.Client {
		return fixedRegistry(t, map[string]any{"/subjects": []string{"list", "m"}},
			avroVersion("list", 2, `{"type":"array","items":"M"}`, subjects.Reference{Name: "M", Subject: used, Version: 1}),
			avroVersion("m", 1, `{"type":"fixed","name":"M","size":1}`))
	}
	if plan, imports := planned(t, registry(":.:m")); imports != "m list" || len(plan.Warnings) > 0 {
		t.Errorf("imports %q, warnings %q", imports, plan.Warnings)
	}
	plan, err := Prepare(t.Context(), registry(":.:m"), registry("m"))
	if err != nil || plan.Unchanged != 2 {
		t.Errorf("a repeated copy plans %+v, %v", plan, err)
	}
}

func TestADuplicateIDKeepsTheMeaningThatTheSourceServes(t *testing.T) {
	plan, imports := planned(t, fixedRegistry(t, map[string]any{"/subjects": []string{"a", "b", "c"}},
		avroVersion("a", 1, `"int"`), avroVersion("b", 1, `{"type":"string"}`), avroVersion("c", 1, `"string"`)))
	if imports != "b c" || len(plan.Omitted) != 1 || !strings.Contains(plan.Omitted[0].Error(), `version 1 of "a"`) {
		t.Errorf("imports %q, omits %q", imports, plan.Omitted)
	}
}

func TestOnlyAReservedIDCanStillBeImported(t *testing.T) {
	v := avroVersion("a", 7, `"int"`)
	v.GUID = schema.GUID{1}.String()
	source := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}}, v)
	for guid, conflicts := range map[string]int{"1fe6e1b7-394b-991b-8e26-df8444d8bc84": 0, schema.GUID{2}.String(): 1} {
		if plan, _ := planned(t, source, subjects.Version{ID: 7, GUID: guid}); len(plan.Conflicts) != conflicts {
			t.Errorf("%s: conflicts %q", guid, plan.Conflicts)
		}
	}
}

func TestACopyLeavesRoomForTheSourcesNextIDs(t *testing.T) {
	clusters := 0
	registry := func(responses map[string]any) *subjects.Client {
		clusters++
		responses["/subjects"], responses["/v1/metadata/id"] = []string{"a"}, clusterScope(fmt.Sprint(clusters))
		return fixedRegistry(t, responses, avroVersion("a", 7, `"int"`))
	}
	floored := func(floor int) *subjects.Client {
		return registry(map[string]any{"/chronik/id-floor": map[string]int{"idFloor": floor}})
	}
	reservation := subjects.Version{ID: 100_000, GUID: schema.GUID(md5.Sum([]byte(schema.Reservation(100_000)))).String()}
	empty, confluent := fixedRegistry(t, map[string]any{"/subjects": []string{}}), registry(map[string]any{})
	chronik := registry(map[string]any{"/chronik/retired-ids": []subjects.Version{}})
	flooredChronik := registry(map[string]any{"/chronik/retired-ids": []subjects.Version{}, "/chronik/id-floor": map[string]int{"idFloor": 300_000}})
	readOnly := registry(map[string]any{"/chronik/retired-ids": []subjects.Version{}, "/mode": map[string]string{"mode": subjects.ReadOnly}})
	override := registry(map[string]any{"/chronik/retired-ids": []subjects.Version{}, "/mode": map[string]string{"mode": subjects.ReadOnlyOverride}})
	copied := registry(map[string]any{"/chronik/retired-ids": []subjects.Version{reservation}})
	copiedToo := registry(map[string]any{"/chronik/retired-ids": []subjects.Version{reservation}})
	for name, c := range map[string]struct {
		from, to *subjects.Client
		want     int
	}{
		"first copy":               {confluent, empty, 100_000},
		"repeated copy":            {confluent, copied, 0},
		"empty source":             {empty, chronik, 100_000},
		"after a copy of 0.4.0":    {confluent, chronik, 100_000},
		"source that may jump":     {chronik, empty, 200_000},
		"opposite direction":       {copied, chronik, 0},
		"two copies of one source": {copied, copiedToo, 300_000},
		"source beside high IDs":   {floored(100_000), empty, 200_000},
		"both beside high IDs":     {floored(300_000), flooredChronik, 400_000},
		"source that has evaded":   {floored(200_000), copied, 0},
		"empty copy of another":    {fixedRegistry(t, map[string]any{"/subjects": []string{}, "/chronik/retired-ids": []subjects.Version{reservation}}), empty, 300_000},
		"read-only destination":    {confluent, readOnly, 100_000},
		"overridden modes":         {confluent, override, 0},
	} {
		plan, err := Prepare(t.Context(), c.from, c.to)
		if err != nil {
			t.Fatal(err)
		}
		if plan.ReservedID != c.want || len(plan.Conflicts) > 0 {
			t.Errorf("%s: reserves %d, want %d; conflicts %q", name, plan.ReservedID, c.want, plan.Conflicts)
		}
		if warned := len(plan.Warnings) > 0; warned != (name == "overridden modes") {
			t.Errorf("%s: warnings %q", name, plan.Warnings)
		}
	}
}

func TestAReadOnlyDestinationGetsNoVersions(t *testing.T) {
	source := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}}, avroVersion("a", 7, `"int"`))
	for _, mode := range []string{subjects.ReadOnly, subjects.ReadOnlyOverride} {
		plan, err := Prepare(t.Context(), source, fixedRegistry(t, map[string]any{"/subjects": []string{}, "/mode": map[string]string{"mode": mode}}))
		if err != nil {
			t.Fatal(err)
		}
		if len(plan.Conflicts) != 1 || !strings.HasSuffix(plan.Conflicts[0], mode) {
			t.Errorf("%s: conflicts %q", mode, plan.Conflicts)
		}
	}
}

func TestARepeatedCopyToAnotherProductReservesNoFurtherIDs(t *testing.T) {
	const reserved = 300_000
	live := avroVersion(schema.ReservedSubject, reserved, schema.Reservation(reserved))
	a, versions := avroVersion("a", 7, `"int"`), "/subjects/"+live.Subject+"/versions"
	responses := map[string]any{"/subjects": []string{"a", live.Subject}, versions + "?deleted=true": []int{1}}
	confluent := fixedRegistry(t, responses, a, live)
	responses[versions] = []int{} // the reservation is soft-deleted there
	for name, c := range map[string]struct {
		versions     []subjects.Version
		retired      []subjects.Version
		maxID, floor int
		want         int
	}{
		"source that watches the topic": {versions: []subjects.Version{a}, maxID: 400_000, floor: 400_000},
		"source that mirrors the topic": {versions: []subjects.Version{a, live}, maxID: reserved, floor: 360_000},
		"source without room":           {versions: []subjects.Version{a}, maxID: reserved + 1, floor: reserved + 1, want: 500_000},
		"higher deleted ID": {
			versions: []subjects.Version{a}, retired: []subjects.Version{{ID: 400_001}}, maxID: 400_001, floor: 400_001, want: 600_000,
		},
	} {
		var names []string
		for _, v := range c.versions {
			names = append(names, v.Subject)
		}
		chronik := fixedRegistry(t, map[string]any{
			"/subjects": names, "/chronik/retired-ids": append([]subjects.Version{}, c.retired...),
			"/chronik/id-floor":  map[string]int{"idFloor": c.floor},
			"GET /schemas/ids/7": map[string]any{"schema": a.Text, "maxId": c.maxID},
		}, c.versions...)
		plan, err := Prepare(t.Context(), chronik, confluent)
		if err != nil {
			t.Fatal(err)
		}
		if plan.ReservedID != c.want || len(plan.Conflicts) > 0 {
			t.Errorf("%s: reserves %d, want %d; conflicts %q", name, plan.ReservedID, c.want, plan.Conflicts)
		}
	}
}

// A built-in registry beside the source assigns the IDs that follow the reservation.
func TestACopyOfAnotherProductToItselfReservesNoIDs(t *testing.T) {
	confluent := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}}, avroVersion("a", 1, `"int"`))
	log := schemalog.New()
	log.Apply(schemalog.Record{Key: []byte(`{"keytype":"SCHEMA","subject":"a","version":1}`), Value: []byte(`{"id":1,"schema":"\"int\""}`)})
	fromURL, errURL := Prepare(t.Context(), confluent, confluent)
	fromTopic, errTopic := PrepareFromLog(t.Context(), log, func(*schemalog.Schema) string { return "" }, confluent)
	if errURL != nil || errTopic != nil {
		t.Fatal(errURL, errTopic)
	}
	for source, plan := range map[string]*Plan{"URL": fromURL, "topic": fromTopic} {
		if !plan.Empty() || !strings.Contains(strings.Join(plan.Warnings, ""), "may be the source itself") {
			t.Errorf("from the %s: reserves %d, warnings %q", source, plan.ReservedID, plan.Warnings)
		}
	}
}

func TestAReservationInConfluentsRegistryIsOnlySoftDeleted(t *testing.T) {
	writes := make(chan string, 20)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		writes <- r.Method + " " + r.URL.RequestURI()
		if r.Method != http.MethodDelete {
			fmt.Fprint(w, `{"mode":"IMPORT","id":100000}`)
			return
		}
		fmt.Fprint(w, "null")
	}))
	defer server.Close()
	destination, err := subjects.New(server.URL, subjects.Access{})
	if err != nil {
		t.Fatal(err)
	}
	defer destination.Close()
	plan := &Plan{ReservedID: 100_000, to: newSnapshot()}
	if err := plan.reserveID(t.Context(), destination); err != nil {
		t.Fatal(err)
	}
	var got string
	for len(writes) > 0 {
		got += strings.ReplaceAll(<-writes, schema.ReservedSubject, "S") + "; "
	}
	if want := "PUT /mode/S?force=true; POST /subjects/S/versions; DELETE /subjects/S/versions/100000?permanent=false; DELETE /mode/S; "; got != want {
		t.Errorf("sends %s, want %s", got, want)
	}
}

func TestACopyReservesTheIDsOfNamedContexts(t *testing.T) {
	plan, imports := planned(t, fixedRegistry(t, map[string]any{"/subjects": []string{"a", ":.cloud:b"}},
		avroVersion("a", 1, `"int"`), avroVersion(":.cloud:b", 100_001, `"long"`)))
	if imports != "a" || plan.ReservedID != 200_000 {
		t.Errorf("imports %q, reserves %d", imports, plan.ReservedID)
	}
}

func TestACopyReportsAnIDThatANamedContextHasWithAnotherSchema(t *testing.T) {
	for text, omitted := range map[string]int{`{"type":"int"}`: 0, `"long"`: 1} {
		plan, imports := planned(t, fixedRegistry(t, map[string]any{"/subjects": []string{"a", ":.eu:b"}},
			avroVersion("a", 1, `"int"`), avroVersion(":.eu:b", 1, text)))
		if imports != "a" || len(plan.Omitted) != omitted {
			t.Errorf("%s: imports %q, omits %q", text, imports, plan.Omitted)
		}
	}
}

func TestACopyHasTheGlobalSettingsThatTheSourceInherits(t *testing.T) {
	plan, _ := planned(t, fixedRegistry(t, map[string]any{
		"/subjects":                    []string{},
		"/config":                      map[string]string{"compatibilityLevel": "BACKWARD"},
		"/config?defaultToGlobal=true": map[string]string{"compatibilityLevel": "FULL"},
	}))
	if len(plan.Settings) != 1 || plan.Settings[0].Config[levelSetting] != "FULL" {
		t.Errorf("sets %v", plan.Settings)
	}
}

func TestASubjectThatTheSourceDoesNotServeStopsTheCopy(t *testing.T) {
	for want, responses := range map[string]map[string]any{
		"--from-topic": {"/subjects/a/versions": subjects.Error{Status: http.StatusBadRequest}},
		"not found":    {"/subjects/a/versions": []int{1}},
	} {
		responses["/subjects"] = []string{"a"}
		_, err := Prepare(t.Context(), fixedRegistry(t, responses), fixedRegistry(t, map[string]any{"/subjects": []string{}}))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}

func TestOnlyChronikMustKeepAGUID(t *testing.T) {
	registry := func(guid byte, responses map[string]any) *subjects.Client {
		v := avroVersion("a", 7, `"int"`)
		v.GUID, responses["/subjects"] = schema.GUID{guid}.String(), []string{"a"}
		return fixedRegistry(t, responses, v)
	}
	chronik := func(guid byte) *subjects.Client {
		return registry(guid, map[string]any{"/chronik/retired-ids": []int{}})
	}
	source, confluent := registry(1, map[string]any{}), registry(2, map[string]any{})
	plan, err := Prepare(t.Context(), source, confluent)
	if err != nil || len(plan.Conflicts) > 0 || plan.Unchanged != 1 {
		t.Errorf("a repeated copy to Confluent plans %+v, %v", plan, err)
	}
	plan, err = Prepare(t.Context(), source, chronik(2))
	if err != nil || len(plan.Conflicts) > 0 || plan.Unchanged != 1 || !strings.Contains(fmt.Sprint(plan.Warnings), "GUIDs for the schema IDs 7;") {
		t.Errorf("a copy back from Confluent plans %+v, %v", plan, err)
	}
	plan, err = Prepare(t.Context(), chronik(1), chronik(2))
	if err != nil || len(plan.Conflicts) != 1 {
		t.Errorf("a copy to Chronik plans %+v, %v", plan, err)
	}
	plan, _ = planned(t, source)
	err = plan.verify(t.Context(), confluent)
	if err != nil || len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], "other GUIDs for the schema IDs 7;") {
		t.Errorf("after the first copy: %v, warnings %q", err, plan.Warnings)
	}
}

func TestACopyRecognizesWhatConfluentHasReprinted(t *testing.T) {
	const (
		avro   = `{"type":"record","name":"R","fields":[{"name":"a","type":"double","default":%s}]}`
		header = "syntax = \"proto3\";\nmessage M {\n"
		nested = "  message A {\n    int32 a = 1;\n  }\n"
		fields = "  int32 z = 2;\n  map<string, string> m = 1;\n"
	)
	for _, c := range []struct{ kind, ours, theirs string }{
		{"AVRO", fmt.Sprintf(avro, "1e-7"), fmt.Sprintf(avro, "1.0E-7")},
		{"AVRO", fmt.Sprintf(avro, `"1.5"`), fmt.Sprintf(avro, "1.5")},
		{"PROTOBUF", `edition = "2023"; message M { int32 a = 1; }`, `message M { optional int32 a = 1; }`},
		{"JSON", `{"minimum":1e-7}`, `{"minimum":1E-7}`},
		{"PROTOBUF", "// Map entries have no index.\n" + header + nested + fields + "}\n", header + fields + "\n" + nested + "}\n"},
	} {
		version := func(subject, text string) subjects.Version {
			return subjects.Version{Subject: subject, ID: 7, Schema: subjects.Schema{Type: c.kind, Text: text}}
		}
		chronik := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}, "/chronik/retired-ids": []int{}}, version("a", c.ours))
		confluent := fixedRegistry(t, map[string]any{"/subjects": []string{"a", "b"}}, version("a", c.theirs), version("b", c.theirs))
		plan, err := Prepare(t.Context(), chronik, confluent)
		if err != nil || len(plan.Conflicts) > 0 || plan.Unchanged != 1 {
			t.Errorf("%s: a repeated copy to Confluent plans %+v, %v", c.kind, plan, err)
		}
		plan, err = Prepare(t.Context(), confluent, chronik)
		if err != nil || len(plan.Conflicts) > 0 || len(plan.Imports) != 1 || plan.Imports[0].Text != c.ours {
			t.Errorf("%s: a copy back plans %+v, %v", c.kind, plan, err)
		}
	}
}

func TestARepeatedCopyRecognizesAStringThatKarapaceHasPrintedAgain(t *testing.T) {
	version := func(pattern string) subjects.Version {
		text := `syntax = "proto3"; message M { string a = 1 [(pattern) = "` + pattern + `"]; }`
		return subjects.Version{Subject: "a", ID: 7, Schema: subjects.Schema{Type: "PROTOBUF", Text: text}}
	}
	chronik := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}, "/chronik/retired-ids": []int{}}, version(`[^\r\n]`))
	for pattern, same := range map[string]bool{"[^\r\n  ]": true, "[^a]": false} {
		karapace := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}, "/master_available": map[string]bool{"master_available": true}}, version(pattern))
		plan, err := Prepare(t.Context(), karapace, chronik)
		if err != nil || (len(plan.Conflicts) == 0) != same {
			t.Errorf("%q: the plan is %+v, %v", pattern, plan, err)
		}
	}
}

func TestACopyKeepsTheModeReadWriteUnlessAllSubjectsReportIt(t *testing.T) {
	writable := map[string]string{"mode": subjects.ReadWrite}
	for modeOfB, want := range map[string]string{"": subjects.ReadWrite, subjects.ReadWrite: ""} {
		source := fixedRegistry(t, map[string]any{
			"/subjects": []string{"a", "b"}, "/mode": writable, "/mode/a": writable, "/mode/b": map[string]string{"mode": modeOfB},
		}, avroVersion("a", 1, `"int"`), avroVersion("b", 2, `"long"`))
		plan, err := Prepare(t.Context(), source, fixedRegistry(t, map[string]any{"/subjects": []string{}}))
		if err != nil {
			t.Fatal(err)
		}
		if got := plan.finalMode("a"); got != want {
			t.Errorf("beside a subject with the mode %q, the copy sets the mode %q, want %q", modeOfB, got, want)
		}
	}
}

func TestACopyWarnsThatAnOverrideHidesTheModesOfSubjects(t *testing.T) {
	override := map[string]string{"mode": subjects.ReadOnlyOverride}
	for reported, want := range map[string]bool{subjects.ReadOnlyOverride: true, subjects.ReadOnly: false} {
		source := fixedRegistry(t, map[string]any{
			"/subjects": []string{"a"}, "/mode": override, "/mode/a": map[string]string{"mode": reported},
		}, avroVersion("a", 1, `"int"`))
		plan, err := Prepare(t.Context(), source, fixedRegistry(t, map[string]any{"/subjects": []string{}}))
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(strings.Join(plan.Warnings, "\n"), "not copying the modes") != want {
			t.Errorf("if the subject reports %s, the copy warns %q", reported, plan.Warnings)
		}
	}
}

func TestAListedSubjectThatTheSourceDoesNotServeIsReported(t *testing.T) {
	other := avroVersion("a", 1, `"int"`)
	other.Number = 1
	plan, imports := planned(t, fixedRegistry(t, map[string]any{
		"/subjects": []string{"a", "a;b", "c;d", "list"}, "/subjects?deleted=true": []string{"a", "a;b", "c;d", "list", "only-settings"},
		"/subjects/a;b/versions": []int{1}, "/subjects/a;b/versions/1": other,
	}, other, avroVersion("list", 3, `{"type":"array","items":"M"}`, subjects.Reference{Name: "M", Subject: "c;d", Version: 1})))
	if imports != "a" || len(plan.Omitted) != 3 {
		t.Errorf("imports %q, omits %q", imports, plan.Omitted)
	}
}

func clusterScope(id string) any {
	return map[string]any{"scope": map[string]any{"clusters": map[string]string{"kafka-cluster": id}}}
}

func TestACopyOfARunningRegistryToItselfCausesAWarning(t *testing.T) {
	registry := func(cluster string) *subjects.Client {
		return fixedRegistry(t, map[string]any{
			"/subjects": []string{"a"}, "/chronik/retired-ids": []int{}, "/v1/metadata/id": clusterScope(cluster),
		}, avroVersion("a", 1, `"int"`))
	}
	for cluster, want := range map[string]bool{"same": true, "other": false} {
		plan, err := Prepare(t.Context(), registry("same"), registry(cluster))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(strings.Join(plan.Warnings, ""), "same cluster ID"); got != want {
			t.Errorf("%s cluster: warnings %q", cluster, plan.Warnings)
		}
	}
}

func TestACopyContinuesIfTheNewestSchemaIsDeletedMeanwhile(t *testing.T) {
	responses := map[string]any{
		"/subjects":                      []string{"newest", "oldest"},
		"/schemas/ids/1?fetchMaxId=true": map[string]any{"schema": `"int"`, "maxId": 7},
	}
	source := fixedRegistry(t, responses, avroVersion("oldest", 1, `"int"`), avroVersion("newest", 2, `"long"`))
	delete(responses, "/schemas/ids/2")
	s, err := read(t.Context(), source)
	if err != nil || s.maxID != 7 {
		t.Fatalf("got %+v, %v; want the highest ID 7", s, err)
	}
}

func TestACopyContinuesIfTheOnlySchemaIsDeletedMeanwhile(t *testing.T) {
	responses := map[string]any{"/subjects": []string{"only"}}
	source := fixedRegistry(t, responses, avroVersion("only", 2, `"int"`))
	delete(responses, "/schemas/ids/2")
	s, err := read(t.Context(), source)
	if err != nil || s.maxID != 2 {
		t.Fatalf("got %+v, %v; want the highest ID 2", s, err)
	}
}

func TestKarapacesGlobalModeIsNotCopiedToItsSubjects(t *testing.T) {
	importing := map[string]string{"mode": subjects.Import}
	plan, _ := planned(t, fixedRegistry(t, map[string]any{
		"/subjects": []string{"a", "b"}, "/mode": importing, "/mode/a": importing, "/mode/b": map[string]string{"mode": subjects.ReadWrite},
	}, avroVersion("a", 1, `{"items":"int","type":"array"}`), avroVersion("b", 2, `"long"`)))
	if a, b := plan.finalMode("a"), plan.finalMode("b"); a != "" || b != subjects.ReadWrite {
		t.Errorf("the modes are %q and %q, want none and READWRITE", a, b)
	}
}
