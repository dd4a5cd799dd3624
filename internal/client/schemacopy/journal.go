package schemacopy

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// The journal holds what an import hides of the destination's settings, so that the repetition of an interrupted copy can restore
// it. The API stores no other free text without an ID, so each entry is a metadata property in the settings of a name without versions.
const journalName, journalSetting = "chronik-schema-copy-journal", "defaultMetadata"

// original is the state of a destination's subject before a copy has set the mode IMPORT.
type original struct {
	Mode      string `json:"mode,omitempty"`
	Normalize *bool  `json:"normalize,omitempty"`
	// Settled means that an earlier copy from the topic has written the subject's settings.
	Settled bool `json:"settled,omitempty"`
}

// readJournal ignores the entries of the subjects that have left the mode IMPORT.
func (s *snapshot) readJournal(ctx context.Context, destination *subjects.Client) error {
	config, err := destination.Config(ctx, journalName, false)
	if err != nil && !rejectsJournal(err) {
		return &subjectError{journalName, err}
	}
	metadata, _ := config[journalSetting].(map[string]any)
	s.journal, _ = metadata["properties"].(map[string]any)
	for name, value := range s.journal {
		one := s.subjects[name]
		entry, _ := value.(string)
		if one.mode != subjects.Import || json.Unmarshal([]byte(entry), &one.original) != nil {
			continue
		}
		if one.original.Normalize != nil {
			one.config[normalizeSetting] = *one.original.Normalize
		}
		s.subjects[name] = one
	}
	return nil
}

// ownMode returns the mode of a destination's subject, without the mode IMPORT that an interrupted copy leaves behind.
func (s subject) ownMode() string {
	if s.mode == subjects.Import {
		return s.original.Mode
	}
	return s.mode
}

// openJournal records the subjects that are about to enter the mode IMPORT.
func (p *Plan) openJournal(ctx context.Context, destination *subjects.Client, changed []string) error {
	entries := p.to.originals()
	for _, name := range changed {
		existing := p.to.subjects[name]
		entry := original{Mode: existing.ownMode(), Settled: p.from.subjects[name].settled}
		if normalize, isSet := existing.config[normalizeSetting].(bool); isSet && p.to.retired == nil && !existing.hasOnlySuspension() {
			entry.Normalize = &normalize
		}
		entries[name] = entry
	}
	return p.writeJournal(ctx, destination, entries)
}

// closeJournal keeps only the subjects that an earlier copy has left in the mode IMPORT, and that this copy has not included.
func (p *Plan) closeJournal(ctx context.Context, destination *subjects.Client, changed []string) error {
	entries := p.to.originals()
	for _, name := range changed {
		delete(entries, name)
	}
	return p.writeJournal(ctx, destination, entries)
}

func (s *snapshot) originals() map[string]original {
	entries := map[string]original{}
	for name := range s.journal {
		entries[name] = s.subjects[name].original
	}
	return entries
}

// rejectsJournal reports whether the copy must do without a journal, which it needs only after an interruption.
func rejectsJournal(err error) bool {
	return isRejection(err) || subjects.Status(err) == http.StatusForbidden
}

func (p *Plan) writeJournal(ctx context.Context, destination *subjects.Client, entries map[string]original) (err error) {
	properties := map[string]any{}
	for name, entry := range entries {
		if entry != (original{}) {
			encoded, _ := json.Marshal(entry) // it consists of a text and Booleans
			properties[name] = string(encoded)
		}
	}
	switch {
	case sameValue(properties, p.to.journal):
	case len(properties) == 0:
		err = destination.DeleteConfig(ctx, journalName)
	default:
		err = destination.UpdateConfig(ctx, journalName, subjects.Config{journalSetting: map[string]any{"properties": properties}})
	}
	if err != nil && !rejectsJournal(err) {
		return fmt.Errorf("cannot configure %s: %w", describe(journalName), err)
	}
	p.to.journal = properties
	return nil
}
