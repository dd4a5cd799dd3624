package tier

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// Before a topic is tiered, each replica applies retention by itself. So the log of a new leader may start above the
// offset that its predecessor has uploaded. The offsets in between get a placeholder, which other replicas fill. The
// placeholder waits for the next upload, because the leader does not know the leader epoch at its end.
//
// A sole replica has such a gap after the operator has accepted a loss with repair-log. Its next object includes the gap,
// so that consumers skip it.

// withGap returns the next objects of the manifest, after a placeholder if they do not start at the tiered end.
func (v *view) withGap(objects []manifest.Object) []manifest.Object {
	first := objects[0]
	if v.pointer.Empty() || first.Start <= v.pointer.End {
		return objects
	}
	gap := manifest.NewPlaceholder(v.newName(), v.pointer.End, first.Start, first.MaxTimestamp, first.RetainFrom)
	return append([]manifest.Object{gap}, objects...)
}

// checkGap returns an error if the log starts above the tiered end, and no upload can close that gap now.
func (v *view) checkGap(uploading bool) error {
	start, remedy := v.log.LocalStart(), "wait for the next upload"
	switch {
	case v.pointer.Empty() || start <= v.pointer.End:
		return nil
	case v.replicated && !v.mayWritePlaceholders():
		remedy = "run 'chronik-server cluster upgrade'"
	case uploading:
		return nil
	}
	return fmt.Errorf("offsets %d to %d are neither uploaded nor on the leader's disk, so consumers wait there; %s, or elect a "+
		"replica that has them", v.pointer.End, start-1, remedy)
}

// mayWritePlaceholders is false while the sweeper of an earlier release may delete the object that replaces one.
func (v *view) mayWritePlaceholders() bool {
	return v.m.o.Cluster.Image().FeatureLevel(metadata.BackupVersion) >= metadata.LevelKeptPoints
}
