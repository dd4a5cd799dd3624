package export

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestAFollowerThatMayHaveMissedTombstonesIsReported(t *testing.T) {
	cfg, err := config.Load(config.Sources{Environ: []string{"CHRONIK_NODE_ID=1"}})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		policy string
		leader int32
		end    int64
		down   time.Duration
		want   bool
	}{
		"down for two days": {"compact", 2, 5, 48 * time.Hour, true},
		"down for an hour":  {"compact", 2, 5, time.Hour, false},
		"last leader":       {"compact", 1, 5, 48 * time.Hour, false},
		"empty log":         {"compact", 2, 0, 48 * time.Hour, false},
		"not compacted":     {"delete", 2, 5, 48 * time.Hour, false},
	} {
		id := storage.LogID{Topic: "prices", TopicID: [16]byte{1}}
		n := &Node{ID: 1, Millis: 1000, Logs: []storage.ClosedLog{{ID: id, End: c.end}}}
		s := &Snapshot{Millis: n.Millis + c.down.Milliseconds(), Image: kraft.NewImage()}
		for _, data := range []any{
			kraft.Topic{Name: id.Topic, TopicID: id.TopicID},
			kraft.Partition{TopicID: id.TopicID, Replicas: []int32{1, 2}, ISR: []int32{c.leader}},
			kraft.Config{ResourceType: int8(config.KindTopic), ResourceName: id.Topic, Name: "cleanup.policy", Value: &c.policy},
		} {
			if err := s.Image.Apply(kraft.Record{Data: data}); err != nil {
				t.Fatal(err)
			}
		}
		findings := n.CheckFollowers(s, cfg)
		if strings.Contains(fmt.Sprint(findings), "prices-0") != c.want || Blocked(findings) != nil {
			t.Errorf("%s: the findings are %v", name, findings)
		}
	}
}
