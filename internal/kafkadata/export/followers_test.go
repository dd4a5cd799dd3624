package export

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestAFollowerThatMayHaveMissedTombstonesIsReported(t *testing.T) {
	cfg, err := config.Load(config.Sources{Environ: []string{"CHRONIK_NODE_ID=1", "CHRONIK_LOG_CLEANER_DELETE_RETENTION_MS=60000"}})
	if err != nil {
		t.Fatal(err)
	}
	purged := func(node int32, offset int64) *Purges {
		return &Purges{Node: node, Offsets: map[string]int64{"prices-0": offset}}
	}
	unknown := func(end int64) *Purges {
		id, image := storage.LogID{Topic: "prices", TopicID: [16]byte{1}}, kraft.NewImage()
		image.TopicIDs[id.Topic] = id.TopicID
		return (&Node{ID: 2, Metadata: &Metadata{}, Logs: []storage.ClosedLog{{ID: id, End: end, PurgesUnknown: true}}}).Purges(image)
	}
	divergent := &Purges{Node: 2, Divergent: map[string][]int32{"prices-0": {1}}}
	lagging := func(d time.Duration) *Purges {
		return &Purges{Node: 9, OutOfSync: map[string]map[int32]int64{"prices-0": {1: 1000 - d.Milliseconds()}}, ConfigMillis: -1 << 40}
	}
	for name, c := range map[string]struct {
		policy     string
		leader     int32
		start, end int64
		down       time.Duration
		purges     *Purges
		want       kafkadata.Outcome
	}{
		"down for two hours":      {"compact", 2, 0, 5, 2 * time.Hour, nil, kafkadata.Dropped},
		"down past the retention": {"compact", 2, 0, 5, 2 * time.Minute, nil, kafkadata.Changed},
		"stopped first":           {"compact", 2, 0, 5, time.Second, nil, ""},
		"last leader":             {"compact", 1, 0, 5, 48 * time.Hour, purged(3, 9), ""},
		"empty log":               {"compact", 2, 0, 0, 48 * time.Hour, purged(2, 9), ""},
		"not compacted":           {"delete", 2, 0, 5, 48 * time.Hour, nil, ""},
		"compacted in between":    {"delete", 2, 0, 5, time.Second, purged(3, 6), kafkadata.Dropped},
		"idle leader":             {"compact", 2, 0, 5, 48 * time.Hour, purged(2, 5), ""},
		"idle follower":           {"compact", 2, 0, 5, 48 * time.Hour, purged(3, 5), kafkadata.Dropped},
		"divergent":               {"delete", 2, 0, 5, time.Second, divergent, ""},
		"divergent and trimmed":   {"delete", 2, 3, 5, time.Second, divergent, kafkadata.Dropped},
		"divergent and emptied":   {"delete", 2, 5, 5, time.Second, divergent, kafkadata.Dropped},
		"unknown purges":          {"compact", 2, 0, 5, 2 * time.Minute, unknown(9), kafkadata.Dropped},
		"unknown, stopped first":  {"compact", 2, 0, 5, time.Second, unknown(9), ""},
		"unknown, idle leader":    {"compact", 2, 0, 5, 48 * time.Hour, unknown(5), ""},
		"lagging for two hours":   {"compact", 2, 0, 5, 0, lagging(2 * time.Hour), kafkadata.Dropped},
		"lagging past retention":  {"compact", 2, 0, 5, 0, lagging(2 * time.Minute), kafkadata.Changed},
		"lagging briefly":         {"compact", 2, 0, 5, 0, lagging(time.Second), ""},
		"emptied":                 {"compact", 2, 5, 5, 48 * time.Hour, purged(2, 9), ""},
	} {
		id := storage.LogID{Topic: "prices", TopicID: [16]byte{1}}
		n := &Node{ID: 1, Millis: 1000, Logs: []storage.ClosedLog{{ID: id, Start: c.start, End: c.end, HighWatermark: c.end}}}
		s := &Snapshot{Millis: n.Millis + c.down.Milliseconds(), Image: kraft.NewImage(), Purges: c.purges}
		for _, data := range []any{
			kraft.Topic{Name: id.Topic, TopicID: id.TopicID},
			kraft.Partition{TopicID: id.TopicID, Replicas: []int32{1, 2, 3}, ISR: []int32{c.leader}},
			kraft.Config{ResourceType: int8(config.KindTopic), ResourceName: id.Topic, Name: "cleanup.policy", Value: &c.policy},
		} {
			if err := s.Image.Apply(kraft.Record{Data: data}); err != nil {
				t.Fatal(err)
			}
		}
		findings := n.PlanFollowers(s, cfg)
		if strings.Contains(fmt.Sprint(findings), "prices-0") != (c.want != "") || len(findings) > 0 && findings[0].Outcome != c.want {
			t.Errorf("%s: the findings are %v", name, findings)
		}
	}
}

