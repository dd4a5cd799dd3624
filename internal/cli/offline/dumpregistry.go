package offline

import (
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/schemas"
	"github.com/chronik-stream/chronik/internal/record"
)

// registryRecord decodes a record of __schema_registry. Its value is JSON, so it is checked and printed as it is.
func registryRecord(r record.Record) item {
	key, known, err := schemas.ParseKey(r.Key)
	if !known {
		return undecodedKey(r.Key, err)
	}
	var fields []field
	switch {
	case key.Kind == schemas.KindSchema:
		fields = []field{{"id", key.Number}}
	case key.Kind == schemas.KindVersion:
		fields = []field{{"subject", key.Subject}, {"version", key.Number}}
	case key.Subject != schemas.Global:
		fields = []field{{"subject", key.Subject}}
	}
	kind := "registry-" + string(key.Kind)
	if r.Value == nil {
		return item{kind: kind + "-deleted", fields: fields}
	}
	if _, err := new(schemas.State).Apply(coordinator.Record{Key: r.Key, Value: r.Value}); err != nil {
		kind, fields = "unreadable", append(fields, field{"error", err.Error()})
	}
	return item{kind: kind, fields: append(fields, bytesFields("value", r.Value)...)}
}
