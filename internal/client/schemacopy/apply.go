package schemacopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

// placeholder is the subject that briefly holds a reserved ID. The API has no other way to advance the counter.
const placeholder = schema.PlaceholderSubject

// Apply writes a plan to the destination, and then verifies that the destination matches what was read from the source.
// Only the subjects that change are in the mode IMPORT meanwhile, so the others remain writable.
func (p *Plan) Apply(ctx context.Context, destination *subjects.Client) error {
	if len(p.Conflicts) > 0 {
		return errors.New("the plan has conflicts")
	}
	switch err := p.reserveID(ctx, destination); {
	case err != nil && p.ReservedID == 0:
		return fmt.Errorf("cannot finish the ID reservation of an earlier copy: %w", err)
	case err != nil:
		return fmt.Errorf("cannot reserve ID %d: %w", p.ReservedID, err)
	}
	if p.Empty() {
		p.warnOfDerivedGUIDs(p.to)
		return cmp.Or(p.closeJournal(ctx, destination, nil), p.finishIncomplete(ctx, destination))
	}
	// These come first, because a copy from a topic keeps the global level once the destination has some of its versions.
	if err := p.writeSettings(ctx, destination, subjects.Global); err != nil {
		return fmt.Errorf("cannot configure %s: %w", describe(subjects.Global), err)
	}
	changed := p.changedSubjects()
	if err := p.openJournal(ctx, destination, changed); err != nil {
		return err
	}
	for _, name := range changed {
		if err := p.beginImport(ctx, destination, name); err != nil {
			return err
		}
	}
	if err := p.deleteAheadOfReferrers(ctx, destination); err != nil {
		return err
	}
	if err := p.writeVersions(ctx, destination); err != nil {
		return err
	}
	for _, name := range changed {
		if err := p.writeSettings(ctx, destination, name); err != nil {
			return fmt.Errorf("cannot configure %s: %w", describe(name), err)
		}
	}
	if err := p.closeJournal(ctx, destination, changed); err != nil {
		return err
	}
	if err := p.writeRetired(ctx, destination); err != nil {
		return err
	}
	p.Settings = slices.DeleteFunc(p.Settings, func(s Setting) bool { return len(s.Config) == 0 && s.Mode == "" })
	err := p.finishIncomplete(ctx, destination)
	if errors.Is(err, ErrIncomplete) && p.to.retired == nil { // another product can also drop parts of what it has accepted
		_, errRead := p.readLosses(ctx, destination)
		return cmp.Or(errRead, err)
	}
	if err != nil {
		return err
	}
	return p.verify(ctx, destination)
}

// beginImport puts a subject into the mode IMPORT, or omits it if the destination rejects that.
func (p *Plan) beginImport(ctx context.Context, destination *subjects.Client, name string) error {
	if err := destination.SetMode(ctx, name, subjects.Import, true); err != nil {
		if !isRejection(err) {
			return fmt.Errorf("cannot set the mode IMPORT for %s: %w", describe(name), err)
		}
		p.Omitted = append(p.Omitted, fmt.Errorf("%s: %w", describe(name), err))
		p.omit(name)
	}
	if err := p.suspendNormalization(ctx, destination, name); err != nil {
		return fmt.Errorf("cannot configure %s: %w", describe(name), err)
	}
	return nil
}

// finishIncomplete returns an error if anything was omitted. Records have the IDs of those versions too, so it first keeps the
// destination from assigning them to other schemas.
func (p *Plan) finishIncomplete(ctx context.Context, destination *subjects.Client) error {
	if len(p.Omitted) == 0 {
		return nil
	}
	p.Imports = slices.DeleteFunc(p.Imports, func(v subjects.Entry) bool { return p.absent[keyOf(v)] })
	highest := max(p.to.maxID, p.ReservedID)
	for _, v := range p.Imports {
		highest = max(highest, v.ID)
	}
	if p.from.maxID > highest {
		p.ReservedID = p.from.maxID
		if err := p.reserveID(ctx, destination); err != nil {
			return fmt.Errorf("cannot reserve ID %d: %w", p.ReservedID, err)
		}
	}
	return ErrIncomplete
}

