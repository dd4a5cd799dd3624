package repair

import (
	"context"
	"fmt"
	"math"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/patch"
	repairv1 "github.com/chronik-stream/chronik/proto/repair/v1"
)

// ReadReplica returns some batches from an offset on, and the offset after them. It reads the disk of any node, including
// this one, and does not stop at the high watermark. Without batches, the replica has no records before next.
func (r *Repairer) ReadReplica(ctx context.Context, node int32, id storage.LogID, from int64) (_ []record.Batch, next int64, err error) {
	var c patch.Copy
	if node == r.opts.NodeID {
		c, err = r.opts.Replicas.Directories().ReadCopy(id, from, math.MaxInt64)
	} else {
		c, err = r.read(ctx, node, &repairv1.ReadRequest{
			Topic: id.Topic, TopicId: id.TopicID[:], Partition: id.Partition, From: from, To: math.MaxInt64,
		})
	}
	if err != nil {
		return nil, 0, fmt.Errorf("read from node %d: %w", node, err)
	}
	batches, _, err := c.Split(0) // the log may start inside a batch
	return batches, c.Next, err
}
