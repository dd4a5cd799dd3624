package state

import (
	"cmp"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// purge is a permanent deletion that a mirror has read. The state of a source cannot distinguish one from a lost record.
type purge struct {
	version string // the key of the deleted version, or "" for all versions of the ID
	id      int32  // 0 if compaction has left only the tombstone
	millis  int64
}

func (p *purge) key() string { return p.version + number(p.id) }

func (s *State) addPurge(p *purge) { s.purges.set(p.key(), p, true) }

// hasPurged reports whether a source has deleted another registry's version. A version that is newer than its deletion was
// added again.
func (s *State) hasPurged(v *Version) bool {
	return s.purgedAfter(v, purge{version: v.key(), id: v.ID}) || s.purgedAfter(v, purge{version: v.key()})
}

// hasRetired is hasPurged for the ID of a version. It does not show that the source has ever had that version.
func (s *State) hasRetired(v *Version) bool { return s.purgedAfter(v, purge{id: v.ID}) }

func (s *State) purgedAfter(v *Version, wanted purge) bool {
	p := s.purges.get(wanted.key())
	return p != nil && p.millis >= v.addedMillis()
}

func (v *Version) addedMillis() int64 { return cmp.Or(v.ImportMillis, v.Millis) }

// hasSetting reports whether the configuration or the mode with a key exists.
func (s *State) hasSetting(k Key) bool {
	if k.Kind == KindMode {
		return s.modes.get(k.Subject) != nil
	}
	return s.configs.get(k.Subject) != nil
}

func (s *State) addUnset(k Key) { s.unset.set(string(k.encode()), &k, true) }

// hasUnset reports whether a source has deleted a configuration or a mode.
func (s *State) hasUnset(k Key) bool { return s.unset.get(string(k.encode())) != nil }

// ApplyMirrored is Apply for the state of a mirror's source. It also records permanent deletions, which Merge requires.
// millis is the record's timestamp.
func (s *State) ApplyMirrored(r coordinator.Record, millis int64) (*State, error) {
	next, err := s.Apply(r)
	if err != nil {
		return nil, err
	}
	key, _, err := ParseKey(r.Key)
	switch {
	case err != nil:
		return nil, err
	case key.Kind == KindVersion && r.Value == nil:
		version := versionKey(key.Subject, key.Number)
		old := cmp.Or(s.versions.get(version), &Version{})
		next.addPurge(&purge{version: version, id: old.ID, millis: max(millis, old.addedMillis())}) // leaders' clocks differ
	case (key.Kind == KindConfig || key.Kind == KindMode) && r.Value == nil:
		next.addUnset(key)
	case key.Kind == KindSchema && next.Schema(key.Number) == nil && s.Schema(key.Number) == nil:
		// Compaction has removed the schema's text, and may have removed the tombstones that name its versions.
		next.addPurge(&purge{id: key.Number, millis: millis})
	}
	return next, nil
}

// TrimPurges returns the state of a source without the deletions that no longer affect local. It returns s if there are none.
func (s *State) TrimPurges(local *State) *State {
	next := *s
	for p := range s.purges.under("") {
		if local.versions.get(p.version) == nil && (p.version != "" || local.Schema(p.id) == nil) {
			next.purges.set(p.key(), nil, false)
		}
	}
	for k := range s.unset.under("") {
		if !local.hasSetting(*k) {
			next.unset.set(string(k.encode()), nil, false)
		}
	}
	if next.purges.len() == s.purges.len() && next.unset.len() == s.unset.len() {
		return s
	}
	return &next
}
