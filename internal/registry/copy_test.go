package registry

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/schemacopy"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// copyTopic copies records of the form "KIND SUBJECT VALUE", and returns the warnings. Record n has the timestamp n.
func (r *rig) copyTopic(records ...string) string {
	r.t.Helper()
	log := schemalog.New()
	for i, line := range records {
		parts := strings.SplitN(line, " ", 3)
		key := fmt.Appendf(nil, `{"keytype":%q,"subject":%q,"version":1}`, parts[0], parts[1])
		log.Apply(schemalog.Record{Millis: int64(i + 1), Key: key, Value: []byte(parts[2])})
	}
	server := httptest.NewServer(r.server)
	defer server.Close()
	destination, err := subjects.New(server.URL, subjects.Access{})
	if err != nil {
		r.t.Fatal(err)
	}
	defer destination.Close()
	plan, err := schemacopy.PrepareFromLog(r.t.Context(), log, state.ExplicitGUID, destination)
	if err == nil {
		err = plan.Apply(r.t.Context(), destination)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	return strings.Join(plan.Warnings, "\n")
}

func TestARegistrationWithTheSameIDDoesNotMakeACopyARepetition(t *testing.T) {
	topic := []string{
		`SCHEMA a {"id":1,"schema":"\"int\""}`, `CONFIG  {"compatibilityLevel":"FULL"}`, `CONFIG a {"compatibilityLevel":"NONE"}`,
		`CONFIG other {"alias":"a"}`, `SCHEMA b {"id":2,"schema":"\"long\""}`,
	}
	for _, records := range [][]string{topic, topic[:4]} { // without an import, only the reservation shows the first copy
		r := newRig(t)
		r.want("POST /subjects/a/versions "+body(`"int"`), `{"id":1}`)
		if warnings := r.copyTopic(records...); warnings != "" {
			t.Errorf("the first copy warns: %s", warnings)
		}
		r.want("GET /config", `{"compatibilityLevel":"FULL"}`)
		r.want("GET /config/other", `{"alias":"a"}`)
		r.want("DELETE /config/a", `{"compatibilityLevel":"NONE"}`)
		if warnings := r.copyTopic(records...); !strings.Contains(warnings, "not repeating the copy of compatibility=NONE") {
			t.Errorf("the second copy warns: %s", warnings)
		}
	}

	r := newRig(t) // release 0.4.0 copies like this
	r.want(`PUT /mode {"mode":"IMPORT"}`, `{}`)
	r.want(`POST /subjects/a/versions {"id":1,"schema":"\"int\""}`, `{"id":1}`)
	r.want(`PUT /mode {"mode":"READWRITE"}`, `{}`)
	if warnings := r.copyTopic(topic...); !strings.Contains(warnings, "not repeating") {
		t.Errorf("a copy after an import warns: %s", warnings)
	}
}

func TestACopyRecordsHowFarItHasRead(t *testing.T) {
	r := newRig(t)
	r.copyTopic(`SCHEMA b {"id":1,"schema":"\"int\""}`, `SCHEMA a {"id":2,"schema":"\"long\""}`)
	source := []*schemalog.Version{{Subject: "b", Schema: &schemalog.Schema{ID: 1}}}
	if current, err := r.store.Read(t.Context()); err != nil || current.LastCopyMillis(source) != 2 {
		t.Errorf("got %d and %v, want the timestamp of the last version", current.LastCopyMillis(source), err)
	}
}

func TestARepeatedCopyDeletesAVersionThatTheSourceStillReferences(t *testing.T) {
	topic := []string{
		`SCHEMA address {"id":1,"schema":"{\"type\":\"fixed\",\"name\":\"A\",\"size\":1}"}`,
		`SCHEMA order {"id":2,"schema":"[\"A\"]","references":[{"name":"A","subject":"address","version":1}]}`,
	}
	r := newRig(t)
	r.copyTopic(topic...)
	r.copyTopic(append(topic, strings.Replace(topic[0], `"id":1`, `"id":1,"deleted":true`, 1))...)
	r.want("GET /subjects", `["order"]`)
	r.want("GET /mode/address?defaultToGlobal=true", `{"mode":"READWRITE"}`)
}
