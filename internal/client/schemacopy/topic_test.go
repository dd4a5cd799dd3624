package schemacopy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

func TestATopicIsReadRegardlessOfTransactions(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "_schemas"))
	check(err)
	defer cluster.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("_schemas"), kgo.TransactionalID("mirror"))
	check(err)
	defer cl.Close()
	write := func(id int) {
		check(cl.BeginTransaction())
		key, value := fmt.Sprintf(`{"keytype":"SCHEMA","subject":"a","version":%d}`, id), fmt.Sprintf(`{"id":%d,"schema":"\"int\""}`, id)
		check(cl.ProduceSync(t.Context(), kgo.KeyStringRecord(key, value)).FirstErr())
	}
	write(1)
	check(cl.EndTransaction(t.Context(), kgo.TryCommit))
	write(2)
	check(cl.EndTransaction(t.Context(), kgo.TryAbort))
	write(3)

	log, err := ReadTopic(t.Context(), cl, "_schemas")
	check(err)
	if got := len(log.Versions()); got != 3 || len(log.Warnings()) > 0 {
		t.Errorf("got %d versions and the warnings %q; want the 3 that a registry serves from this topic", got, log.Warnings())
	}

	// The markers are offsets without a record, like those that a repair leaves.
	check(cl.EndTransaction(t.Context(), kgo.TryCommit))
	for _, id := range []int{7, 100_001} {
		write(id)
		check(cl.EndTransaction(t.Context(), kgo.TryCommit))
	}
	log, err = ReadTopic(t.Context(), cl, "_schemas")
	check(err)
	from, to := newSnapshot(), newSnapshot()
	from.holes, to.retired = log.Holes, map[int]string{5: ""}
	from.warnOfHoles(to)
	if !slices.Equal(log.Holes, []int32{4, 5, 6}) || len(from.warnings) != 1 || !strings.Contains(from.warnings[0], "IDs 4, 6;") {
		t.Errorf("got the holes %v and the warnings %q; want 4 to 6, and a warning that omits the deleted ID 5", log.Holes, from.warnings)
	}
}

func TestRecordsInSeveralPartitionsMakeACopyIncomplete(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "_schemas"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for partition, want := range []bool{false, true} {
		r := kgo.KeyStringRecord(fmt.Sprintf(`{"keytype":"SCHEMA","subject":"a","version":%d}`, partition+1), `{"id":1,"schema":"\"int\"","deleted":true}`)
		r.Topic, r.Partition = "_schemas", int32(partition)
		if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		log, err := ReadTopic(t.Context(), cl, "_schemas")
		if err != nil {
			t.Fatal(err)
		}
		noGUID := func(*schemalog.Schema) string { return "" }
		plan, err := PrepareFromLog(t.Context(), log, noGUID, fixedRegistry(t, map[string]any{"/subjects": []string{}}))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(fmt.Sprint(plan.Omitted), "several partitions"); got != want {
			t.Errorf("with records up to partition %d, the copy omits %v", partition, plan.Omitted)
		}
		if got := plan.Imports[0].Deleted; got == want {
			t.Errorf("with records up to partition %d, the first version is deleted: %t", partition, got)
		}
	}
}

func TestKarapacesMapEntriesAreSentAsPlaceholders(t *testing.T) {
	const text = `syntax = "proto3"; message M { repeated AEntry a = 1;
		message AEntry { option map_entry = true; string key = 1; string value = 2; } message N {} }`
	for value, want := range map[string]bool{
		`{"id":1,"schemaType":"PROTOBUF","schema":%q}`: false,
		`{"id":1,"schema":%q,"schemaType":"PROTOBUF"}`: true, // Karapace's order
	} {
		log := schemalog.New()
		log.Apply(schemalog.Record{Key: []byte(`{"keytype":"SCHEMA","subject":"a","version":1}`), Value: fmt.Appendf(nil, value, text)})
		destination := fixedRegistry(t, map[string]any{
			"/subjects": []string{}, "/chronik/retired-ids": []string{}, "POST /chronik/retired-ids": struct{}{},
			"/chronik/id-floor": map[string]int{"idFloor": 0},
		})
		plan, err := PrepareFromLog(t.Context(), log, func(*schemalog.Schema) string { return "" }, destination)
		if err != nil {
			t.Fatal(err)
		}
		if got := plan.Imports[0].Text; strings.Contains(got, "MapEntryPlaceholder0") != want {
			t.Errorf("%s: the copy sends %s", value, got)
		}
	}
}