func TestAFollowerThatHasMissedAMirrorTruncationIsSetAside(t *testing.T) {
	cfg, err := config.Load(config.Sources{Environ: []string{"CHRONIK_NODE_ID=1"}})
	if err != nil {
		t.Fatal(err)
	}
	id := storage.LogID{Topic: "orders", TopicID: [16]byte{1}}
	s := &Snapshot{Image: kraft.NewImage(), Stamps: map[string]int32{"orders-0": 9}}
	err = errors.Join(s.Image.Apply(kraft.Record{Data: kraft.Topic{Name: id.Topic, TopicID: id.TopicID}}),
		s.Image.Apply(kraft.Record{Data: kraft.Partition{TopicID: id.TopicID, Replicas: []int32{1, 2}, ISR: []int32{2}}}))
	if err != nil {
		t.Fatal(err)
	}
	for stamp, want := range map[int]bool{5: true, 9: false, 12: true} {
		n := &Node{ID: 1, fs: vfstest.NewMem(), dirs: kafkadata.Dirs{Data: "/data"}, Logs: []storage.ClosedLog{{ID: id, End: 5}}}
		if err := errors.Join(n.fs.MkdirAll(n.logPath(id)), vfs.ReplaceFile(n.fs, fmt.Sprintf("%s/%020d.stamp", n.logPath(id), stamp), nil)); err != nil {
			t.Fatal(err)
		}
		if findings := n.PlanFollowers(s, cfg); n.isStale(id) != want {
			t.Errorf("with stamp %d, the findings are %v", stamp, findings)
		}
	}
}

func TestAFollowerThatHasMissedTheEndOfTieringIsSetAside(t *testing.T) {
	cfg, err := config.Load(config.Sources{Environ: []string{"CHRONIK_NODE_ID=1"}})
	if err != nil {
		t.Fatal(err)
	}
	id := storage.LogID{Topic: "orders", TopicID: [16]byte{1}}
	s := &Snapshot{Image: kraft.NewImage(), DisabledEnds: map[string]int64{"orders-0": 40}, Purges: &Purges{Node: 2, ConfigIndex: 7}}
	err = errors.Join(s.Image.Apply(kraft.Record{Data: kraft.Topic{Name: id.Topic, TopicID: id.TopicID}}),
		s.Image.Apply(kraft.Record{Data: kraft.Partition{TopicID: id.TopicID, Replicas: []int32{1, 2}, ISR: []int32{2}}}))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		start, end int64
		index      uint64
		want       bool
	}{
		"only the tail":       {40, 50, 6, true},
		"all records evicted": {40, 40, 6, true},
		"all records local":   {0, 50, 6, false},
		"trimmed later":       {41, 50, 6, false},
		"running":             {40, 50, 7, false},
	} {
		n := &Node{ID: 1, Position: Position{Index: c.index}, Logs: []storage.ClosedLog{{ID: id, Start: c.start, End: c.end}}}
		if findings := n.PlanFollowers(s, cfg); n.isStale(id) != c.want {
			t.Errorf("%s: the findings are %v", name, findings)
		}
	}
}
