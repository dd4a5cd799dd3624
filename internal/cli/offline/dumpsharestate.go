package offline

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

// shareStateRecord decodes a record of __share_group_state.
func shareStateRecord(r record.Record) item {
	key, isUpdate, err := sharestate.ParseUpdateKey(r.Key)
	known := isUpdate
	if !known && err == nil {
		key, known, err = sharestate.ParseKey(r.Key)
	}
	if !known {
		return undecodedKey(r.Key, err)
	}
	fields := []field{{"group", key.Group}, {"topicId", metadata.FormatID(key.Topic)}, {"partition", key.Partition}}
	if r.Value == nil {
		return item{kind: "share-snapshot-deleted", fields: fields}
	}
	if isUpdate {
		return shareUpdate(fields, r.Value)
	}
	s, err := sharestate.ParseValue(r.Value)
	if err != nil {
		return item{kind: "unreadable", fields: append(fields, field{"error", err.Error()})}
	}
	return item{kind: "share-snapshot", fields: append(fields,
		field{"stateEpoch", s.StateEpoch}, field{"leaderEpoch", s.LeaderEpoch}, field{"startOffset", s.StartOffset}, field{"batches", batchTexts(s.Snapshot)})}
}

func shareUpdate(key []field, value []byte) item {
	u, err := sharestate.ParseUpdate(value)
	if err != nil {
		return item{kind: "unreadable", fields: append(key, field{"error", err.Error()})}
	}
	return item{kind: "share-update", fields: append(key,
		field{"leaderEpoch", u.LeaderEpoch}, field{"startOffset", u.StartOffset}, field{"batches", batchTexts(u.Snapshot)})}
}

func batchTexts(s delivery.Snapshot) []string {
	batches := make([]string, len(s.Batches))
	for i, b := range s.Batches {
		batches[i] = fmt.Sprintf("%d-%d:%s:%d", b.First, b.Last, b.State, b.Deliveries)
	}
	return batches
}
