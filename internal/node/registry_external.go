package node

import (
	"context"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// leaderReads implements external.Source with calls that nodes of earlier releases serve too.
type leaderReads struct{ node *Node }

// LogEnd implements external.Source.
func (l leaderReads) LogEnd(ctx context.Context, t *metadata.Topic, p *metadata.Partition) (int64, error) {
	return l.node.cluster.LogEndOffset(ctx, p.Leader, t.ID, p.Index)
}

// Read implements external.Source.
func (l leaderReads) Read(ctx context.Context, t *metadata.Topic, p *metadata.Partition, from int64) ([]record.Batch, int64, error) {
	return l.node.repairer.ReadLeader(ctx, p.Leader, storage.LogID{Topic: t.Name, Partition: p.Index, TopicID: t.ID}, from)
}
