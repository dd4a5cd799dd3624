package mirrors

import (
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// The states of a mirror's schemas, besides Paused.
const (
	schemasCopying = "copying"
	schemasNone    = "none"
	schemasOff     = "off"
	schemasCutOver = "cut-over"
)

// Schemas is the state of the copy of the source's schema registry.
type Schemas struct {
	State     string   `json:"state"`
	Topic     string   `json:"topic,omitempty"` // in which the source stores them
	LagMillis *int64   `json:"lagMs"`           // nil if unknown; after the cutover, the last known one
	Subjects  int32    `json:"subjects"`        // that follow the source
	Versions  int32    `json:"versions"`
	Reason    string   `json:"reason,omitempty"` // why the copy is off, or makes no progress
	Conflicts []string `json:"conflicts"`
	Notes     []string `json:"notes"`
}

func schemasOf(status *mirrorv1.SchemaStatus) *Schemas {
	if status == nil {
		return nil
	}
	s := &Schemas{
		State: enumName(status.GetState(), "STATE_"), Topic: status.GetTopic(), Subjects: status.GetSubjects(), Versions: status.GetVersions(),
		Reason: string(status.GetReason()), Conflicts: Texts(status.GetConflicts()), Notes: Texts(status.GetNotes()),
	}
	if status.GetLagMs() >= 0 {
		s.LagMillis = new(status.GetLagMs())
	}
	return s
}

// Texts converts the strings that a response has as bytes. The result is not nil.
func Texts(list [][]byte) []string {
	converted := make([]string, len(list))
	for i, text := range list {
		converted[i] = string(text)
	}
	return converted
}

// Exist reports whether the source is known to have schemas, or may have some that are not copied. s may be nil.
func (s *Schemas) Exist() bool {
	return s != nil && (s.Topic != "" || len(s.Notes) > 0 || s.LagMillis == nil)
}

// Failures returns why schemas are missing from a running copy. s may be nil.
func (s *Schemas) Failures() []string {
	switch {
	case s == nil || s.State != schemasCopying:
		return nil
	case s.Reason != "":
		return append([]string{s.Reason}, s.Conflicts...)
	}
	return s.Conflicts
}

// Unknown reports whether a running copy has neither a failure nor a complete comparison, as while the registry is offline. s may be nil.
func (s *Schemas) Unknown() bool {
	return s != nil && s.State == schemasCopying && s.LagMillis == nil && len(s.Failures()) == 0
}

// Summary returns the state in one line, without the conflicts and notes.
func (s *Schemas) Summary() string {
	lag := "unknown"
	if s.LagMillis != nil {
		lag = (time.Duration(*s.LagMillis) * time.Millisecond).Truncate(time.Second).String()
	}
	switch {
	case s.State == schemasOff:
		return "not copied: " + s.Reason
	case s.State == schemasNone && len(s.Notes) > 0:
		return "none are visible in the source"
	case s.State == schemasNone:
		return "the source has none"
	case s.State == schemasCutOver && s.Reason != "" && s.LagMillis == nil:
		return "writable since the cutover, but no complete copy is known: " + s.Reason
	case s.State == schemasCutOver:
		return "writable since the cutover; last known lag time " + lag
	case s.State == Paused:
		return Paused + "; lag time " + lag
	case s.Reason != "":
		return fmt.Sprintf("lag time %s: %s", lag, s.Reason)
	case s.LagMillis == nil:
		return "no complete copy is known"
	}
	return fmt.Sprintf("%s with %s, from the source's %s; lag time %s",
		client.Plural(s.Subjects, "read-only subject"), client.Plural(s.Versions, "version"), s.Topic, lag)
}
