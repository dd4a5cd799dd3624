package offline

import (
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/registry/state"
)

// registryRecord decodes a record of __schema_registry. Its value is JSON, so it is checked and printed as it is.
func registryRecord(r record.Record) item {
	key, known, err := state.ParseKey(r.Key)
	if !known {
		return undecodedKey(r.Key, err)
	}
	var fields []field
	switch {
	case key.Kind == state.KindSchema:
		fields = []field{{"id", key.Number}}
	case key.Kind == state.KindVersion:
		fields = []field{{"subject", key.Subject}, {"version", key.Number}}
	case key.Subject != state.Global:
		fields = []field{{"subject", key.Subject}}
	}
	kind := "registry-" + string(key.Kind)
	if r.Value == nil {
		return item{kind: kind + "-deleted", fields: fields}
	}
	if _, err := new(state.State).Apply(coordinator.Record{Key: r.Key, Value: r.Value}); err != nil {
		kind, fields = "unreadable", append(fields, field{"error", err.Error()})
	}
	return item{kind: kind, fields: append(fields, bytesFields("value", r.Value)...)}
}
