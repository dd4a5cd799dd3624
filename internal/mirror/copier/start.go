package copier

import (
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// deferredStart keeps records that the source has deleted. An application may delete the input that it has processed, as
// Kafka Streams does, and needs that input after a failover until its results are copied. The controller knows when they are.
type deferredStart struct {
	enabled bool
	source  int64 // the source's log start offset, or 0 if the copy has followed it immediately
	allowed int64 // by the controller
}

// defersStart reports whether a topic waits for the controller. One that is being promoted does not, because nothing
// would delete the records after its cutover.
func defersStart(img *metadata.Image, t *metadata.Topic) bool {
	return t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_MIRRORING &&
		len(img.Mirror(t.Mirror.GetMirror()).GetGroups()) > 0 && img.FeatureLevel(metadata.MirrorVersion) >= metadata.LevelStandby
}

// followStart deletes the records below the source's log start offset, as far as the controller allows. It deletes all of
// them if a replica may lack disk space, because the offsets of groups then wait for this copy.
func (p *partition) followStart(sourceStart int64) {
	followersStalled := p.window.full(p.copy.State().HighWatermark) && !p.replica.InSync()
	hasRoom := p.copy.Directory().CopyRoom() > 0 && !followersStalled
	start := sourceStart
	p.mu.Lock()
	p.start.source = 0
	if p.start.enabled && hasRoom && !p.progress.FirstCopy() {
		p.start.source, start = sourceStart, min(sourceStart, p.start.allowed)
	}
	p.mu.Unlock()
	p.copy.FollowStart(start)
}

// FollowStarts allows the copies that this broker leads to delete records. They do so after their next fetch.
func (m *Manager) FollowStarts(req *mirrorv1.FollowStartsRequest) {
	partitions := *m.partitions.Load()
	for _, allowed := range req.GetPartitions() {
		id := partitionID{index: allowed.GetIndex()}
		copy(id.topic[:], allowed.GetTopicId())
		if p := partitions[id]; p != nil && p.epoch == allowed.GetLeaderEpoch() {
			p.mu.Lock()
			p.start.allowed = max(p.start.allowed, allowed.GetLogStart())
			p.mu.Unlock()
		}
	}
}
