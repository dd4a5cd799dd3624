package confluent

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

func records(pairs ...string) (list []coordinator.Record) {
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, " ")
		list = append(list, coordinator.Record{Key: []byte(key), Value: []byte(value)})
	}
	return list
}

func encode(records []coordinator.Record, leaderEpoch int32, level schema.Level) ([]byte, Differences, error) {
	var out bytes.Buffer
	differences, err := Encode(&out, records, leaderEpoch, level)
	return out.Bytes(), differences, err
}

const (
	derivedGUID = `schema/1/ {"guid":"095d71cf-1255-6b9d-5e33-0ad575b3df5d","schemaType":"AVRO","schema":"\"string\""}`
	version     = `version/1/a&b {"id":1,"ts":5}`
)

func TestEncode(t *testing.T) {
	got, _, err := encode(records(
		derivedGUID, version, `counter/0/ {"lastId":7}`,
		`schema/2/ {"guid":"00000000-0000-0000-0000-000000000001","schemaType":"JSON","schema":"{\n\t}"}`,
		`version/2/a&b {"id":2,"ts":6,"deleted":true}`,
		`config/0/a&b {"normalize":true}`, `mode/0/frozen {"mode":"READONLY"}`,
	), 0, schema.Full)
	want := strings.ReplaceAll(`{"keytype":"SCHEMA","subject":"a&b","version":1,"magic":1} `+
		`{"subject":"a&b","version":1,"id":1,"schemaType":"AVRO","schema":"\"string\"","deleted":false}
{"keytype":"SCHEMA","subject":"a&b","version":2,"magic":1} `+
		`{"subject":"a&b","version":2,"id":2,"md5":"AAAAAAAAAAAAAAAAAAAAAQ==","schemaType":"JSON","schema":"{\n\t}","deleted":true}
{"keytype":"SCHEMA","subject":"_chronik-reserved-ids","version":1,"magic":1} `+
		`{"subject":"_chronik-reserved-ids","version":1,"id":8,"schema":"{\"type\":\"record\",\"name\":\"Reserved8\",\"fields\":[]}","deleted":true}
{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"FULL"}
{"keytype":"MODE","subject":null,"magic":0} {"mode":"READWRITE"}
{"keytype":"CONFIG","subject":"a&b","magic":0} {"subject":"a&b","normalize":true,"compatibilityLevel":"FULL"}
{"keytype":"MODE","subject":"frozen","magic":0} {"subject":"frozen","mode":"READONLY"}
`, " ", "\t")
	if string(got) != want || err != nil {
		t.Errorf("got error %v and\n%swant\n%s", err, got, want)
	}
}

func TestIDsThatOthersMayHaveAssignedStayReserved(t *testing.T) {
	const counter = `counter/0/ {"lastId":1}`
	for _, c := range []struct {
		last  string
		epoch int32
		want  string
	}{
		{counter, 0, ""},
		{counter, 100_000, "Reserved1000001"},
		{`counter/0/ {"lastId":5000005}`, 100_000, "Reserved6000001"},
		{`source/0/other {"idFloor":30000}`, 0, "Reserved30001"},
	} {
		got, _, err := encode(records(derivedGUID, version, counter, c.last), c.epoch, "")
		if text := string(got); err != nil || !strings.Contains(text, c.want) || strings.Contains(text, schema.ReservedSubject) != (c.want != "") {
			t.Errorf("%+v: error %v and\n%s", c, err, got)
		}
	}
}

func TestALostSchemaIsAnError(t *testing.T) {
	if _, _, err := encode(records(version), 0, ""); err == nil || !strings.Contains(err.Error(), "has lost schema 1") {
		t.Errorf("got error %v", err)
	}
}

func TestUnnormalizedSubjects(t *testing.T) {
	_, got, err := encode(records(
		`schema/1/ {"guid":"00000000-0000-0000-0000-000000000001","schemaType":"JSON","schema":"{\"type\":\"string\",\"title\":\"a\"}"}`,
		`schema/2/ {"guid":"00000000-0000-0000-0000-000000000002","schemaType":"JSON","schema":"{\"title\":\"a\",\"type\":\"string\"}"}`,
		`version/1/missed {"id":1}`, `version/1/sorted {"id":2}`, `version/1/deleted {"id":1,"deleted":true}`, `version/1/literal {"id":1}`,
		`config/0/missed {"normalize":true}`, `config/0/sorted {"normalize":true}`, `config/0/deleted {"normalize":true}`, `counter/0/ {"lastId":2}`,
	), 0, "")
	if err != nil || !slices.Equal(got.Unnormalized, []string{"missed"}) {
		t.Errorf("got %q, error %v", got, err)
	}
}