// ErrIncomplete means that the destination lacks what Plan.Omitted describes. Everything else was copied.
var ErrIncomplete = errors.New("the copy is incomplete, but the destination has everything that it has not skipped")

// isRejection reports whether an error concerns only the content of one request, so that the copy can continue. A full
// destination must interrupt it instead, because the repetition of a finished copy adds no settings.
func isRejection(err error) bool {
	if e, ok := errors.AsType[*subjects.Error](err); ok && strings.HasPrefix(e.Message, "The registry has reached registry.max.bytes=") {
		return false
	}
	return slices.Contains([]int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity}, subjects.Status(err))
}

// omit removes a subject from the plan.
func (p *Plan) omit(name string) {
	for _, v := range p.Imports {
		if v.Subject == name {
			p.absent[keyOf(v)] = true
		}
	}
	isOmitted := func(v subjects.Entry) bool { return v.Subject == name }
	p.Imports, p.Deletions = slices.DeleteFunc(p.Imports, isOmitted), slices.DeleteFunc(p.Deletions, isOmitted)
	p.Settings = slices.DeleteFunc(p.Settings, func(s Setting) bool { return s.Subject == name })
	delete(p.from.subjects, name)
}

func (p *Plan) omitVersion(v subjects.Entry, cause error) {
	p.absent[keyOf(v)] = true
	p.Omitted = append(p.Omitted, fmt.Errorf("%v (ID %d): %w", keyOf(v), v.ID, cause))
	p.Deletions = slices.DeleteFunc(p.Deletions, func(other subjects.Entry) bool { // also of the versions that it replaces
		return other.Subject == v.Subject && other.ID == v.ID && other.Number <= v.Number
	})
}

func (p *Plan) changedSubjects() []string {
	changed := map[string]bool{}
	for _, v := range slices.Concat(p.Imports, p.Deletions) {
		changed[v.Subject] = true
	}
	for _, s := range p.Settings {
		changed[s.Subject] = true
	}
	delete(changed, subjects.Global)
	return slices.Sorted(maps.Keys(changed))
}

func (p *Plan) writeVersions(ctx context.Context, destination *subjects.Client) error {
	for _, s := range p.Settings { // a reference may name an alias
		if alias, ok := s.Config["alias"]; ok && len(p.from.subjects[s.Subject].versions) == 0 {
			if err := p.configure(ctx, destination, s.Subject, subjects.Config{"alias": alias}); err != nil {
				return fmt.Errorf("cannot configure %s: %w", describe(s.Subject), err)
			}
		}
	}
	for _, v := range p.Imports {
		if p.omitDependent(v) {
			continue
		}
		if err := p.importVersion(ctx, destination, v); isRejection(err) {
			p.omitVersion(v, err)
		} else if err != nil {
			return fmt.Errorf("cannot import %v: %w", keyOf(v), err)
		}
	}
	err := p.recheckRelease(ctx, destination)
	if err != nil {
		return err
	}
	var deleted []subjects.Entry
	for _, v := range p.Deletions { // Chronik has imported some as deleted, and no longer finds them
		switch err := p.softDelete(ctx, destination, v); {
		case isRejection(err):
			p.Omitted = append(p.Omitted, fmt.Errorf("the deletion of %v: %w", keyOf(v), err))
		case err != nil && !subjects.IsNotFound(err):
			return fmt.Errorf("cannot soft-delete %v: %w", keyOf(v), err)
		default:
			deleted = append(deleted, v)
		}
	}
	p.Deletions = deleted
	return nil
}

