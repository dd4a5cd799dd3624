package history

import (
	"fmt"
	"time"
)

const (
	missingSchema   anomaly = "missing schema"         // a node does not know an acknowledged registration
	ambiguousID     anomaly = "ambiguous ID"           // an ID was returned for two schemas
	incompatible    anomaly = "incompatible versions"  // a version cannot read the data of its predecessor
	returnedSchema  anomaly = "returned schema"        // a schema is readable after its permanent deletion
	invalidStored   anomaly = "invalid record"         // a validated topic holds a record with another subject's schema
	validRejected   anomaly = "rejected valid record"  // a record with an acknowledged schema got INVALID_RECORD
	unexpectedReply anomaly = "unexpected HTTP status" // a response that no fault explains
)

// testSchema describes an Avro record with one field, which has a default. Two of them are incompatible exactly if they
// have the same field with different types.
type testSchema struct {
	serial      int64 // makes each schema unique
	field, kind string
}

func (s testSchema) conflicts(other testSchema) bool {
	return s.field == other.field && s.kind != other.kind
}

// registration is a schema that the registry has acknowledged under a subject.
type registration struct {
	subject string
	id      int
	schema  testSchema
	// The moments at which a deletion was requested, and at which the permanent deletion was acknowledged.
	softDeleting, hardDeleting, hardDeleted time.Time
}

// schemaRead is a read of a registration that started after the acknowledgment.
type schemaRead struct {
	of                  *registration
	node                string
	bySubject           bool // else by ID
	found               bool
	requested, received time.Time
}

// meaning is a schema that any response has paired with an ID.
type meaning struct {
	id     int
	schema testSchema
}

// registryHistory is what the clients of a schema registry saw, and what it held in the end.
type registryHistory struct {
	registrations []*registration
	reads         []schemaRead
	meanings      []meaning
	versions      []testSchema // of the evolving subject, oldest first
	found         []finding    // what needs no comparison with other operations
}

func (h *registryHistory) check() []finding {
	found := append([]finding(nil), h.found...)
	report := func(a anomaly, format string, args ...any) {
		found = append(found, finding{a, fmt.Sprintf(format, args...)})
	}
	first := map[int]testSchema{}
	for _, m := range h.meanings {
		if s, ok := first[m.id]; !ok {
			first[m.id] = m.schema
		} else if s != m.schema {
			report(ambiguousID, "ID %d stands for %+v and for %+v", m.id, s, m.schema)
		}
	}
	for _, r := range h.reads {
		if a := r.check(); a != "" {
			report(a, "ID %d of subject %s, read by subject: %t, through %s between %s and %s",
				r.of.id, r.of.subject, r.bySubject, r.node, r.requested.Format("04:05.000"), r.received.Format("04:05.000"))
		}
	}
	for i := 1; i < len(h.versions); i++ {
		if h.versions[i].conflicts(h.versions[i-1]) {
			report(incompatible, "%+v follows %+v", h.versions[i], h.versions[i-1])
		}
	}
	return found
}

func (r schemaRead) check() anomaly {
	deleting := r.of.hardDeleting // a soft-deleted schema stays readable by ID
	if r.bySubject {
		deleting = r.of.softDeleting
	}
	switch {
	case !r.found && (deleting.IsZero() || r.received.Before(deleting)):
		return missingSchema
	case r.found && !r.of.hardDeleted.IsZero() && !r.requested.Before(r.of.hardDeleted):
		return returnedSchema
	}
	return ""
}
