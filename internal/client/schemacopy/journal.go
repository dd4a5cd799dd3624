package schemacopy

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// The journal holds what an import hides of the destination's settings, so that the repetition of an interrupted copy can restore
// it. The API stores no other free text without an ID, so each entry is a metadata property in the settings of a name without versions.
const journalName, journalSetting = "chronik-schema-copy-journal", "defaultMetadata"

// original is the state of a destination's subject before a copy has set the mode IMPORT.
type original struct {
	Mode      string `json:"mode,omitempty"`
	Normalize bool   `json:"normalize,omitempty"`
	// Settled means that the subject must not get some settings of the topic, because an earlier copy has included it.
	Settled bool `json:"settled,omitempty"`
}

// readJournal returns the encoded original of subjects.
func readJournal(ctx context.Context, c *subjects.Client) (map[string]any, error) {
	config, err := c.Config(ctx, journalName, false)
	if err != nil && !rejectsJournal(err) {
		return nil, &subjectError{journalName, err}
	}
	return journalOf(config), nil
}

func journalOf(config subjects.Config) map[string]any {
	metadata, _ := config[journalSetting].(map[string]any)
	entries, _ := metadata["properties"].(map[string]any)
	return entries
}

// beforeImport returns a subject with the settings that it had before an interrupted copy into its registry.
func (s *snapshot) beforeImport(one subject) subject {
	one.suspended = removeSuspension(one.config)
	var entry original
	encoded, _ := s.journal[one.name].(string)
	if err := json.Unmarshal([]byte(encoded), &entry); err != nil {
		return one
	}
	if one.mode == subjects.Import {
		one.original = entry
	}
	if entry.Normalize && one.config[normalizeSetting] == false { // also if the operator has ended the mode IMPORT
		one.original.Normalize, one.config[normalizeSetting] = true, true
	}
	return one
}

// restoreModes keeps a source from passing on the mode IMPORT of an interrupted copy into it.
func (s *snapshot) restoreModes() {
	for name, one := range s.subjects {
		if one.isUnfinished() {
			one.mode = one.ownMode()
			s.subjects[name] = one
		}
	}
}

// isUnfinished reports whether an interrupted copy has left something to restore.
func (s subject) isUnfinished() bool { return s.suspended || s.original != original{} }

// ownMode returns the mode of a destination's subject, without the mode IMPORT that an interrupted copy leaves behind.
func (s subject) ownMode() string {
	if s.mode == subjects.Import {
		return s.original.Mode
	}
	return s.mode
}

// openJournal records the subjects that are about to enter the mode IMPORT. If the destination does not store the journal, the
// warnings are the only record, so they cannot wait for the end of the copy.
func (p *Plan) openJournal(ctx context.Context, destination *subjects.Client, changed []string) error {
	entries := p.to.originals()
	var unrecorded []string // interrupted subjects, which either had nothing to restore, or have lost it
	for _, name := range changed {
		existing := p.to.subjects[name]
		normalize := p.normalizesImports(name) && len(existing.config) > 0 || existing.original.Normalize
		if entry := (original{existing.ownMode(), normalize, p.from.subjects[name].settled}); entry != (original{}) {
			entries[name] = entry
		}
		if existing.mode == subjects.Import && p.to.journal[name] == nil {
			unrecorded = append(unrecorded, name)
		}
	}
	if len(entries) == 0 && len(unrecorded) > 0 { // only a write shows whether the earlier copy could have a journal
		entries[unrecorded[0]] = original{}
	}
	stored, err := p.writeJournal(ctx, destination, entries)
	if stored || err != nil {
		return err
	}
	p.warnOfMissingJournal(entries, unrecorded)
	if p.FlushWarnings != nil {
		p.FlushWarnings()
	}
	return nil
}

func (p *Plan) warnOfMissingJournal(entries map[string]original, unrecorded []string) {
	warn := func(applies bool, format string, args ...any) {
		if applies {
			p.Warnings = append(p.Warnings, "the destination does not store the settings of "+journalName+"; "+fmt.Sprintf(format, args...))
		}
	}
	warn(len(unrecorded) > 0, "if an interrupted copy has replaced the mode or normalize=true of the subjects %s, "+
		"restore the values in its warnings with 'schema config'", client.Some(unrecorded))
	const remedy = "if this copy is interrupted, repeat it, and then "
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		entry, source := entries[name], p.from.subjects[name]
		warn(entry.Mode != "" && entry.Mode == p.finalMode(name) && entry.Mode != source.mode, remedy+"set the mode %s for %s", entry.Mode, describe(name))
		warn(entry.Normalize && source.config[normalizeSetting] != false, remedy+"set normalize=true for %s", describe(name))
		warn(entry.Settled, remedy+"remove the settings that it has added to %s", describe(name))
	}
}

// closeJournal keeps only the subjects that an earlier copy has left in the mode IMPORT, and that this copy has not included.
func (p *Plan) closeJournal(ctx context.Context, destination *subjects.Client, changed []string) error {
	entries := p.to.originals()
	for _, name := range changed {
		delete(entries, name)
	}
	stored, err := p.writeJournal(ctx, destination, entries)
	if !stored && err == nil {
		p.Warnings = append(p.Warnings, "cannot update the settings of "+journalName+"; remove them, or a later copy can restore outdated settings")
	}
	return err
}

func (s *snapshot) originals() map[string]original {
	entries := map[string]original{}
	for name := range s.journal {
		if entry := s.subjects[name].original; entry != (original{}) {
			entries[name] = entry
		}
	}
	return entries
}

// rejectsJournal reports whether the copy must do without a journal, which it needs only after an interruption.
func rejectsJournal(err error) bool {
	return isRejection(err) || subjects.Status(err) == http.StatusForbidden
}

// writeJournal reads the entries back, because a registry may accept a setting that it does not support.
func (p *Plan) writeJournal(ctx context.Context, destination *subjects.Client, entries map[string]original) (stored bool, err error) {
	properties := map[string]any{}
	for name, entry := range entries {
		encoded, _ := json.Marshal(entry) // it consists of a text and Booleans
		properties[name] = string(encoded)
	}
	switch {
	case sameValue(properties, p.to.journal):
		return true, nil
	case len(properties) == 0:
		err = destination.DeleteConfig(ctx, journalName)
	default:
		err = destination.UpdateConfig(ctx, journalName, subjects.Config{journalSetting: map[string]any{"properties": properties}})
	}
	if rejectsJournal(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("cannot configure %s: %w", describe(journalName), err)
	}
	p.to.journal = properties
	if len(properties) == 0 {
		return true, nil
	}
	found, err := readJournal(ctx, destination)
	return sameValue(properties, found), err
}
