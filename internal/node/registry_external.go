package node

import (
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replication/peeroffsets"
	"github.com/chronik-stream/chronik/internal/storage"
)

// leaderReads implements external.Source with calls that nodes of earlier releases serve too.
type leaderReads struct{ node *Node }

// HighWatermark implements external.Source.
func (l leaderReads) HighWatermark(ctx context.Context, t *metadata.Topic, p *metadata.Partition) (int64, error) {
	marks := []int64{l.node.highWatermark(t.ID, p.Index)}
	if p.Leader != l.node.cfg.NodeID {
		var err error
		marks, err = l.node.askHighWatermarks(ctx, p.Leader, []peeroffsets.Partition{{Topic: t.Name, Index: p.Index}})
		if err != nil {
			return 0, fmt.Errorf("node %d: %w", p.Leader, err)
		}
	}
	if len(marks) != 1 || marks[0] < 0 {
		return 0, fmt.Errorf("node %d does not lead partition %d yet", p.Leader, p.Index)
	}
	return marks[0], nil
}

// Read implements external.Source.
func (l leaderReads) Read(ctx context.Context, t *metadata.Topic, p *metadata.Partition, from int64) ([]record.Batch, int64, error) {
	return l.node.repairer.ReadReplica(ctx, p.Leader, storage.LogID{Topic: t.Name, Partition: p.Index, TopicID: t.ID}, from)
}
