package registry

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// reserveShare bounds the writes to a full disk. It admits the schemas of some producers, but a copy must not use up the reserve
// that offset commits and transaction markers need.
const reserveShare = 256 << 10

// limitToSpace keeps a change from a full disk. A failed append would unload the state, and interrupt all reads. The error is
// temporary, because another replica may become the leader.
func (s *Schemas) limitToSpace(change state.Change) state.Change {
	p, err := s.options.Replicas.ByName([]byte(state.Topic), 0)
	if err != nil {
		return change
	}
	log := p.LocalLog()
	if log == nil || log.HasRoomToFollow() && !log.Directory().Full() {
		s.reserveUsed.Store(0)
		return change
	}
	return func(current *state.State, nowMillis int64) ([]coordinator.Record, error) {
		records, err := change(current, nowMillis)
		if err != nil || len(records) == 0 {
			return records, err
		}
		if !log.HasRoomToFollow() || s.reserveUsed.Load() >= reserveShare {
			return records, fmt.Errorf("the disk of node %d is full; delete topics, or add space", s.options.NodeID)
		}
		s.reserveUsed.Add(int64(coordinator.Size(records)))
		return records, nil
	}
}

// renewReserveShare covers a disk that has had space again while no schema has changed.
func (s *Schemas) renewReserveShare(img *metadata.Image) {
	if b := img.Broker(s.options.NodeID); b != nil && b.Storage != clusterv1.Storage_STORAGE_FULL && len(b.Impaired) == 0 {
		s.reserveUsed.Store(0)
	}
}
