package group

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// This file keeps groups whose records Apache Kafka wrote from rebalancing after an import.

// importedView stands in for the ACLs of a member whose principal is unknown until its next heartbeat, because Kafka
// does not store it. The member keeps the topics that its group's patterns have already matched.
type importedView struct {
	View
	matches map[string][]string
}

func (v importedView) MayDescribe(principal, host, topic string) bool {
	if principal != "" {
		return v.View.MayDescribe(principal, host, topic)
	}
	for _, topics := range v.matches {
		if _, found := slices.BinarySearch(topics, topic); found {
			return true
		}
	}
	return false
}

// adoptHash returns the group's record with the current hash of its topics, if nothing else is outdated and exactly
// the current tasks are assigned. Kafka uses another hash function.
func (s *streamsGroup) adoptHash() []coordinator.Record {
	if s.Len() == 0 || s.Epoch != s.TargetEpoch || !s.outdated() {
		return nil
	}
	latest := s.latestMetadata(s.Epoch)
	latest.TopicsHash = s.metadata.TopicsHash
	assigned := map[string]int32{}
	for _, mb := range s.Snapshot() {
		for role, partitions := range mb.Target {
			if !role.Standby {
				assigned[role.Subtopology] += int32(len(partitions))
			}
		}
	}
	if latest != s.metadata || !maps.Equal(assigned, s.layout().Tasks) {
		return nil
	}
	return []coordinator.Record{s.epochRecord(s.Epoch)}
}
