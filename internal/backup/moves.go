package backup

import (
	"context"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// postponeTimeout is how long the coordinator waits for a move that is finishing.
const postponeTimeout = 2 * time.Second

// Mover moves the broker's replicas between its data directories. See moves.Mover.
type Mover interface {
	Postpone(context.Context) error
	Proceed()
}

// brokersWithMoves returns the live brokers that have several data directories. The move of a follower starts a leader epoch too.
func brokersWithMoves(img *metadata.Image) (ids []int32) {
	for _, b := range img.DataBrokers() {
		if !b.Fenced && len(b.Directories) > 1 {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// postponeMoves starts or ends a period in which moves start no leader epochs. A point is valid without that, because the cut
// detects a new epoch.
func (c *coordinator) postponeMoves(ctx context.Context, brokers []int32, postpone bool) {
	_, failed := callAll(ctx, postponeTimeout, brokers, func(ctx context.Context, broker int32) (*backupv1.PostponeMovesResponse, error) {
		return c.client(broker).PostponeMoves(ctx, &backupv1.PostponeMovesRequest{Postpone: postpone})
	})
	for _, err := range failed {
		c.o.Logger.Debug("cannot coordinate a restore point with moves between disks", "error", err)
	}
}
