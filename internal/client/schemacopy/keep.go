package schemacopy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

const levelSetting = "compatibility"

// keepChanges adopts the deletions and the settings of the destination, so that a repeated copy does not undo them.
func (s *snapshot) keepChanges(ctx context.Context, destination *subjects.Client, to *snapshot) error {
	copied, referenced := map[string]bool{}, map[string]bool{} // subjects
	restarted := map[string]bool{}                             // subjects that have reused the number of a purged version
	for _, v := range s.ordered() {
		if _, retired := to.retired[v.ID]; retired {
			same, err := destination.IsRetired(ctx, v.Version)
			if err != nil {
				return fmt.Errorf("cannot compare %v with the permanently deleted ID %d: %w", keyOf(v), v.ID, err)
			}
			if same {
				copied[v.Subject] = true
				restarted[v.Subject] = restarted[v.Subject] || to.versions[keyOf(v)].ID != 0
				s.purge(v)
			}
		} else if restarted[v.Subject] && to.versions[keyOf(v)].ID != v.ID && to.hasSchema(v, s) {
			s.purge(v) // a number is reused only after the deletion of all later versions
		} else if existing := to.versions[keyOf(v)]; existing.ID == v.ID || to.hasReplaced(v, s) {
			if existing.ID != v.ID || sameContent(s, v, to, existing) { // both registries may have assigned the ID
				copied[v.Subject] = true
			}
			if (existing.Deleted || existing.ID == 0) && !v.Deleted {
				s.warnf("%v stays soft-deleted in the destination", keyOf(v))
				v.Deleted = true
				s.replace(v)
			}
		} else {
			for _, r := range v.References {
				referenced[r.Subject] = true
			}
		}
	}
	for _, v := range to.versions {
		if s.hasReplaced(v, to) {
			copied[v.Subject] = true
		}
	}
	if len(copied) > 0 {
		first, err := s.isFirstCopy(ctx, destination, to)
		if err != nil {
			return fmt.Errorf("cannot check whether the registry at %s has an earlier copy: %w", destination.Host(), err)
		}
		if first {
			clear(copied)
		}
	}
	repeated := len(copied) > 0
	keepsLevel := repeated || s.yieldsLevel && to.retired != nil
	for _, name := range append([]string{subjects.Global}, s.names...) {
		existing := to.subjects[name]
		if name == subjects.Global && !keepsLevel { // a registry reports a global level even if none was set
			existing.config = maps.Clone(existing.config)
			delete(existing.config, levelSetting)
		}
		s.keepSettings(name, existing)
		// An interrupted copy leaves the mode IMPORT on each subject whose settings it has not written.
		interrupted := name != subjects.Global && existing.mode == subjects.Import && !existing.original.Settled
		onlySettings := len(s.subjects[name].versions) == 0 && !referenced[name] // a new version may need an alias
		if !interrupted && (copied[name] || repeated && (onlySettings || s.hasPurged(existing))) {
			s.keepRemovals(name, existing)
		}
	}
	return s.keepStartupLevel(ctx, destination, to)
}

// hasSchema reports whether any version of a registry has the ID and the schema of a version from another one.
func (s *snapshot) hasSchema(v subjects.Entry, from *snapshot) bool {
	for _, other := range s.versions {
		if other.ID == v.ID {
			return sameContent(from, v, s, other)
		}
	}
	return false
}

// isFirstCopy reports whether the destination shares versions with a topic only because applications have registered them in both.
func (s *snapshot) isFirstCopy(ctx context.Context, destination *subjects.Client, to *snapshot) (bool, error) {
	if to.retired == nil || s.builtIn != nil || len(s.removed) > 0 { // a backup shares its history, and a deletion erases the origin
		return false, nil
	}
	isMissing := func(v subjects.Entry) bool { return to.versions[keyOf(v)].ID == 0 }
	if !slices.ContainsFunc(s.ordered(), isMissing) && to.maxID >= int(schema.RoomAbove(int32(s.maxID))) {
		return false, nil // an earlier copy would have imported and reserved nothing
	}
	return destination.NeverCopied(ctx)
}

// hasPurged reports whether a destination's subject starts with a version that a topic has deleted permanently since its copy.
// The destination assigns higher IDs than the topic has.
func (s *snapshot) hasPurged(existing subject) bool {
	ours, theirs := s.subjects[existing.name].versions, existing.versions
	return len(ours) > 0 && len(theirs) > 0 && theirs[0].Number < ours[0].Number && theirs[0].ID <= s.maxID
}

