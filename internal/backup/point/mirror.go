package point

import (
	"google.golang.org/protobuf/proto"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// RestoredMirror returns the mirror state of a partition on other brokers. Each of them must confirm a pending truncation.
// A backup has no stamps.
func RestoredMirror(state *clusterv1.MirrorPartition, replicas []int32) *clusterv1.MirrorPartition {
	state = proto.CloneOf(state)
	state.Stamp = 0
	if state.GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING {
		state.Unconfirmed = replicas
	}
	return state
}