// importVersion keeps at least the ID of a version whose GUID had another meaning in the destination. A GUID covers only the numbers
// of the referenced versions, which other registries reuse after a permanent deletion.
func (p *Plan) importVersion(ctx context.Context, destination *subjects.Client, v subjects.Entry) error {
	v.References = p.from.respell(v)
	err := destination.Import(ctx, v, p.from.readMillis)
	if !isRejection(err) || !p.to.hasRetired(v.GUID) {
		return err
	}
	guid := v.GUID
	v.GUID = ""
	if err := destination.Import(ctx, v, p.from.readMillis); err != nil {
		return err
	}
	p.Warnings = append(p.Warnings, fmt.Sprintf("%v (ID %d) gets another GUID, because %s belongs to a permanently deleted schema "+
		"in the destination; records that have the GUID instead of the ID do not decode", keyOf(v), v.ID, guid))
	return nil
}

// configure writes settings. It drops those that the destination rejects from the plan, with a warning, because a source
// that has stopped cannot be corrected.
func (p *Plan) configure(ctx context.Context, destination *subjects.Client, name string, config subjects.Config) error {
	if len(config) == 0 {
		return nil
	}
	if err := destination.UpdateConfig(ctx, name, config); !isRejection(err) {
		return err
	}
	for _, setting := range slices.Sorted(maps.Keys(config)) {
		err := destination.UpdateConfig(ctx, name, subjects.Config{setting: config[setting]})
		if isRejection(err) {
			p.Warnings = append(p.Warnings, fmt.Sprintf("not copying %s of %s: %v", setting, describe(name), err))
			p.dropSetting(name, setting)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (p *Plan) dropSetting(name, setting string) {
	delete(p.from.subjects[name].config, setting)
	for _, s := range p.Settings {
		if s.Subject == name {
			delete(s.Config, setting)
		}
	}
}

// writeSettings writes all settings of a subject, because deleting its last version may have removed them.
func (p *Plan) writeSettings(ctx context.Context, destination *subjects.Client, name string) error {
	if name == subjects.Global {
		if len(p.Settings) == 0 || p.Settings[0].Subject != name {
			return nil
		}
		return p.configure(ctx, destination, name, p.Settings[0].Config)
	}
	source, included := p.from.subjects[name]
	if !included {
		return nil
	}
	if err := p.resumeNormalization(ctx, destination, name); err != nil {
		return err
	}
	if err := p.configure(ctx, destination, name, source.config); err != nil {
		return err
	}
	return p.writeMode(ctx, destination, name)
}

// writeMode ends the mode IMPORT of a subject. Like configure, it drops a mode that the destination rejects.
func (p *Plan) writeMode(ctx context.Context, destination *subjects.Client, name string) error {
	mode := p.finalMode(name)
	err := destination.SetMode(ctx, name, mode, true)
	if !isRejection(err) || mode == "" {
		return err
	}
	p.Warnings = append(p.Warnings, fmt.Sprintf("not copying the mode %s of %s: %v", mode, describe(name), err))
	source := p.from.subjects[name]
	source.mode = ""
	p.from.subjects[name] = source
	for i, s := range p.Settings {
		if s.Subject == name {
			p.Settings[i].Mode = ""
		}
	}
	return destination.SetMode(ctx, name, p.finalMode(name), true)
}

// reserveID imports and deletes a schema with the reserved ID. It also removes the remains of an earlier attempt.
func (p *Plan) reserveID(ctx context.Context, destination *subjects.Client) error {
	remove := func() error {
		for _, permanent := range []bool{false, true} {
			if _, err := destination.DeleteSubject(ctx, placeholder, permanent); err != nil && !subjects.IsNotFound(err) {
				return err
			}
		}
		return destination.SetMode(ctx, placeholder, "", false)
	}
	if _, remains := p.to.subjects[placeholder]; remains {
		if err := remove(); err != nil {
			return err
		}
	}
	if remains := p.to.subjects[schema.ReservedSubject]; remains.mode == subjects.Import {
		for _, v := range remains.versions {
			if err := hideReservation(ctx, destination, v.Number); err != nil {
				return err
			}
		}
		if err := destination.SetMode(ctx, schema.ReservedSubject, "", false); err != nil {
			return err
		}
	}
	if p.ReservedID == 0 {
		return nil
	}
	if p.to.retired != nil {
		return cmp.Or(p.importReservation(ctx, destination, placeholder), remove())
	}
	// A registry that does not report its deleted IDs may also forget them.
	if err := p.importReservation(ctx, destination, schema.ReservedSubject); err != nil {
		return err
	}
	if err := hideReservation(ctx, destination, p.ReservedID); err != nil {
		return err
	}
	return destination.SetMode(ctx, schema.ReservedSubject, "", false)
}

// hideReservation soft-deletes a version of the reserved subject. To delete a whole subject, Confluent visits each number up to the
// highest version, which can block it for minutes, also at each later start.
func hideReservation(ctx context.Context, destination *subjects.Client, number int) error {
	_, err := destination.DeleteVersion(ctx, schema.ReservedSubject, number, false)
	if subjects.IsNotFound(err) {
		return nil
	}
	return err
}

// importReservation adds the reserved ID to a subject. The ID is also the version's number, which no earlier reservation has.
func (p *Plan) importReservation(ctx context.Context, destination *subjects.Client, subject string) error {
	if err := destination.SetMode(ctx, subject, subjects.Import, true); err != nil {
		return err
	}
	text := schema.Reservation(p.ReservedID)
	v := subjects.Version{Subject: subject, Number: p.ReservedID, ID: p.ReservedID, Schema: subjects.Schema{Text: text}}
	return destination.Import(ctx, subjects.Entry{Version: v}, 0)
}

// readLosses reads the destination after the writes, and reports the GUIDs, rules and settings that it has not stored.
func (p *Plan) readLosses(ctx context.Context, destination *subjects.Client) (*snapshot, error) {
	to, err := readDestination(ctx, destination, p.from)
	if err != nil {
		return nil, err
	}
	p.warnOfDerivedGUIDs(to)
	p.Omitted = append(p.Omitted, p.from.omitDroppedRules(to)...)
	p.omitDroppedSettings(to)
	return to, nil
}

// verify detects a destination that accepts an import, but stores something else.
func (p *Plan) verify(ctx context.Context, destination *subjects.Client) error {
	to, err := p.readLosses(ctx, destination)
	if err != nil {
		return err
	}
	switch rest := newPlan(p.from, to); {
	case len(rest.Conflicts) > 0:
		err = errors.New(rest.Conflicts[0])
	case len(rest.Omitted) > 0:
		err = rest.Omitted[0]
	case len(rest.Imports) > 0:
		err = fmt.Errorf("%v is missing", keyOf(rest.Imports[0]))
	case len(rest.Deletions) > 0:
		err = fmt.Errorf("%v is not soft-deleted", keyOf(rest.Deletions[0]))
	case len(rest.Settings) > 0:
		err = fmt.Errorf("%s has other settings", describe(rest.Settings[0].Subject))
	case len(p.Omitted) > 0:
		return ErrIncomplete
	default:
		return nil
	}
	return fmt.Errorf("the destination differs from the source after the copy: %w", err)
}

// warnOfDerivedGUIDs reports the IDs for which another registry than Chronik has ignored the source's GUID. It includes those of
// earlier copies, which may have been interrupted before this warning.
func (p *Plan) warnOfDerivedGUIDs(to *snapshot) {
	ids := map[int]bool{}
	for k, v := range p.from.versions {
		if to.retired == nil && to.versions[k].ID == v.ID && hasOtherGUID(v, to.versions[k]) {
			ids[v.ID] = true
		}
	}
	if len(ids) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the destination has derived other GUIDs for the schema IDs %s; "+
			"records that have the GUID instead of the ID do not decode there", someIDs(ids)))
	}
}

func someIDs(ids map[int]bool) string {
	var texts []string
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		texts = append(texts, strconv.Itoa(id))
	}
	return client.Some(texts)
}
