package schemacopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// ReadTopic replays the topic of Confluent Schema Registry, Karapace or Redpanda up to its current end. Like Confluent's
// registry and the guard of the built-in one, it includes open and aborted transactions, which an exactly-once mirror leaves.
func ReadTopic(ctx context.Context, cl *kgo.Client, topic string) (*schemalog.Log, error) {
	log := schemalog.New()
	var ids []int32
	log.OnRemove = func(s *schemalog.Schema, _ schemalog.Removal) { ids = append(ids, s.ID) }
	var records, offsets int64
	partitions := map[int32]bool{}
	err := ReadRecords(ctx, cl, topic, &log.Trimmed, func(r messages.Record) error {
		partitions[r.Partition] = true
		records, offsets = records+1, max(offsets, r.Offset+1)
		one := schemalog.Record{Offset: r.Offset, Millis: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			if h.Key == schemalog.WriterHeader {
				one.Writer = string(h.Value)
			}
		}
		log.Apply(one)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if warnings := log.Warnings(); log.MaxID == 0 && len(warnings) > 0 {
		return nil, fmt.Errorf("topic %s has no schemas (%s); name the topic of Confluent's registry or Karapace, which is usually _schemas; "+
			"a Chronik registry is read only from a topic named __schema_registry", topic, warnings[0])
	}
	for _, v := range log.Versions() {
		ids = append(ids, v.ID)
	}
	log.Unordered = len(partitions) > 1
	log.OnRemove, log.Holes = nil, holes(ids, offsets-records-log.Trimmed)
	return log, nil
}

// holes returns the IDs that are missing below the highest one. Compaction and a repair leave the same trace: offsets without
// a record. Each can have had one ID, so a longer run of missing IDs was skipped, as by an import.
func holes(ids []int32, missingOffsets int64) (missing []int32) {
	const maxHoles = 1 << 20
	var previous int32
	for _, id := range slices.Sorted(slices.Values(ids)) {
		if run := int64(id - previous - 1); run <= min(missingOffsets, int64(maxHoles-len(missing))) {
			for hole := id - int32(run); hole < id; hole++ {
				missing = append(missing, hole)
			}
		}
		previous = id
	}
	return missing
}

// warnOfHoles omits the IDs that the destination has, or has deleted.
func (s *snapshot) warnOfHoles(to *snapshot) {
	known := map[int]bool{}
	for _, v := range to.versions {
		known[v.ID] = true
	}
	var ids []string
	for _, id := range s.holes {
		if _, retired := to.retired[int(id)]; !retired && !known[int(id)] {
			ids = append(ids, fmt.Sprint(id))
		}
	}
	if len(ids) > 0 {
		s.warnf("the topic has gaps, and lacks the schema IDs %s; unless they were deleted permanently or never assigned, "+
			`follow "Repaired topic" in docs/operations/schema-recovery.md`, client.Some(ids))
	}
}

// ReadRecords visits the records of a registry's topic. It adds the number of offsets that were removed from the start to trimmed.
func ReadRecords(ctx context.Context, cl *kgo.Client, topic string, trimmed *int64, visit func(messages.Record) error) error {
	reader, err := messages.NewReader(ctx, cl, topic, false)
	if err != nil {
		return err
	}
	ranges, unavailable, err := reader.Ranges(ctx, nil, client.OffsetSpec{Kind: client.AtStart}, client.OffsetSpec{Kind: client.AtEnd})
	if err != nil {
		return err
	}
	if len(unavailable) > 0 {
		return fmt.Errorf("cannot read partition %d of topic %s; check that it has a leader and min.insync.replicas in-sync replicas, "+
			"and that you may read it", unavailable[0], topic)
	}
	for _, span := range ranges {
		*trimmed += span.Start
		err := reader.ReadCountingDeleted(ctx, span, trimmed, visit)
		if errors.Is(err, kerr.CorruptMessage) {
			return fmt.Errorf("topic %s has corrupt records; copy from the running registry with --from, or else "+
				"follow the advice of 'chronik-server cluster status'", topic)
		}
		if err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	return nil
}

// PrepareFromLog is Prepare for the topic of a registry. The destination may be in use, so the plan keeps its changes, and omits
// only the subjects that have conflicts. guid returns a schema's GUID, or "" if the destination derives it.
func PrepareFromLog(ctx context.Context, log *schemalog.Log, guid func(*schemalog.Schema) string, destination *subjects.Client) (*Plan, error) {
	from := newSnapshot()
	from.fromTopic, from.trimmed, from.holes = true, log.Trimmed > 0, log.Holes
	from.maxID, from.skipped, from.warnings = int(log.HighestID()), slices.Sorted(maps.Keys(log.Foreign)), log.Warnings()
	if from.trimmed {
		from.omitted = append(from.omitted, errors.New("any schemas that retention or a deletion has removed: the topic does not "+
			`start at offset 0; keep the old registry running, and follow "Trimmed topic" in docs/migration/schemas.md`))
	}
	if log.Unordered {
		from.omitted = append(from.omitted, errors.New("the soft deletions, because several partitions of the topic have records, and "+
			"their order is lost; copy from the original topic or from the running registry, or else repeat those deletions"))
	}
	if log.Misplaced() > 0 {
		from.omitted = append(from.omitted, errors.New("some writes of Redpanda's registry, which Redpanda ignores at these offsets; "+
			"if this topic is a copy with other offsets, use the original topic, or copy from the running registry with --from"))
	}
	for _, v := range log.WithoutID() {
		from.omitted = append(from.omitted, fmt.Errorf("%v: its ID 0 is invalid; follow \"Add an old schema\" in "+
			"docs/operations/schema-recovery.md, and restart its producers", key{v.Subject, int(v.Number)}))
	}
	for _, v := range log.ForeignVersions() {
		from.foreign = append(from.foreign, entryOf(v))
	}
	for _, v := range log.Duplicates() {
		from.omitDuplicate(key{v.Subject, int(v.Number)}, int(v.ID))
	}
	versions, byKarapace := map[string][]subjects.Entry{}, map[int]bool{}
	for _, v := range log.Versions() {
		entry := entryOf(v)
		entry.References, entry.GUID = v.Spelled, guid(v.Schema)
		entry.Deleted = v.Deleted && !log.Unordered // a later copy would not revert a wrong deletion
		versions[v.Subject] = append(versions[v.Subject], entry)
		byKarapace[entry.ID], from.readMillis = v.ByKarapace(), max(from.readMillis, v.Millis)
	}
	names := slices.Concat([]string{subjects.Global},
		slices.Collect(maps.Keys(versions)), slices.Collect(maps.Keys(log.Configs)), slices.Collect(maps.Keys(log.Modes)))
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == journalName })
	from.journal = journalOf(log.Configs[journalName])
	for _, name := range names {
		one := subject{name: name, config: subjects.ConfigOf(log.Config(name)), mode: log.Mode(name), versions: versions[name]}
		if name == subjects.Global {
			one.mode = cmp.Or(one.mode, subjects.ReadWrite)
		}
		if name != subjects.Global && len(one.config) > 0 && one.config[levelSetting] == nil && !one.isAlias() {
			from.withoutLevel = append(from.withoutLevel, name)
		}
		from.put(one)
	}
	return prepare(ctx, from, func(id int) bool { return byKarapace[id] }, destination)
}

func entryOf(v *schemalog.Version) subjects.Entry {
	content := subjects.Schema{Type: string(v.Type), Text: v.Text, References: v.References, Metadata: v.Metadata, RuleSet: v.RuleSet}
	return subjects.Entry{Deleted: v.Deleted, Version: subjects.Version{
		Subject: v.Subject, Number: int(v.Number), ID: int(v.ID), GUID: v.GUID, Millis: max(v.Millis, 0), Schema: content,
	}}
}