func TestACopyFromKarapaceKeepsTheIDsOfKeysOrWarns(t *testing.T) {
	const (
		avro      = `"schema":"{\"fields\":[],\"name\":\"K\",\"namespace\":\"a\",\"type\":\"record\"}"`
		fullName  = `"schema":"{\"fields\":[],\"name\":\"a.K\",\"type\":\"record\"}"`
		sorted    = `"schema":"{\"title\":\"K\",\"type\":\"string\"}","schemaType":"JSON"`
		confluent = `"schemaType":"JSON","schema":"{\"type\":\"string\",\"title\":\"K\"}"`
	)
	const file = `"schema":"syntax = 'proto3'; package p; message K { %s e = 1; } enum E { X = 0; }","schemaType":"PROTOBUF"`
	protobuf := []string{fmt.Sprintf(file, ".p.E"), fmt.Sprintf(file, "E")}
	for name, c := range map[string]struct {
		subject    string
		versions   []string
		warning    string
		normalizes bool
	}{
		"one Avro schema":           {"a-key", []string{avro}, "", true},
		"two spellings":             {"a-key", []string{avro, fullName}, `several IDs for one schema in the subjects "a-key"`, true},
		"two spellings of a value":  {"a-value", []string{avro, fullName}, "", true},
		"a soft-deleted spelling":   {"a-key", []string{avro, fullName + `,"deleted":true`}, "several IDs", true},
		"a JSON key":                {"a-key", []string{sorted}, "normalize.schemas=true", true},
		"a normalized Protobuf key": {"a-key", protobuf, `several IDs for one schema in the subjects "a-key"`, false},
		"a Protobuf value":          {"a-value", protobuf, "", false},
		"a later ID from Confluent": {"a-key", []string{sorted, confluent}, "", false},
	} {
		log := schemalog.New()
		for i, members := range c.versions {
			log.Apply(schemalog.Record{
				Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d}`, c.subject, i+1),
				Value: fmt.Appendf(nil, `{"id":%d,%s}`, i+1, members),
			})
		}
		destination := fixedRegistry(t, map[string]any{
			"/subjects": []string{}, "/chronik/retired-ids": []string{}, "POST /chronik/retired-ids": struct{}{},
			"/chronik/id-floor": map[string]int{"idFloor": 0},
		})
		plan, err := PrepareFromLog(t.Context(), log, func(*schemalog.Schema) string { return "" }, destination)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(plan.Warnings, "\n"); !strings.Contains(got, c.warning) || (got == "") != (c.warning == "") {
			t.Errorf("%s: the warnings are %q, want %q", name, got, c.warning)
		}
		if (len(plan.Settings) > 0) != c.normalizes {
			t.Errorf("%s: the settings are %v", name, plan.Settings)
		}
	}
}

func TestACopyOmitsTheSettingsThatKarapaceIgnores(t *testing.T) {
	written := func(kind, subject, value string) *kgo.Record {
		return kgo.KeyStringRecord(fmt.Sprintf(`{"keytype":%q,"subject":%q,"version":1}`, kind, subject), value)
	}
	byKarapace := func(kind, subject, value string) *kgo.Record {
		r := written(kind, subject, value)
		r.Headers = []kgo.RecordHeader{{Key: "X-Registry-Version", Value: []byte("karapace-6.2.4")}}
		return r
	}
	const confluents = `[{ map[compatibility:FULL normalize:true] } {a map[compatibility:NONE compatibilityGroup:g] READONLY} ` +
		`{alias map[alias:a] } {imports map[] IMPORT} {used map[alias:a] }]`
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "_schemas"))
	defer cluster.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("_schemas"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for i, step := range []struct {
		records           []*kgo.Record
		settings, warning string
	}{
		{records: []*kgo.Record{
			written("SCHEMA", "a", `{"id":1,"schema":"{\"type\":\"fixed\",\"name\":\"A\",\"size\":1}"}`),
			written("SCHEMA", "b", `{"id":2,"schema":"[\"A\"]","references":[{"name":"A","subject":"used","version":1}]}`),
			written("CONFIG", "", `{"compatibilityLevel":"FULL","normalize":true}`),
			written("CONFIG", "a", `{"subject":"a","compatibilityLevel":"NONE","compatibilityGroup":"g"}`),
			written("CONFIG", "alias", `{"subject":"alias","alias":"a"}`),
			written("CONFIG", "used", `{"subject":"used","alias":"a"}`),
			written("MODE", "a", `{"subject":"a","mode":"READONLY"}`),
			written("MODE", "imports", `{"subject":"imports","mode":"IMPORT"}`),
		}, settings: confluents},
		{
			records:  []*kgo.Record{byKarapace("SCHEMA", "c", `{"id":3,"schema":"\"int\""}`)},
			settings: `[{ map[compatibility:FULL normalize:true] } {a map[compatibility:NONE] } {imports map[] IMPORT} {used map[alias:a] }]`,
			warning:  `(3 in all): compatibilityGroup of "a", mode READONLY of "a", alias of "alias";`,
		},
		{records: []*kgo.Record{kgo.KeyStringRecord(`{"keytype":"NOOP","magic":0}`, "")}, settings: confluents},
		{
			records: []*kgo.Record{
				written("CONFIG", "a", `{"subject":"a","compatibilityLevel":"NONE","defaultMetadata":{"properties":{"owner":"shop"}}}`),
				byKarapace("SCHEMA", "d", `{"id":4,"schema":"\"long\""}`),
			},
			settings: `[{ map[compatibility:FULL normalize:true] } {a map[compatibility:NONE] } {imports map[] IMPORT} {used map[alias:a] }]`,
			warning:  "a key that has received metadata or rules from them gets another ID in a further subject",
		},
	} {
		if err := cl.ProduceSync(t.Context(), step.records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		log, err := ReadTopic(t.Context(), cl, "_schemas")
		if err != nil {
			t.Fatal(err)
		}
		plan, err := PrepareFromLog(t.Context(), log, func(*schemalog.Schema) string { return "" }, fixedRegistry(t, map[string]any{
			"/subjects": []string{}, "/chronik/retired-ids": []string{}, "POST /chronik/retired-ids": struct{}{},
			"/chronik/id-floor": map[string]int{"idFloor": 0},
		}))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(plan.Settings); got != step.settings {
			t.Errorf("step %d: the settings are %s, want %s", i, got, step.settings)
		}
		if got := fmt.Sprint(plan.Warnings); !strings.Contains(got, step.warning) || strings.Contains(got, "Karapace") != (step.warning != "") {
			t.Errorf("step %d: the warnings are %q, want %q", i, got, step.warning)
		}
	}
}

func TestARepeatedCopyKeepsASchemaThatKarapaceHasRewritten(t *testing.T) {
	const file = `syntax = "proto3"; message M { int32 a = %d; } enum E { Z = 0; %s }`
	for name, c := range map[string]struct {
		kind, copied, rewritten string
		conflicts               bool
	}{
		"JSON":           {kind: "JSON", copied: `{"type":"number","minimum":1.50}`, rewritten: `{"minimum":1.5,"type":"number"}`},
		"another number": {kind: "JSON", copied: `{"type":"number","minimum":1.50}`, rewritten: `{"minimum":2.5,"type":"number"}`, conflicts: true},
		"Protobuf":       {kind: "PROTOBUF", copied: fmt.Sprintf(file, 1, "reserved 4;"), rewritten: fmt.Sprintf(file, 1, "")},
		"another field":  {kind: "PROTOBUF", copied: fmt.Sprintf(file, 1, "reserved 4;"), rewritten: fmt.Sprintf(file, 2, ""), conflicts: true},
	} {
		log := schemalog.New()
		log.Apply(schemalog.Record{
			Key:   []byte(`{"keytype":"SCHEMA","subject":"a","version":1}`),
			Value: fmt.Appendf(nil, `{"id":1,"schema":%q,"schemaType":%q}`, c.rewritten, c.kind),
		})
		var copied subjects.Version
		copied.Subject, copied.ID, copied.Type, copied.Text = "a", 1, c.kind, c.copied
		plan, err := PrepareFromLog(t.Context(), log, func(*schemalog.Schema) string { return "" }, fixedRegistry(t, map[string]any{
			"/subjects": []string{"a"}, "/chronik/retired-ids": []string{}, "POST /chronik/retired-ids": struct{}{},
			"/chronik/id-floor": map[string]int{"idFloor": 0},
		}, copied))
		if err != nil {
			t.Fatal(err)
		}
		if (len(plan.Omitted) > 0) != c.conflicts || len(plan.Imports)+len(plan.Settings) > 0 {
			t.Errorf("%s: the conflicts are %q, the imports %v, and the settings %v", name, plan.Omitted, plan.Imports, plan.Settings)
		}
	}
}
