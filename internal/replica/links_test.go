package replica

import (
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestLateChecksDoNotCountAsSilence(t *testing.T) {
	_, at := ledPartition(t, 1, 2, 3)
	img, _ := at.img.Apply(2, []*metadata.Record{metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelReplication)})
	m := &Manager{opts: Options{NodeID: 1}}
	for i, check := range []struct {
		late, heard bool
		want        []int32
	}{{}, {}, {late: true}, {}, {}, {want: []int32{3}}, {late: true, want: []int32{3}}, {heard: true}, {}} {
		m.Link(2).Heard()
		if check.heard {
			m.Link(3).Heard()
		}
		if got := m.findSilent(img, check.late); !slices.Equal(got, check.want) {
			t.Errorf("check %d: silent brokers %v, want %v", i, got, check.want)
		}
	}
}

func TestASlowLeaderDoesNotBlameTheLink(t *testing.T) {
	l, m := ledPartition(t, 1, 2, 3)
	m.silent = []int32{3}
	for _, m.slow = range []bool{false, true} {
		if got := l.cutOff(l.find(3), m); got == m.slow {
			t.Errorf("slow disk: %v; the follower is cut off: %v", m.slow, got)
		}
	}
}
