package schemacopy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

func TestASubjectBeyondTheLimitKeepsItsNewestVersions(t *testing.T) {
	from, to := newSnapshot(), newSnapshot()
	to.setRetired(map[int]string{})
	var versions []subjects.Entry
	for number := 1; number <= schema.MaxVersions+2; number++ {
		v := avroVersion("a", number, fmt.Sprintf(`{"type":"fixed","name":"F","size":%d}`, number))
		v.Type, v.Number = "AVRO", number
		versions = append(versions, subjects.Entry{Version: v})
	}
	from.put(subject{name: "a", config: subjects.Config{}, versions: versions})
	p := newPlan(from, to)
	if len(p.Imports) != schema.MaxVersions || p.Imports[0].Number != 3 || !strings.Contains(fmt.Sprint(p.Omitted), "from 1 to 2,") {
		t.Errorf("the plan imports %d versions from %d on, and omits %v", len(p.Imports), p.Imports[0].Number, p.Omitted)
	}
}
