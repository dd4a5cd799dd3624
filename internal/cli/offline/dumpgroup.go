package offline

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

// groupFormats has the records of consumer, streams and share groups, by key version.
var groupFormats = map[int16]struct {
	kind   string
	name   string // the field for the second part of the key, if there is one
	decode decoder
}{
	consumer.KeyGroup:       {"consumer-group", "", decode(consumer.ParseGroup, consumerGroupFields)},
	consumer.KeyProfile:     {"consumer-member", "member", decode(consumer.ParseProfile, consumerMemberFields)},
	consumer.KeyTargetEpoch: {"consumer-target-epoch", "", decode(group.ParseTargetEpoch, targetEpochFields)},
	consumer.KeyTarget:      {"consumer-target", "member", decode(consumer.ParseTarget, topicLabel.target)},
	consumer.KeyCurrent:     {"consumer-assignment", "member", decode(consumer.ParseCurrent, topicLabel.current)},
	consumer.KeyPattern:     {"consumer-pattern", "pattern", decode(consumer.ParsePattern, patternFields)},
	streams.KeyGroup:        {"streams-group", "", decode(streams.ParseMetadata, streamsGroupFields)},
	streams.KeyProfile:      {"streams-member", "member", decode(streams.ParseProfile, streamsMemberFields)},
	streams.KeyTargetEpoch:  {"streams-target-epoch", "", decode(group.ParseTargetEpoch, targetEpochFields)},
	streams.KeyTarget:       {"streams-target", "member", decode(streams.ParseTarget, taskLabel.target)},
	streams.KeyCurrent:      {"streams-assignment", "member", decode(streams.ParseCurrent, taskLabel.current)},
	streams.KeyTopology:     {"streams-topology", "", decode(streams.ParseTopology, topologyFields)},

	consumer.KeyShareGroup:       {"share-group", "", decode(consumer.ParseShareGroup, consumerGroupFields)},
	consumer.KeyShareProfile:     {"share-member", "member", decode(consumer.ParseShareProfile, shareMemberFields)},
	consumer.KeyShareTargetEpoch: {"share-target-epoch", "", decode(group.ParseTargetEpoch, targetEpochFields)},
	consumer.KeyShareTarget:      {"share-target", "member", decode(consumer.ParseTarget, topicLabel.target)},
	consumer.KeyShareCurrent:     {"share-assignment", "member", decode(consumer.ParseShareCurrent, topicLabel.current)},
	ledger.Key:                   {"share-partitions", "", decode(ledger.Parse, ledgerFields)},
}

// modernGroupRecord shows a record whose key version is in groupFormats.
func modernGroupRecord(key group.Key, value []byte) item {
	format, fields := groupFormats[key.Version], []field{{"group", key.Group}}
	if format.name != "" {
		fields = append(fields, field{format.name, key.Name})
	}
	if value == nil {
		return item{kind: format.kind + "-deleted", fields: fields}
	}
	decoded, err := format.decode(value)
	if err != nil {
		return item{kind: "unreadable", fields: append(fields, field{"error", err.Error()})}
	}
	return item{kind: format.kind, fields: append(fields, decoded...)}
}

type decoder func(value []byte) ([]field, error)

func decode[V any](parse func([]byte) (V, error), fields func(V) []field) decoder {
	return func(value []byte) ([]field, error) {
		v, err := parse(value)
		if err != nil {
			return nil, err
		}
		return fields(v), nil
	}
}

func consumerGroupFields(v consumer.GroupValue) []field { return []field{{"epoch", v.Epoch}} }

func streamsGroupFields(v streams.Metadata) []field {
	return []field{{"epoch", v.Epoch}, {"standbyReplicas", v.Standbys}}
}

func targetEpochFields(v group.TargetEpoch) []field { return []field{{"epoch", v.Epoch}} }

func patternFields(v *consumer.PatternValue) []field {
	return []field{{"topics", client.NonNil(v.Topics)}}
}

func memberFields[S membership.Spec](p *membership.Profile[S], more ...field) []field {
	return append([]field{{"instanceId", p.InstanceID}, {"clientId", p.ClientID}, {"host", p.ClientHost}}, more...)
}

func consumerMemberFields(p *consumer.Profile) []field {
	return memberFields(p, field{"topics", client.NonNil(p.Spec.Topics)}, field{"pattern", p.Spec.Pattern},
		field{"assignor", p.Spec.Assignor}, field{"classic", p.Spec.Classic != nil})
}

func streamsMemberFields(p *streams.Profile) []field {
	return memberFields(p, field{"process", p.Spec.Process}, field{"topologyEpoch", p.Spec.TopologyEpoch})
}

func shareMemberFields(p *consumer.Profile) []field {
	return []field{{"clientId", p.ClientID}, {"host", p.ClientHost}, {"topics", client.NonNil(p.Spec.Topics)}}
}

func ledgerFields(l ledger.Ledger) []field {
	var name label[ledger.TopicID] = func(id ledger.TopicID) string { return l.Topics[id].Name }
	initializing, deleting := []string{}, []string{}
	for _, id := range consumer.SortedIDs(l.Topics) {
		t := l.Topics[id]
		for _, p := range slices.Sorted(maps.Keys(t.Initializing)) {
			initializing = append(initializing, fmt.Sprintf("%s:%d@%d", t.Name, p, t.Initializing[p]))
		}
		if t.Deleting {
			deleting = append(deleting, t.Name)
		}
	}
	return []field{
		{"stateEpoch", l.Epoch},
		{"initialized", name.list(l.Initialized())},
		{"initializing", initializing},
		{"deleting", deleting},
		{"deletesGroup", l.DeletesGroup},
	}
}

func topologyFields(t *streams.Topology) []field {
	sources, internal := []string{}, []string{}
	for _, s := range t.Subtopologies {
		for _, topic := range s.Sources {
			sources = append(sources, s.ID+":"+topic)
		}
		for _, topic := range slices.Concat(s.RepartitionSources, s.Changelogs) {
			internal = append(internal, s.ID+":"+topic.Name)
		}
	}
	return []field{{"epoch", t.Epoch}, {"sourceTopics", sources}, {"internalTopics", internal}}
}

// label names the keys of an assignment.
type label[K comparable] func(K) string

var (
	topicLabel label[consumer.TopicID] = func(id consumer.TopicID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }
	taskLabel  label[streams.Role]     = func(r streams.Role) string {
		if r.Standby {
			return "standby/" + r.Subtopology
		}
		return "active/" + r.Subtopology
	}
)

func (l label[K]) list(s membership.Set[K]) []string {
	list := []string{}
	for key, partitions := range s {
		list = append(list, l(key)+":"+client.IDs(partitions))
	}
	slices.Sort(list)
	return list
}

func (l label[K]) target(s membership.Set[K]) []field { return []field{{"target", l.list(s)}} }

var memberStates = map[membership.State]string{membership.Stable: "stable", membership.Unrevoked: "unrevoked", membership.Unreleased: "unreleased"}

func (l label[K]) current(c *membership.Current[K]) []field {
	return []field{
		{"epoch", c.Epoch},
		{"previousEpoch", c.PreviousEpoch},
		{"state", memberStates[c.State]},
		{"assigned", l.list(c.Assigned.Set())},
		{"revoking", l.list(c.Revoking.Set())},
	}
}
