package schemacopy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

func TestACopyNamesTheKeysWhoseIDsCanChange(t *testing.T) {
	type version struct{ subject, members string }
	file := func(text string) string {
		return fmt.Sprintf(`"schemaType":"PROTOBUF","schema":%q`, `syntax = "proto3"; package p; `+text)
	}
	avro := func(field string) string {
		return fmt.Sprintf(`"schema":%q`, `{"type":"record","name":"K","fields":[{"name":"a","type":"double",`+field+`}]}`)
	}
	importing := func(number int) string {
		return file(`import "k.proto"; message U { K k = 1; }`) +
			fmt.Sprintf(`,"references":[{"name":"k.proto","subject":"k.proto","version":%d}]`, number)
	}
	relative, full := file(`message K { E e = 1; } enum E { X = 0; }`), file(`message K { .p.E e = 1; } enum E { X = 0; }`)
	nested := file(`message K { map<string, string> m = 1; message N { int32 n = 1; } }`)
	union := func(first, second string) []version { // with sorted members, as Karapace writes them
		const reference = `{"name":%[1]q,"subject":%[1]q,"version":1}`
		record := func(name string) version {
			return version{name, fmt.Sprintf(`"schema":%q`, `{"fields":[],"name":"`+name+`","type":"record"}`)}
		}
		return []version{record("A"), record("Z"), {"a-key", fmt.Sprintf(`"schema":%q,"references":[%s,%s]`,
			`{"items":["A","Z"],"type":"array"}`, fmt.Sprintf(reference, first), fmt.Sprintf(reference, second))}}
	}
	var many []version
	for _, topic := range "abcdef" {
		many = append(many, version{string(topic) + "-key", relative})
	}
	for name, c := range map[string]struct {
		versions []version
		want     string
	}{
		"type names":           {[]version{{"a-key", relative}, {"a-key", full}}, `subjects "a-key" or`},
		"separate subjects":    {[]version{{"a-key", relative}, {"b-key", full}, {"c-key", nested + `,"deleted":true`}}, `subjects "a-key", "b-key" or`},
		"many subjects":        {many, `"e-key", "f-key" or`},
		"a record name":        {[]version{{"p.K", relative}, {"p.K", full}}, `subjects "p.K" or`},
		"float defaults":       {[]version{{"a-key", avro(`"default":0`)}, {"a-key", avro(`"default":0.0`)}}, `subjects "a-key" or`},
		"an import":            {[]version{{"k.proto", relative}, {"k.proto", full}, {"a-key", importing(1)}}, `subjects "a-key" or`},
		"a nested message":     {[]version{{"a-key", nested}, {"a-value", nested}}, `subjects "a-key" have a map`},
		"reordered references": {union("Z", "A"), `subjects "a-key" have JSON schemas or unsorted references`},
		"sorted references":    {union("A", "Z"), ""},
		"a value's spelling":   {[]version{{"a-key", relative}, {"a-value", full}}, ""},
		"two revisions":        {[]version{{"a-key", avro(`"default":0`)}, {"a-key", avro(`"default":1`)}}, ""},
		"other metadata":       {[]version{{"a-key", relative}, {"a-key", relative + `,"metadata":{"properties":{"a":"b"}}`}}, ""},
		"a revised import": {
			[]version{{"k.proto", relative}, {"k.proto", file(`message K {}`)}, {"a-key", importing(1)}, {"a-key", importing(2)}}, "",
		},
	} {
		log, numbers := schemalog.New(), map[string]int{}
		for i, v := range c.versions {
			numbers[v.subject]++
			log.Apply(schemalog.Record{
				Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d}`, v.subject, numbers[v.subject]),
				Value: fmt.Appendf(nil, `{"id":%d,%s}`, i+1, v.members),
			})
		}
		plan, err := PrepareFromLog(t.Context(), log, func(*schemalog.Schema) string { return "" }, fixedRegistry(t, map[string]any{
			"/subjects": []string{}, "/chronik/retired-ids": []string{}, "POST /chronik/retired-ids": struct{}{},
			"/chronik/id-floor": map[string]int{"idFloor": 0},
		}))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(plan.Warnings, "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: the warnings are %q, want %q", name, got, c.want)
		}
	}
}
