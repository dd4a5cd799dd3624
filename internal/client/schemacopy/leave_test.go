package schemacopy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

func TestACopyToConfluentKeepsTheMeaningOfProtobufSchemas(t *testing.T) {
	const (
		header = `syntax = "proto3"; message M { `
		nested = `message MapEntryPlaceholder0 { } message A { int32 a = 1; } `
		used   = header + nested + `map<string, string> m = 1; A a = 2; }`
	)
	for _, c := range []struct{ ours, sent, warning string }{
		{
			header + nested + `map<string, string> m = 1; }`,
			header + `repeated .M.MEntry m = 1; ` + nested + `message MEntry { string key = 1; string value = 2; } }`, "7 get repeated messages",
		},
		{used, used, "7 can get other indexes"},
		{used, used, "7 have placeholder messages"},
		{`edition = "2023"; message M { repeated int32 a = 1; }`, `syntax = "proto2"; message M { repeated int32 a = 1 [packed = true]; }`, "without an edition"},
		{header + `map<string, string> m = 1; }`, header + `map<string, string> m = 1; }`, "[the schema IDs 7 can be spelled differently"},
	} {
		v := subjects.Version{Subject: "a", ID: 7, Schema: subjects.Schema{Type: "PROTOBUF", Text: c.ours}}
		chronik := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}, "/chronik/retired-ids": []int{}}, v)
		plan, err := Prepare(t.Context(), chronik, fixedRegistry(t, map[string]any{"/subjects": []string{}}))
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(c.ours, nested) && strings.HasPrefix(c.ours, header) && len(plan.Warnings) != 1 {
			t.Errorf("%s has the warnings %q", c.ours, plan.Warnings)
		}
		v.Text = plan.Imports[0].Text
		if strings.Join(strings.Fields(v.Text), " ") != c.sent || !strings.Contains(fmt.Sprint(plan.Warnings), c.warning) {
			t.Errorf("%s is sent as %s, with the warnings %q", c.ours, v.Text, plan.Warnings)
		}
		confluent := fixedRegistry(t, map[string]any{"/subjects": []string{"a"}}, v)
		for from, to := range map[*subjects.Client]*subjects.Client{chronik: confluent, confluent: chronik} {
			plan, err = Prepare(t.Context(), from, to)
			if err != nil || len(plan.Conflicts) > 0 || plan.Unchanged != 1 {
				t.Errorf("%s: a later copy plans %+v, %v", c.ours, plan, err)
			}
		}
	}
}
