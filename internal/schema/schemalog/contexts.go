package schemalog

import (
	"maps"
	"strings"
)

// allContexts is the subject whose settings Confluent applies to each context that has none, including the default one.
const allContexts = ":.__GLOBAL:"

// ForeignVersions returns the versions of named contexts, including the soft-deleted ones, ordered by subject and number.
func (l *Log) ForeignVersions() []*Version { return sortedVersions(maps.Values(l.foreign)) }

// applyForeign replays a record of a named context. It keeps only the schemas, whose IDs can collide with other IDs.
func (l *Log) applyForeign(key recordKey, r Record) {
	if !l.Foreign[key.Subject] {
		l.bytes += int64(len(r.Key) + entryBytes)
	}
	l.Foreign[key.Subject] = true
	if key.Type != "SCHEMA" {
		return
	}
	if old := l.foreign[key]; old != nil {
		l.bytes -= old.size
		delete(l.foreign, key)
	}
	value, err := decodeSchema(r.Value)
	if err != nil { // a tombstone, or a record that no registry serves
		return
	}
	l.foreign[key] = &Version{Subject: key.Subject, Number: key.Version, Schema: &value.Schema}
	l.maxForeignID = max(l.maxForeignID, value.ID)
	l.bytes += value.size
}

// inheritSettings gives the default context the settings of allContexts while it has none. Confluent does not merge them.
func (l *Log) inheritSettings(subject string) {
	if subject == allContexts {
		l.sharedConfig = l.Configs[allContexts]
		delete(l.Configs, allContexts)
	} else if subject == Global {
		_, l.hasGlobalConfig = l.Configs[Global]
	}
	switch {
	case l.hasGlobalConfig:
	case l.sharedConfig != nil:
		l.Configs[Global] = l.sharedConfig
	default:
		delete(l.Configs, Global)
	}
}

// unqualified removes the prefix of the default context.
func unqualified(subject string) string { return strings.TrimPrefix(subject, ":.:") }
