package tier

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// Before a topic is tiered, each replica applies retention by itself. So the log of a new leader may start above the
// offset that its predecessor has uploaded. The offsets in between get a placeholder, which other replicas fill. The
// placeholder waits for the next upload, because the leader does not know the leader epoch at its end.
//
// A removed replica may be the only one with those records, so it stays until the leader lacks none; see checkLeader.
//
// A sole replica also has such a gap after the operator has accepted a loss with repair-log. Its next object then includes
// the gap, so that consumers skip it.

// withGap returns the next objects of the manifest, after a placeholder if they do not start at the tiered end.
func (v *view) withGap(objects []manifest.Object) []manifest.Object {
	first := objects[0]
	if v.pointer.Empty() || first.Start <= v.pointer.End {
		return objects
	}
	gap := manifest.NewPlaceholder(v.newName(), v.pointer.End, first.Start, first.MaxTimestamp, first.RetainFrom)
	return append([]manifest.Object{gap}, objects...)
}

// checkGap returns an error if the log starts above the tiered end, and no upload can close that gap now. skip means that
// the next object includes the gap.
func (v *view) checkGap(uploading bool) (skip bool, err error) {
	start, remedy := v.log.LocalStart(), "wait for the next upload"
	if v.pointer.Empty() || start <= v.pointer.End {
		return false, nil
	}
	accepted, err := v.log.StartsAtAcceptedLoss()
	skip = accepted && !v.replicated
	switch {
	case err != nil:
		return false, err
	case !skip && !v.mayWritePlaceholders():
		remedy = "run 'chronik-server cluster upgrade'"
	case uploading:
		return skip, nil
	}
	return false, fmt.Errorf("offsets %d to %d are neither uploaded nor on the leader's disk, so consumers wait there; %s, or elect a "+
		"replica that has them", v.pointer.End, start-1, remedy)
}

// checkLeader returns nil if the leader's log continues at the tiered end, so that no other copy of the later records is
// needed.
func (m *Manager) checkLeader(ctx context.Context, id storage.LogID, tieredEnd int64) error {
	p := m.o.Cluster.Image().Partition(id.TopicID, id.Partition)
	if p == nil || p.Leader == metadata.NoLeader {
		return errors.New("the partition has no leader")
	}
	if p.Access() == metadata.AccessTruncating { // a failback discards those records
		return nil
	}
	var start int64
	if log := m.o.Replicas.Directories().Log(id.Topic, id.Partition); log != nil && p.Leader == m.o.NodeID {
		start = log.LocalStart() // a read would also find this broker's stray logs
	} else {
		batches, next, err := m.o.ReadReplica(ctx, p.Leader, id, tieredEnd)
		if err != nil || len(batches) > 0 || next == math.MaxInt64 {
			return err
		}
		start = next
	}
	if start > tieredEnd {
		return fmt.Errorf("offsets %d to %d are neither uploaded nor on the leader's disk", tieredEnd, start-1)
	}
	return nil
}

// mayWritePlaceholders is false while the sweeper of an earlier release may delete the object that replaces one.
func (v *view) mayWritePlaceholders() bool {
	return v.m.o.Cluster.Image().FeatureLevel(metadata.BackupVersion) >= metadata.LevelKeptPoints
}
