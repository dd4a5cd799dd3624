package service

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestUnknownLagIsNotZero(t *testing.T) {
	const (
		cutover, now = 5000, 9000

		mirroring  = clusterv1.MirrorState_MIRROR_STATE_MIRRORING
		failedOver = clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER
	)
	point, behind := &clusterv1.MirrorPoint{Offset: 7}, &clusterv1.MirrorProgress{SourceEnd: 10, SyncedMs: 1000}
	for name, tt := range map[string]struct {
		topic           clusterv1.MirrorState
		partition       *clusterv1.MirrorPartition
		records, millis int64
	}{
		"the leader is silent":     {mirroring, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_COPYING, Progress: behind}, unknown, 8000},
		"the partition is sealing": {failedOver, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_SEALING, Progress: behind}, unknown, unknown},
		"the source never replied": {failedOver, &clusterv1.MirrorPartition{Point: point}, unknown, unknown},
		"the copy never caught up": {failedOver, &clusterv1.MirrorPartition{Point: point, Progress: &clusterv1.MirrorProgress{SourceEnd: 10}}, 3, unknown},
		"the copy was behind":      {failedOver, &clusterv1.MirrorPartition{Point: point, Progress: behind}, 3, 4000},
		"added after the cutover":  {failedOver, nil, 0, 0},
	} {
		topic := &metadata.Topic{Mirror: &clusterv1.MirrorTopic{State: tt.topic, SinceMs: cutover}}
		if records, millis := lag(topic, &adminv1.MirroredPartition{State: tt.partition}, now); records != tt.records || millis != tt.millis {
			t.Errorf("%s: %d records and %d ms, want %d and %d", name, records, millis, tt.records, tt.millis)
		}
	}
}
