// Package schemalog replays the topic in which Confluent Schema Registry, Karapace and Redpanda store their state, usually _schemas.
//
// Keys and values are JSON objects. The member "keytype" of a key selects the kind of record. Like these registries, a Log
// skips a record that it cannot read.
package schemalog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Global is the subject of the registry's own settings.
const Global = ""

const (
	maxWarnings = 20
	// entryBytes is the approximate memory of a map entry, without its texts.
	entryBytes = 128
)

// Version assigns a schema to a version number of a subject.
type Version struct {
	Subject string
	Number  int32
	Millis  int64 // the timestamp of its record
	Deleted bool
	*Schema
}

// Removal is the reason why a version is gone.
type Removal int

// The reasons.
const (
	Purged      Removal = iota // it was deleted permanently
	Overwritten                // another record has taken its number
)

// Log is the state of a registry's default context. It is not safe for concurrent use.
type Log struct {
	// Configs holds the settings of each subject, by the names under which the API returns them. See Config for those that apply.
	Configs map[string]map[string]any
	// Modes holds the mode of each subject that has one. See Mode for those that apply.
	Modes map[string]string
	// Foreign holds the subjects of named contexts, which have separate IDs.
	Foreign map[string]bool
	// MaxID is the highest ID in any record, including those of versions that were deleted permanently.
	MaxID int32
	// Trimmed is the number of offsets that retention or a deletion has removed from the start of the topic. The reader sets it.
	Trimmed int64
	// Unordered means that several partitions have records, whose order is therefore unknown. Only a copy's reader sets it.
	Unordered bool
	// Holes has the IDs below MaxID whose records may have been at offsets that the topic lacks. Only a copy's reader sets it.
	Holes []int32
	// OnRemove, unless it is nil, receives each schema that loses its last version.
	OnRemove func(*Schema, Removal)
	// OnPurge, unless it is nil, receives each version that is deleted permanently, and the timestamp of the deletion.
	OnPurge func(v *Version, millis int64)
	// OnUnset, unless it is nil, receives each deletion of a subject's settings or mode, even if the log lacks them.
	OnUnset func(subject string, isMode bool)

	subjects         map[string]map[int32]*Version
	schemas          map[int32]*Schema
	withoutID        map[recordKey]*Version
	foreign          map[recordKey]*Version
	maxForeignID     int32
	associations     map[schema.Association]bool
	sharedConfig     map[string]any // of allContexts
	hasGlobalConfig  bool
	duplicates       []*Version          // in the order of their records
	karapaceConfigs  map[string]bool     // the subjects whose settings Karapace has written
	purgedConfigs    map[string]bool     // the subjects whose other settings have outlasted their last version
	lingering        map[int32]bool      // the IDs without a version that Karapace still serves
	purgedMeanings   map[int32]meaning   // of the permanently deleted schemas that have references
	settingBytes     map[recordKey]int64 // what each current CONFIG and MODE record adds to bytes
	sequence         sequence
	millis           int64 // of the record that is being applied
	servedByKarapace bool  // Karapace has written the latest record of a registry
	bytes            int64
	warnings         []warning
	omitted          int // warnings beyond maxWarnings
}

type warning struct {
	text    string
	missing *Schema // unless it is nil, the warning applies only while this schema is not copied
}

// New returns the state of an empty topic.
func New() *Log {
	return &Log{
		Configs: map[string]map[string]any{}, Modes: map[string]string{}, Foreign: map[string]bool{},
		subjects: map[string]map[int32]*Version{}, schemas: map[int32]*Schema{}, karapaceConfigs: map[string]bool{},
		withoutID: map[recordKey]*Version{}, foreign: map[recordKey]*Version{}, lingering: map[int32]bool{},
		settingBytes: map[recordKey]int64{}, associations: map[schema.Association]bool{}, purgedConfigs: map[string]bool{},
		purgedMeanings: map[int32]meaning{},
	}
}

// Versions returns all versions, including the soft-deleted ones, ordered by subject and number.
func (l *Log) Versions() (all []*Version) {
	for _, versions := range l.subjects {
		all = slices.AppendSeq(all, maps.Values(versions))
	}
	return sortedVersions(slices.Values(all))
}

func sortedVersions(versions iter.Seq[*Version]) []*Version {
	return slices.SortedFunc(versions, func(a, b *Version) int {
		return cmp.Or(strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Number, b.Number))
	})
}