func TestSubjectsThatConfluentNormalizesDifferently(t *testing.T) {
	submit := func(subject, number string, normalize bool) state.Submission {
		text := `{"type":"record","name":"` + subject + `","fields":[{"name":"f","type":"double","default":` + number + `,"b":1,"a":1}]}`
		return state.Submission{Subject: subject, Normalize: normalize, Content: state.Content{Type: schema.Avro, Text: text}}
	}
	_, got := exportAfter(t, submit("missed", "0", true), submit("spelled", "0.0", true), submit("literal", "0", false))
	if !slices.Equal(got.Coerced, []string{"missed"}) {
		t.Errorf("got %q", got.Coerced)
	}
}

func TestSubjectsWithPlaceholders(t *testing.T) {
	_, got, err := encode(records(
		`schema/1/ {"guid":"00000000-0000-0000-0000-000000000001","schemaType":"PROTOBUF","schema":`+
			`"message Order { message MapEntryPlaceholder0 {} message Paid {} map<string, string> labels = 1; }"}`,
		`schema/2/ {"guid":"00000000-0000-0000-0000-000000000002","schemaType":"PROTOBUF","schema":"message Order {}"}`,
		`version/1/rejected {"id":1}`, `version/1/plain {"id":2}`, `version/1/deleted {"id":1,"deleted":true}`, `counter/0/ {"lastId":2}`,
	), 0, "")
	if err != nil || !slices.Equal(got.Placeholders, []string{"rejected"}) {
		t.Errorf("got %v, error %v", got, err)
	}
}

func TestAProtobufTextIsSpelledForJava(t *testing.T) {
	const stored = `message M { optional double d = 1 [default = 1e+30]; }`
	guid := md5.Sum([]byte(stored))
	got, _, err := encode(records(
		`schema/1/ {"guid":"`+schema.GUID(guid).String()+`","schemaType":"PROTOBUF","schema":"`+stored+`"}`, version, `counter/0/ {"lastId":1}`,
	), 0, "")
	if text := string(got); err != nil || !strings.Contains(text, "= 1e30]") || !strings.Contains(text, base64.StdEncoding.EncodeToString(guid[:])) {
		t.Errorf("got error %v and\n%s", err, got)
	}
}

func TestEmptyMetadataIsExportedIfItDistinguishesTwoIDs(t *testing.T) {
	for subject, want := range map[string]int{"a&b": 2, "other": 0} {
		got, _, err := encode(records(
			derivedGUID, version, strings.Replace(derivedGUID, "/1/", "/2/", 1), `counter/0/ {"lastId":2}`,
			"version/2/"+subject+` {"id":2,"ts":6,"emptyMetadata":true}`, `version/1/shared {"id":2,"ts":7}`,
		), 0, "")
		if err != nil || strings.Count(string(got), `"metadata":{}`) != want {
			t.Errorf("subject %s: want %d versions with empty metadata, got error %v and\n%s", subject, want, err, got)
		}
	}
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestTheOutputIsNotHeldInMemory(t *testing.T) {
	log := records(derivedGUID, `counter/0/ {"lastId":1}`)
	for i := range 5000 {
		log = append(log, records(fmt.Sprintf(`version/1/s%d {"id":1}`, i))...)
	}
	var total, largest int
	_, err := Encode(writerFunc(func(p []byte) (int, error) {
		total, largest = total+len(p), max(largest, len(p))
		return len(p), nil
	}), log, 0, "")
	if err != nil || total == 0 || largest > total/10 {
		t.Errorf("the largest write has %d of %d bytes; error %v", largest, total, err)
	}
}

func TestAFailedWriteIsAnError(t *testing.T) {
	full := writerFunc(func([]byte) (int, error) { return 0, io.ErrShortWrite })
	_, err := Encode(full, records(derivedGUID, version, `counter/0/ {"lastId":1}`), 0, "")
	if !errors.Is(err, io.ErrShortWrite) {
		t.Errorf("got error %v", err)
	}
}
