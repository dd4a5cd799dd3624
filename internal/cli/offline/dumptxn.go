package offline

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/record"
)

// transactionRecord decodes a record of __transaction_state.
func transactionRecord(r record.Record) item {
	id, known, err := txn.ParseKey(r.Key)
	if !known {
		return undecodedKey(r.Key, err)
	}
	fields := []field{{"transactionalId", id}}
	if r.Value == nil {
		return item{kind: "transaction-deleted", fields: fields}
	}
	md, err := txn.ParseValue(r.Value)
	if err != nil {
		return item{kind: "unreadable", fields: append(fields, field{"error", err.Error()})}
	}
	partitions := make([]string, len(md.Partitions))
	for i, p := range md.Partitions {
		partitions[i] = fmt.Sprintf("%s-%d", p.Topic, p.Index)
	}
	return item{kind: "transaction", fields: append(fields,
		field{"state", md.State.String()}, field{"producerId", md.Producer.ID}, field{"producerEpoch", md.Producer.Epoch},
		field{"timeoutMs", md.TimeoutMillis}, field{"startedAt", timeText(md.StartMillis)}, field{"partitions", partitions})}
}
