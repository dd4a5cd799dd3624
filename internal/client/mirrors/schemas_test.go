package mirrors

import (
	"testing"

	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestACutoverReportsSchemasThatMayBeMissing(t *testing.T) {
	const cutOver = mirrorv1.SchemaStatus_STATE_CUT_OVER
	for want, status := range map[string]*mirrorv1.SchemaStatus{
		"writable since the cutover; last known lag time 7s":                {State: cutOver, Topic: "_schemas", LagMs: 7500, Reason: []byte("down")},
		"writable since the cutover, but no complete copy is known: denied": {State: cutOver, LagMs: -1, Reason: []byte("denied")},
		"writable since the cutover; last known lag time unknown":           {State: cutOver, LagMs: -1}, // after a restart
		"paused; lag time 7s":      {State: mirrorv1.SchemaStatus_STATE_PAUSED, Topic: "_schemas", LagMs: 7500},
		"paused; lag time unknown": {State: mirrorv1.SchemaStatus_STATE_PAUSED, LagMs: -1},
		"not copied: excluded":     {State: mirrorv1.SchemaStatus_STATE_OFF, LagMs: -1, Reason: []byte("excluded")},
		"":                         {State: cutOver, LagMs: 7500, Reason: []byte("down")}, // the source had none
	} {
		var got string
		if s := schemasOf(status); s.Exist() {
			got = s.Summary()
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
