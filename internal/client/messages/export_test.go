package messages

import (
	"bytes"
	"encoding/csv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func export(t *testing.T, format, value string, outcome Outcome) *bytes.Buffer {
	t.Helper()
	var out bytes.Buffer
	if err := must(NewExporter(&out, format))(Record{kgo.StringRecord(value), outcome}, withValue(value)); err != nil {
		t.Fatal(err)
	}
	return &out
}

func TestCellsAreNeverFormulas(t *testing.T) {
	for value, want := range map[string]string{
		"=1+1": "'=1+1", "+1": "'+1", "-1+1": "'-1+1", "@A1": "'@A1", "\t =1": "\t '=1", "＝1": "'＝1", "a;=1": "a;'=1", "a\n=1": "a\n'=1",
		"-12.5": "-12.5", "a=b": "a=b", `{"a":"\u00fc",  "b":-1}`: `{"a":"ü",  "b":-1}`, "\xff": "ff",
	} {
		if rows := must(csv.NewReader(export(t, "csv", value, Committed)).ReadAll()); rows[0][6] != "value" || rows[1][6] != want {
			t.Errorf("%q: got %q, want %q", value, rows[1], want)
		}
	}
}

func TestExportsCannotCommitAbortedRecords(t *testing.T) {
	for _, outcome := range []Outcome{Aborted, Pending} {
		if raw := export(t, "", "x", outcome); raw.Len() > 0 {
			t.Errorf("exported the %s record %s", outcome, raw)
		}
		decoded := export(t, "jsonl", "{\n\"a\": 1}", outcome)
		if want := `"value":{"a":1},"transaction":"` + string(outcome); !strings.Contains(decoded.String(), want) {
			t.Errorf("got %s, want %s", decoded, want)
		}
		if _, err := NewJSONReader(decoded).Next(); err == nil || !strings.Contains(err.Error(), "export the original bytes") {
			t.Errorf("reading a decoded export: %v", err)
		}
	}
}