// keepSpellings adopts the text and the GUID of each ID that the destination has with the same schema. Confluent prints an
// imported schema again and derives another GUID, while Chronik accepts an ID only in the form that it has stored.
func (s *snapshot) keepSpellings(to *snapshot) {
	byID, otherGUIDs := map[int]subjects.Entry{}, map[string]bool{}
	for _, v := range to.versions {
		byID[v.ID] = v
	}
	for _, v := range s.ordered() {
		existing, found := byID[v.ID]
		if !found || !sameContent(s, v, to, existing) {
			continue
		}
		if hasOtherGUID(v, existing) {
			otherGUIDs[strconv.Itoa(v.ID)] = true
		}
		v.Text, v.GUID = existing.Text, existing.GUID
		s.replace(v)
	}
	if len(otherGUIDs) > 0 {
		s.warnf("the destination keeps its own GUIDs for the schema IDs %s; records that have the source's GUID instead of the ID "+
			"do not decode there", client.Some(slices.Sorted(maps.Keys(otherGUIDs))))
	}
}

// keepStartupLevel keeps the level of the subjects whose settings have none. Confluent applies its startup level to them, where
// Chronik would apply the global one. The topic lacks that level, so operators set the same one in the destination.
func (s *snapshot) keepStartupLevel(ctx context.Context, destination *subjects.Client, to *snapshot) error {
	global := s.subjects[subjects.Global].config[levelSetting]
	if global == nil || len(s.withoutLevel) == 0 {
		return nil
	}
	startup, err := destination.StartupLevel(ctx)
	if err != nil {
		return fmt.Errorf("cannot read the startup compatibility level of the registry at %s: %w", destination.Host(), err)
	}
	for _, name := range s.withoutLevel {
		if config := s.subjects[name].config; startup != global && len(config) > 0 && len(to.subjects[name].config) == 0 {
			config[levelSetting] = startup
			s.warnf("setting the level %v for %s, because Confluent applies its startup level, and not the global level %v, "+
				"to a subject with other settings", startup, describe(name), global)
		}
	}
	return nil
}

// purge removes a version from its subject. Like a permanent deletion, it removes the settings with the last one.
func (s *snapshot) purge(v subjects.Entry) {
	s.warnf("not copying %v (ID %d), which was deleted permanently in the destination", keyOf(v), v.ID)
	s.remove(v)
	one := s.subjects[v.Subject]
	if len(one.versions) == 0 {
		one.config, one.mode = nil, ""
	}
	s.subjects[v.Subject] = one
}

func (s *snapshot) keepSettings(name string, existing subject) {
	one := s.subjects[name]
	for _, setting := range slices.Sorted(maps.Keys(one.config)) {
		if value, isSet := existing.config[setting]; isSet && !sameValue(value, one.config[setting]) {
			s.warnf("keeping %s=%s of %s; the topic has %s",
				setting, subjects.SettingText(value), describe(name), subjects.SettingText(one.config[setting]))
			one.config[setting] = value
		}
	}
	if mode := existing.ownMode(); name != subjects.Global && mode != "" && one.mode != "" && one.mode != mode {
		s.warnf("keeping the mode %s of %s; the topic has %s", mode, describe(name), one.mode)
		one.mode = ""
	}
	s.subjects[name] = one
}

// keepRemovals drops the settings that the destination lacks although an earlier copy has included their subject. The
// destination does not record whether they were removed there, or were added to the topic later.
func (s *snapshot) keepRemovals(name string, existing subject) {
	one := s.subjects[name]
	for _, setting := range slices.Sorted(maps.Keys(one.config)) {
		if _, isSet := existing.config[setting]; !isSet {
			remedy := "'schema config'"
			if setting != levelSetting && setting != normalizeSetting && setting != "alias" { // that command has no other flags
				remedy = "PUT " + subjects.ConfigPath(name)
			}
			s.warnf("not repeating the copy of %s=%s for %s; if you need it, set it with %s",
				setting, subjects.SettingText(one.config[setting]), describe(name), remedy)
			delete(one.config, setting)
			one.settled = true
		}
	}
	if name != subjects.Global && one.mode != "" && existing.ownMode() == "" {
		s.warnf("not repeating the copy of the mode %s for %s; if you need it, set it with 'schema config'", one.mode, describe(name))
		one.mode, one.settled = "", true
	}
	s.subjects[name] = one
}

func (s *snapshot) warnf(format string, args ...any) {
	s.warnings = append(s.warnings, fmt.Sprintf(format, args...))
}