// HighestID returns the highest ID that records may have. It includes named contexts, whose IDs Confluent also serves to
// clients that name no context. Each trimmed record may have assigned a further ID, but half of all IDs stay available.
func (l *Log) HighestID() int32 {
	known := max(l.MaxID, l.maxForeignID)
	return max(known, int32(min(int64(known)+l.Trimmed, math.MaxInt32/2)))
}

// Bytes returns an upper estimate of the memory of the state.
func (l *Log) Bytes() int64 {
	return l.bytes + int64(len(l.lingering)+len(l.purgedMeanings))*entryBytes
}

// Warnings describes the records that were skipped or are incomplete.
func (l *Log) Warnings() []string { return l.WarningsFor(func(*Schema) bool { return false }) }

// WarningsFor is Warnings for a destination that may have copied an ID before its version was overwritten.
func (l *Log) WarningsFor(has func(*Schema) bool) (all []string) {
	for _, w := range l.warnings {
		if w.missing == nil || !l.has(w.missing) && !has(w.missing) {
			all = append(all, w.text)
		}
	}
	omitted := l.omitted
	for _, v := range l.duplicates {
		if len(all) < maxWarnings {
			all = append(all, l.describeDuplicate(v))
		} else {
			omitted++
		}
	}
	if ids := slices.Sorted(maps.Keys(l.lingering)); len(ids) > 0 {
		all = append(all, fmt.Sprintf("Karapace may still serve permanently deleted IDs, which are not copied (%d in all): %v; if records "+
			"have such an ID, import its schema from the topic", len(ids), ids[:min(len(ids), maxWarnings)]))
	}
	if text := l.describeIgnored(); text != "" {
		all = append(all, text)
	}
	if n := l.Misplaced(); n > 0 {
		all = append(all, fmt.Sprintf("skipped %d of Redpanda's writes, whose offsets exceed the seq in their keys", n))
	}
	if text := schema.AssociationWarning(slices.Collect(maps.Keys(l.associations)), l.Alias); text != "" {
		all = append(all, text)
	}
	if omitted > 0 {
		all = append(all, fmt.Sprintf("%d more records were skipped or are incomplete", omitted))
	}
	return all
}

func (l *Log) has(s *Schema) bool {
	known := l.schemas[s.ID]
	return known != nil && l.same(known, s)
}

func (l *Log) warnf(format string, args ...any) { l.warn(warning{text: fmt.Sprintf(format, args...)}) }

func (l *Log) warn(w warning) {
	if len(l.warnings) == maxWarnings {
		l.omitted++
		return
	}
	l.warnings = append(l.warnings, w)
}

// Record is a record of the topic. A nil Value is a tombstone.
type Record struct {
	Offset, Millis int64
	Key, Value     []byte
	Writer         string // the value of WriterHeader, or ""
}

type recordKey struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Apply replays the next record. It retains neither the key nor the value.
func (l *Log) Apply(r Record) {
	l.millis = r.Millis
	if string(bytes.TrimSpace(r.Value)) == "null" { // as kafka-console-consumer prints a tombstone, and as the registries read it
		r.Value = nil
	}
	if err := l.apply(r); err != nil {
		l.warnf("skipped the record at offset %d: %v", r.Offset, err)
	}
}

func (l *Log) apply(r Record) error {
	var sequenced struct {
		recordKey
		Seq *int64 `json:"seq"`
	}
	if json.Unmarshal(r.Key, &sequenced) != nil || sequenced.Type == "" {
		return errors.New("its key is not that of a schema registry")
	}
	key := sequenced.recordKey
	l.servedByKarapace = r.isByKarapace()
	if sequenced.Seq != nil && len(r.Value) > 0 && !l.sequence.admits(*sequenced.Seq, r.Offset) {
		l.reserveID(r.Value)
		return nil
	}
	if key.Type == "ASSOC" { // its subject may be in any context
		return l.applyAssociation(r)
	}
	key.Subject = unqualified(key.Subject)
	if key.Subject == allContexts && key.Type != "CONFIG" {
		return nil
	}
	if key.Subject != allContexts && strings.HasPrefix(key.Subject, ":.") {
		l.applyForeign(key, r)
		return nil
	}
	switch key.Type {
	case "SCHEMA":
		return l.applySchema(key, r)
	case "CONFIG":
		return l.applySetting(key, r.Value, l.applyConfig)
	case "MODE":
		return l.applySetting(key, r.Value, l.applyMode)
	case "DELETE_SUBJECT":
		return l.deleteSubject(key.Subject, r.Value)
	case "CLEAR_SUBJECT":
		if r.Value != nil {
			l.clear(key.Subject)
		}
	}
	return nil // the other kinds, such as NOOP and CONTEXT, do not affect the default context
}

