package metadata

import (
	"testing"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestPartitionAccess(t *testing.T) {
	type verdict struct {
		access                       Access
		reads, writes, foreignEpochs bool
	}
	for _, c := range []struct {
		restoring bool
		phase     clusterv1.MirrorPhase
		want      verdict
	}{
		{false, clusterv1.MirrorPhase_MIRROR_PHASE_OPEN, verdict{AccessOpen, true, true, false}},
		{false, clusterv1.MirrorPhase_MIRROR_PHASE_COPYING, verdict{AccessReadOnly, true, false, true}},
		{false, clusterv1.MirrorPhase_MIRROR_PHASE_SEALING, verdict{AccessSealing, true, false, false}},
		{false, clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING, verdict{AccessTruncating, false, false, true}},
		{true, clusterv1.MirrorPhase_MIRROR_PHASE_OPEN, verdict{AccessFilling, false, false, true}},
		{true, clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING, verdict{AccessFilling, false, false, true}},
	} {
		p := Partition{Restoring: c.restoring, mirror: &clusterv1.MirrorPartition{Phase: c.phase}}
		access := p.Access()
		got := verdict{access, access.ServesReads(), access.AcceptsWrites(), access.KeepsForeignEpochs()}
		if got != c.want {
			t.Errorf("restoring %v in phase %v: got %+v, want %+v", c.restoring, c.phase, got, c.want)
		}
	}
}
