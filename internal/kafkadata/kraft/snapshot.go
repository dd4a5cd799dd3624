package kraft

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"slices"
)

const (
	metadataVersion = "metadata.version"
	elrVersion      = "eligible.leader.replicas.version"
)

// The levels of metadata.version from which Kafka writes versions 1, 2, ... of a record.
var (
	brokerLevels    = []int16{7, 8, 17, 30} // 3.3-IV3, 3.4-IV0, 3.7-IV2, 4.3-IV0
	partitionLevels = []int16{17, 23}       // 3.7-IV2, 4.0-IV1
)

func (m *Image) recordVersion(levels []int16) (version int16) {
	for _, level := range levels {
		if m.Features[metadataVersion] >= level {
			version++
		}
	}
	return version
}

// Snapshot returns the records of a snapshot, from its header to its footer, in the versions that the image's
// metadata.version requires. timestamp is the time of the last applied record. Equal images give equal records,
// which share their slices with the image.
func (m *Image) Snapshot(timestamp int64) []Record {
	var records []Record
	add := func(data any) { records = append(records, Record{Data: data}) }

	add(SnapshotHeader{timestamp})
	if m.KRaftVersion != 0 || m.Voters != nil {
		add(QuorumVersion{m.KRaftVersion})
		add(Voters{m.Voters})
	}
	if level, ok := m.Features[metadataVersion]; ok {
		add(FeatureLevel{metadataVersion, level}) // Kafka needs it to interpret the other records
	}
	for name, level := range sorted(m.Features, cmp.Compare) {
		if name != metadataVersion {
			add(FeatureLevel{name, level})
		}
	}
	if m.ZkMigration != (ZkMigrationState{}) {
		add(m.ZkMigration)
	}
	for _, b := range sorted(m.Brokers, cmp.Compare) {
		records = append(records, Record{m.recordVersion(brokerLevels), b})
	}
	records = appendValues(records, m.Controllers, cmp.Compare)
	for name, id := range sorted(m.TopicIDs, cmp.Compare) {
		add(Topic{name, id})
		for _, p := range sorted(m.Topics[id].Partitions, cmp.Compare) {
			records = append(records, m.partitionRecord(p))
		}
	}
	for resource, values := range sorted(m.Configs, Resource.compare) {
		for name, value := range sorted(values, cmp.Compare) {
			add(Config{resource.Type, resource.Name, name, &value})
		}
	}
	records = appendValues(records, m.Quotas, cmp.Compare)
	if m.NextProducerID > 0 {
		add(ProducerIDs{BrokerID: -1, BrokerEpoch: -1, NextProducerID: m.NextProducerID})
	}
	records = appendValues(records, m.ACLs, UUID.compare)
	records = appendValues(records, m.Credentials, ScramUser.compare)
	records = appendValues(records, m.Tokens, cmp.Compare)
	add(SnapshotFooter{})
	return records
}

func (m *Image) partitionRecord(p Partition) Record {
	version := m.recordVersion(partitionLevels)
	if version >= 1 && p.Directories == nil {
		p.Directories = make([]UUID, len(p.Replicas)) // the zero ID makes each broker report its directory
	}
	if m.Features[elrVersion] == 0 { // Kafka no longer maintains the lists, so they are stale
		p.EligibleLeaderReplicas, p.LastKnownELR = nil, nil
	}
	return Record{version, p}
}

func appendValues[K comparable, V any](records []Record, m map[K]V, compare func(a, b K) int) []Record {
	for _, data := range sorted(m, compare) {
		records = append(records, Record{Data: data})
	}
	return records
}

func sorted[K comparable, V any](m map[K]V, compare func(a, b K) int) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, k := range slices.SortedFunc(maps.Keys(m), compare) {
			if !yield(k, m[k]) {
				return
			}
		}
	}
}

func (u UUID) compare(other UUID) int { return bytes.Compare(u[:], other[:]) }

func (r Resource) compare(other Resource) int {
	return cmp.Or(cmp.Compare(r.Type, other.Type), cmp.Compare(r.Name, other.Name))
}

func (u ScramUser) compare(other ScramUser) int {
	return cmp.Or(cmp.Compare(u.Name, other.Name), cmp.Compare(u.Mechanism, other.Mechanism))
}
