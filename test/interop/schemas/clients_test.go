package schemas

import (
	"encoding/base64"
	"errors"
	"net/http"
	"os/exec"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

func TestFlink(t *testing.T) {
	url, reference := startCluster(t, 1).urls[0], program{"python", startPython(t)}
	w := writeAll(t, []program{reference}, url)[0]
	jars := must(jvm.Resolve("java/pom.xml", "flink", installDir("java")))
	classPath := must(jvm.Compile(jars, installDir("java"), []string{"-proc:none"}, "java/*.java"))
	args := slices.Concat(jvm.Flags, []string{"-cp", classPath, "FlinkChecks", url, base64.StdEncoding.EncodeToString(w.data)})
	w.Topic, w.data = "flink", must(base64.StdEncoding.DecodeString(run(t, exec.CommandContext(t.Context(), "java", args...))))
	w.expectReadable(t, reference, url)
}

func TestFranzGo(t *testing.T) {
	ctx, client := t.Context(), must(sr.NewClient(sr.URLs(startCluster(t, 1).urls...)))
	expect := func(what string, holds bool) {
		t.Helper()
		if !holds {
			t.Errorf("wrong %s", what)
		}
	}
	expect("types", len(must(client.SupportedTypes(ctx))) == len(formats))
	for _, f := range formats {
		kind := map[string]sr.SchemaType{"AVRO": sr.TypeAvro, "PROTOBUF": sr.TypeProtobuf, "JSON": sr.TypeJSON}[f.Type]
		subject := "geo/trips " + f.Type
		used := must(client.CreateSchema(ctx, f.CitySubject, sr.Schema{Type: kind, Schema: f.City}))
		schema := sr.Schema{Type: kind, Schema: f.Trip, References: []sr.SchemaReference{{Name: f.CityName, Subject: used.Subject, Version: used.Version}}}
		created := must(client.CreateSchema(ctx, subject, schema))

		expect("lookup", must(client.LookupSchema(ctx, subject, schema)).ID == created.ID)
		expect("latest version", must(client.SchemaByVersion(ctx, subject, -1)).ID == created.ID)
		expect("references", slices.Equal(must(client.SchemaByID(ctx, created.ID)).References, schema.References))
		expect("text", must(client.SchemaTextByID(ctx, created.ID)) == created.Schema.Schema)
		expect("subjects of the ID", slices.Equal(must(client.SubjectsByID(ctx, created.ID)), []string{subject}))
		expect("users of the reference", must(client.SchemaReferences(ctx, used.Subject, used.Version))[0].ID == created.ID)
		expect("verdict", must(client.CheckCompatibility(ctx, subject, -1, schema)).Is)
		expect("new level", client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatFull}, subject)[0].Err == nil)
		expect("level", client.Compatibility(ctx, subject)[0].Level == sr.CompatFull)
		expect("new mode", client.SetMode(ctx, sr.ModeReadOnly, subject)[0].Err == nil)
		expect("mode", client.Mode(ctx, subject)[0].Mode == sr.ModeReadOnly)
		expect("reset of the mode", client.ResetMode(ctx, subject)[0].Err == nil)

		rejection, ok := errors.AsType[*sr.ResponseError](client.DeleteSchema(ctx, used.Subject, used.Version, sr.SoftDelete))
		expect("deletion of a referenced version", ok && rejection.ErrorCode == 42206)
		for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
			must(client.SchemaByID(ctx, created.ID))
			expect("deleted versions", slices.Equal(must(client.DeleteSubject(ctx, subject, how)), []int{1}))
		}
		_, err := client.SchemaByID(ctx, created.ID)
		rejection, ok = errors.AsType[*sr.ResponseError](err)
		expect("response for a deleted ID", ok && rejection.StatusCode == http.StatusNotFound)
	}
	expect("subjects", len(must(client.Subjects(ctx))) == len(formats))
	expect("schemas", len(must(client.AllSchemas(ctx))) == len(formats))
}
