package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestPromotionsWaitForSchemas(t *testing.T) {
	const copying = mirrorv1.SchemaStatus_STATE_COPYING
	for _, c := range []struct {
		status *mirrorv1.SchemaStatus
		want   string
	}{
		{nil, "<nil>"},
		{&mirrorv1.SchemaStatus{State: copying, LagMs: 900}, "<nil>"},
		{&mirrorv1.SchemaStatus{State: mirrorv1.SchemaStatus_STATE_OFF, LagMs: -1, Reason: []byte("excluded")}, "<nil>"},
		{&mirrorv1.SchemaStatus{State: copying, LagMs: -1}, "waiting"},
		{&mirrorv1.SchemaStatus{State: mirrorv1.SchemaStatus_STATE_NONE, LagMs: QuietPeriod.Milliseconds()}, "waiting"},
		{&mirrorv1.SchemaStatus{State: copying, Reason: []byte("denied")}, "cannot copy the schemas: denied"},
		{&mirrorv1.SchemaStatus{State: copying, Conflicts: [][]byte{{'x'}}}, "conflict with local ones"},
	} {
		if got := fmt.Sprint(SchemasBehind(c.status)); !strings.Contains(got, c.want) {
			t.Errorf("%v: got %q, want %q", c.status, got, c.want)
		}
	}
}

func TestValidationIsCopiedOnlyIfItWorksHere(t *testing.T) {
	const validation, strategy = "confluent.value.schema.validation", "confluent.value.subject.name.strategy"
	const known = "io.confluent.kafka.serializers.subject.RecordNameStrategy"
	for _, c := range []struct {
		strategy     string
		serves       bool
		copied, note string
	}{
		{known, true, validation + " " + strategy, ""},
		{known, false, "", "no broker here has registry.listeners"},
		{"com.example.Strategy", true, "", "lacks its subject name strategy"},
	} {
		values, _ := Configs(map[string]Setting{validation: {"true", OriginTopic}, strategy: {c.strategy, OriginTopic}})
		notes := strings.Join(AdaptValidation(values, c.serves), "\n")
		delete(values, "retention.ms")
		copied := strings.Join(slices.Sorted(maps.Keys(values)), " ")
		if copied != c.copied || (notes == "") != (c.note == "") || !strings.Contains(notes, c.note) {
			t.Errorf("%+v: copied %q with the notes %q", c, copied, notes)
		}
	}
}
