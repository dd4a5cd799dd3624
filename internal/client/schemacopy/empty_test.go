package schemacopy

import (
	"crypto/md5"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

func TestACopyToConfluentKeepsOrReportsTheLookupsOfEmptyMetadata(t *testing.T) {
	const owner = `{"properties":{"owner":"me"}}`
	version := func(name string, id int, text, metadata string) subjects.Entry {
		v := avroVersion(name, id, text)
		v.Number, v.Metadata, v.GUID = id, []byte(metadata), schema.GUID(md5.Sum([]byte(text+metadata))).String()
		v.Type = "AVRO"
		return subjects.Entry{Version: v}
	}
	copied, inherited, twin := version("a", 1, `"int"`, "{}"), version("a", 2, `"int"`, owner), version("a", 2, `"int"`, "")
	native := copied
	native.GUID = twin.GUID
	shared := []subjects.Entry{version("b", 1, `"int"`, "{}"), version("b", 3, `"long"`, "")}
	for name, c := range map[string]struct {
		a, b        []subjects.Entry
		kept, warns bool
	}{
		"alone":                    {a: []subjects.Entry{copied}, warns: true},
		"inherited metadata":       {a: []subjects.Entry{copied, inherited}, kept: true},
		"not from Confluent":       {a: []subjects.Entry{native, inherited}, warns: true},
		"no longer inherited":      {a: []subjects.Entry{copied, inherited, version("a", 3, `"long"`, "")}, warns: true},
		"found in another subject": {a: []subjects.Entry{copied, inherited}, b: shared, warns: true},
		"twin":                     {a: []subjects.Entry{copied, twin}, kept: true},
		"twin in another subject":  {a: []subjects.Entry{copied, twin}, b: shared, kept: true, warns: true},
	} {
		from := newSnapshot()
		from.retired = map[int]string{}
		from.put(subject{name: "a", versions: c.a})
		from.put(subject{name: "b", versions: c.b})
		p := newPlan(from, newSnapshot())
		if (len(p.Imports[0].Metadata) > 0) != c.kept || (len(p.Warnings) > 0) != c.warns {
			t.Errorf("%s: metadata %q, warnings %q", name, p.Imports[0].Metadata, p.Warnings)
		}
	}
}
