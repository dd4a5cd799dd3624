package follower

import (
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

func TestALocalImportEndsTheNoteOfAnOverwrittenID(t *testing.T) {
	r := newReplay("_schemas")
	for i, text := range []string{`"int"`, `"long"`} {
		key := []byte(`{"keytype":"SCHEMA","subject":"s","version":1}`)
		err := r.apply(schemalog.Record{Key: key, Value: fmt.Appendf(nil, `{"id":%d,"schema":%q}`, i+1, text)})
		if err != nil {
			t.Fatal(err)
		}
	}
	local := state.Empty("")
	_, omitted, err := r.result(local)
	if err != nil || len(omitted.Notes) != 1 {
		t.Fatalf("before the import, the notes are %q: %v", omitted.Notes, err)
	}

	// An import that reformats the text derives another GUID than the source.
	imported := `{"guid":"00000000-0000-0000-0000-000000000001","schemaType":"AVRO","schema":"\"int\""}`
	local, err = local.Apply(coordinator.Record{Key: []byte("schema/1/"), Value: []byte(imported)})
	if err != nil {
		t.Fatal(err)
	}
	_, omitted, err = r.result(local)
	if err != nil || len(omitted.Notes) > 0 {
		t.Errorf("after the import, the notes are %q: %v", omitted.Notes, err)
	}
}
