package kraft

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/record"
)

// snapshotBatchBytes is the size at which a batch ends. Kafka reads batches of up to 8 MiB.
const snapshotBatchBytes = 1 << 20

// SnapshotName returns the file name of the snapshot that ends at p.
func (p Position) SnapshotName() string {
	return fmt.Sprintf("%020d-%010d.checkpoint", p.Offset, p.Epoch)
}

// EncodeSnapshot returns the content of a snapshot file with the records of Snapshot.
func (m *Image) EncodeSnapshot(epoch int32, timestamp int64) (file []byte, err error) {
	var b *record.Builder
	records := m.Snapshot(timestamp)
	for i, r := range records {
		key, value, err := r.Encode()
		if err != nil {
			return nil, err
		}
		if b == nil {
			b = record.NewBuilder()
			b.BaseOffset, b.LeaderEpoch, b.Control = int64(i), epoch, r.kind().control
		}
		b.Add(timestamp, key, value)
		if i+1 == len(records) || records[i+1].kind().control != b.Control || b.Size() >= snapshotBatchBytes {
			batch, err := b.Build()
			if err != nil {
				return nil, err
			}
			file, b = append(file, batch...), nil
		}
	}
	return file, nil
}