func (l *Log) applyAssociation(r Record) error {
	var a schema.Association
	if err := json.Unmarshal(r.Key, &a); err != nil {
		return err
	}
	size := int64(len(a.ResourceType) + len(a.Namespace) + len(a.Resource) + len(a.Type) + len(a.Subject) + entryBytes)
	if l.associations[a] {
		delete(l.associations, a)
		l.bytes -= size
	}
	if len(r.Value) > 0 {
		l.associations[a] = true
		l.bytes += size
	}
	return nil
}

// reserveID raises MaxID to the ID in a skipped value, which records have if the write was skipped by mistake.
func (l *Log) reserveID(value []byte) {
	var skipped struct{ ID int32 }
	if json.Unmarshal(value, &skipped) == nil {
		l.MaxID = max(l.MaxID, skipped.ID)
	}
}

// WithoutID returns the versions to which a faulty registry has assigned ID 0, ordered by subject and number. They have no
// schema, and Versions omits them.
func (l *Log) WithoutID() []*Version { return sortedVersions(maps.Values(l.withoutID)) }

func (l *Log) applySchema(key recordKey, r Record) error {
	if l.withoutID[key] != nil {
		delete(l.withoutID, key)
		l.bytes -= int64(len(key.Subject) + entryBytes)
	}
	if len(r.Value) == 0 {
		l.purge(key.Subject, key.Version)
		return nil
	}
	value, err := decodeSchema(r.Value)
	if errors.Is(err, errZeroID) {
		l.withoutID[key] = &Version{Subject: key.Subject, Number: key.Version}
		l.bytes += int64(len(key.Subject) + entryBytes)
	}
	if err != nil {
		return err
	}
	l.MaxID = max(l.MaxID, value.ID)
	if key.Subject == Global || key.Version <= 0 {
		return fmt.Errorf("schema %d has no subject or no version", value.ID)
	}
	if l.schemas[value.ID] == nil && value.isUnserved() {
		return fmt.Errorf("the registration of version %d of %q has failed, because Karapace cannot read its own text of it", key.Version, key.Subject)
	}
	if l.purgedConfigs[key.Subject] && value.byKarapace { // it has applied the tombstone, whichever registry wrote the settings
		l.dropConfig(key.Subject)
	}
	delete(l.purgedConfigs, key.Subject)
	l.put(&Version{Subject: key.Subject, Number: key.Version, Millis: r.Millis, Deleted: value.Deleted, Schema: &value.Schema})
	return nil
}

// put adds or replaces a version. The first meaning of an ID stays, as in Confluent.
func (l *Log) put(v *Version) {
	l.removeDuplicate(v.Subject, v.Number)
	if old := l.subjects[v.Subject][v.Number]; old != nil && v.isDeletionByKarapace(old) {
		v.Schema = old.Schema
	}
	l.yieldID(v)
	switch known := l.schemas[v.ID]; {
	case known == nil && l.changesMeaning(v.Schema):
		l.addDuplicate(v)
		return
	case known == nil:
		if v.dropEncrypted() {
			l.warnf("schema %d loses its sensitive metadata properties, which the registry has encrypted", v.ID)
		}
		l.schemas[v.ID] = v.Schema
		delete(l.lingering, v.ID)
		delete(l.purgedMeanings, v.ID)
		l.bytes += v.size
	case l.same(known, v.Schema):
		v.Schema = known
	default:
		l.addDuplicate(v)
		return
	}
	v.uses++
	if old := l.subjects[v.Subject][v.Number]; old != nil && old.ID != v.ID && old.uses == 1 {
		text := fmt.Sprintf("ID %d is not copied, because ID %d has overwritten version %d of %q; if records have ID %[1]d, "+
			"import its schema from the topic under another subject", old.ID, v.ID, v.Number, v.Subject)
		l.warn(warning{text: text, missing: old.Schema})
	}
	l.remove(v.Subject, v.Number, Overwritten)
	if l.subjects[v.Subject] == nil {
		l.subjects[v.Subject] = map[int32]*Version{}
	}
	l.subjects[v.Subject][v.Number] = v
	l.bytes += int64(len(v.Subject) + entryBytes)
}

