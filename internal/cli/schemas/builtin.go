package schemas

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/schemacopy"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
)

// readBuiltIn replays the topic of a Chronik registry. Unlike that registry, it accepts a log that has lost records.
func readBuiltIn(ctx context.Context, cl *kgo.Client) (*schemacopy.BuiltIn, error) {
	current := state.Empty("")
	err := schemacopy.ReadRecords(ctx, cl, state.Topic, new(int64), func(r messages.Record) (err error) {
		current, err = current.Apply(coordinator.Record{Key: r.Key, Value: r.Value})
		return err
	})
	if err != nil {
		return nil, err
	}
	cluster, err := kadm.NewClient(cl).Metadata(ctx, state.Topic)
	if err == nil {
		err = cluster.Topics.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("topic %s: %w", state.Topic, err)
	}
	current, lost, added := current.Salvage(metadata.SchemaIDFloor(cluster.Topics[state.Topic].Partitions[0].LeaderEpoch))
	source := &schemacopy.BuiltIn{
		Subjects: map[string]schemacopy.BuiltInSubject{}, Retired: map[int]schemacopy.RetiredSchema{},
		MaxID: int(current.MaxID()), IDFloor: int(current.Floor(0)), ClusterID: cluster.Cluster,
	}
	for retired := range current.Retired() {
		source.Retired[int(retired.ID)] = schemacopy.RetiredSchema{GUID: retired.GUID, Record: asResponse[json.RawMessage](retired)}
	}
	for _, name := range slices.AppendSeq(append(current.ConfiguredSubjects(), state.Global), current.Subjects("", state.All)) {
		source.Subjects[name] = builtInSubject(current, name)
	}
	for _, v := range lost {
		delete(source.Retired, int(v.ID)) // the lost record may have revived the ID
		remedy := "copy it from a backup, or import it"
		if v.Deleted {
			remedy += ", and then soft-delete it again"
		}
		source.Lost = append(source.Lost, fmt.Errorf("version %d of %q (ID %d): the topic has lost its schema; %s", v.Number, v.Subject, v.ID, remedy))
	}
	for _, v := range added {
		source.Warnings = append(source.Warnings, fmt.Sprintf("the topic has no version with ID %d, so the soft-deleted subject %q keeps "+
			"that schema; if you know its former subject, import it there", v.ID, v.Subject))
	}
	return source, nil
}

func builtInSubject(s *state.State, name string) schemacopy.BuiltInSubject {
	one := schemacopy.BuiltInSubject{Config: subjects.ConfigOf(asResponse[map[string]any](s.StoredConfig(name)))}
	if mode, found := s.OwnMode(name); found {
		one.Mode = string(mode)
	}
	for _, v := range s.Versions(name, state.All) {
		stored := s.SchemaOf(v)
		content := asResponse[subjects.Schema](stored.Served())
		if v.EmptyMetadata && content.Metadata == nil {
			content.Metadata = json.RawMessage("{}")
		}
		one.Versions = append(one.Versions, subjects.Entry{Deleted: v.Deleted, Version: subjects.Version{
			Subject: name, Number: int(v.Number), ID: int(v.ID), GUID: stored.GUID, Millis: v.Millis, Schema: content,
			EmptyValues: string(v.EmptyValues.Reported()), Sorted: v.Sorted,
		}})
	}
	return one
}

// asResponse converts a value of the registry to the type in which a client receives it.
func asResponse[T any](value any) (converted T) {
	encoded, _ := json.Marshal(value) // it was decoded from a record
	_ = json.Unmarshal(encoded, &converted)
	return converted
}
