package registry

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/registry/state"
)

func TestAStandbyChangesItsGlobalMode(t *testing.T) {
	r := newRig(t)
	r.unwritable = state.Errorf(state.CodeNotPermitted, "a copy")
	r.want(`PUT /mode {"mode":"READONLY"}`, `{}`)
	r.want("GET /mode", `{"mode":"READONLY"}`)
	r.want("DELETE /mode", `{}`)
	r.want("GET /mode", `{"mode":"READWRITE"}`)
	r.want(`PUT /mode {"mode":"IMPORT"}`, 42205)
	r.want(`PUT /mode/a {"mode":"READONLY"}`, 42205)
	r.want("DELETE /mode?recursive=true", 42205)
}