// purge applies the tombstone of a version. With a subject's last version, Karapace drops its settings and mode, and writes no
// record for that. It keeps serving the ID, until it restarts after a compaction.
func (l *Log) purge(subject string, number int32) {
	v := l.subjects[subject][number]
	l.removeDuplicate(subject, number)
	l.remove(subject, number, Purged)
	if v == nil {
		return
	}
	byKarapace := l.servedByKarapace || v.byKarapace // a dump of the topic can lack the headers
	if byKarapace && l.schemas[v.ID] == nil {
		l.lingering[v.ID] = true
	}
	if len(l.subjects[subject]) > 0 {
		return
	}
	if byKarapace && l.Modes[subject] != "" {
		_ = l.applySetting(recordKey{Type: "MODE", Subject: subject}, nil, l.applyMode) // a tombstone is always valid
	}
	switch {
	case l.karapaceConfigs[subject], l.servedByKarapace && l.Configs[subject] != nil:
		l.dropConfig(subject)
	case l.Configs[subject] != nil:
		l.purgedConfigs[subject] = true
	}
}

func (l *Log) dropConfig(subject string) {
	_ = l.applySetting(recordKey{Type: "CONFIG", Subject: subject}, nil, l.applyConfig) // a tombstone is always valid
}

// remove deletes a version permanently, and its schema unless another version has it.
func (l *Log) remove(subject string, number int32, reason Removal) {
	v := l.subjects[subject][number]
	if v == nil {
		return
	}
	if reason == Purged && l.OnPurge != nil {
		l.OnPurge(v, l.millis)
	}
	delete(l.subjects[subject], number)
	if len(l.subjects[subject]) == 0 {
		delete(l.subjects, subject)
	}
	l.bytes -= int64(len(subject) + entryBytes)
	v.uses--
	if v.uses == 0 {
		delete(l.schemas, v.ID)
		l.bytes -= v.size
		if reason == Purged {
			l.rememberMeaning(v.Schema)
		}
		if l.OnRemove != nil {
			l.OnRemove(v.Schema, reason)
		}
		l.admitDuplicates(v.ID)
	}
}

// deleteSubject soft-deletes the versions up to the one in the value. Redpanda names none, and deletes all.
func (l *Log) deleteSubject(subject string, value []byte) error {
	if len(value) == 0 {
		return nil
	}
	upTo := struct{ Version int32 }{math.MaxInt32}
	if err := json.Unmarshal(value, &upTo); err != nil {
		return err
	}
	for number, v := range l.subjects[subject] {
		v.Deleted = v.Deleted || number <= upTo.Version
	}
	for _, v := range l.duplicates {
		v.Deleted = v.Deleted || v.Subject == subject && v.Number <= upTo.Version
	}
	return nil
}

// clear removes the soft-deleted versions of a subject, or those of all subjects for Global.
func (l *Log) clear(subject string) {
	for _, v := range slices.Clone(l.duplicates) {
		if v.Deleted && (subject == Global || v.Subject == subject) {
			l.removeDuplicate(v.Subject, v.Number)
		}
	}
	names := []string{subject}
	if subject == Global {
		names = slices.Collect(maps.Keys(l.subjects))
	}
	for _, name := range names {
		for number, v := range l.subjects[name] {
			if v.Deleted {
				l.remove(name, number, Purged)
			}
		}
	}
}

// applySetting counts only the last record of a key, because tools that reconcile a registry write the same settings forever.
func (l *Log) applySetting(key recordKey, value []byte, apply func(subject string, value []byte) error) error {
	if err := apply(key.Subject, value); err != nil {
		return err
	}
	l.bytes -= l.settingBytes[key]
	delete(l.settingBytes, key)
	if len(value) > 0 {
		l.settingBytes[key] = int64(len(key.Subject) + len(value) + entryBytes)
		l.bytes += l.settingBytes[key]
	} else if l.OnUnset != nil {
		subject := key.Subject
		if subject == allContexts {
			subject = Global
		}
		l.OnUnset(subject, key.Type == "MODE")
	}
	return nil
}

func (l *Log) applyConfig(subject string, value []byte) error {
	delete(l.purgedConfigs, subject)
	if len(value) == 0 {
		delete(l.Configs, subject)
		delete(l.karapaceConfigs, subject)
		l.inheritSettings(subject)
		return nil
	}
	var config map[string]any
	if err := json.Unmarshal(value, &config); err != nil {
		return err
	}
	l.karapaceConfigs[subject] = config["subject"] == nil
	for _, bookkeeping := range []string{"subject", "offset", "ts"} {
		delete(config, bookkeeping)
	}
	l.Configs[subject] = config
	l.inheritSettings(subject)
	return nil
}

func (l *Log) applyMode(subject string, value []byte) error {
	if len(value) == 0 {
		delete(l.Modes, subject)
		return nil
	}
	var body struct{ Mode string }
	if err := json.Unmarshal(value, &body); err != nil {
		return err
	}
	l.Modes[subject] = body.Mode
	return nil
}
