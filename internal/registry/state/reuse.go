package state

import "github.com/chronik-stream/chronik/internal/coordinator"

// maxReusedVersions bounds the memory of reusedVersions.
const maxReusedVersions = 10_000

// reusedVersions has the versions that were permanently deleted or replaced, so that the log may have records with another
// schema for them. If a repair drops the later records, that schema returns. Once it is full, it matches all versions.
type reusedVersions map[string]bool

// observe takes a record with the states before and after it.
func (r reusedVersions) observe(record coordinator.Record, before, after *State) {
	key, _, err := ParseKey(record.Key)
	if err != nil || key.Kind != KindVersion || len(r) >= maxReusedVersions {
		return
	}
	version := versionKey(key.Subject, key.Number)
	old, current := before.versions.get(version), after.versions.get(version)
	if current == nil || old != nil && old.ID != current.ID {
		r[version] = true
	}
}

// repeat returns copies of the records of the reused versions that the schemas in a batch reference. With these in its batch,
// a schema cannot survive a loss and refer to an earlier schema: State.verify reports the loss instead.
func (r reusedVersions) repeat(batch []coordinator.Record, after *State) (repeated []coordinator.Record) {
	seen := map[*Version]bool{}
	for _, record := range batch {
		key, _, err := ParseKey(record.Key)
		if err != nil || key.Kind != KindSchema || after.Schema(key.Number) == nil {
			continue
		}
		for _, reference := range after.Schema(key.Number).References {
			v := after.Referenced(reference)
			if v != nil && !seen[v] && (r[v.key()] || len(r) >= maxReusedVersions) {
				seen[v] = true
				repeated = append(repeated, v.record())
			}
		}
	}
	return repeated
}
