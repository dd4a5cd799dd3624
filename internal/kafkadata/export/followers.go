package export

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

// CheckFollowers reports the replicas whose leaders may have purged tombstones or markers while this node was down. Chronik
// would copy such a log again, but Kafka only appends to it. The finding does not block, because only the leader knows what it
// has purged, and a short delete.retention.ms elapses during any shutdown.
func (n *Node) CheckFollowers(s *Snapshot, c *config.Config) kafkadata.Findings {
	var stale []string
	c = withDynamic(c, s.Image)
	for _, l := range n.Logs {
		p := s.Image.Topics[l.ID.TopicID].Partitions[l.ID.Partition]
		if n.Millis == 0 || l.End == l.Start || !slices.Contains(p.Replicas, n.ID) || slices.Contains(p.ISR, n.ID) {
			continue
		}
		topic := c.Topic(s.Image.Configs[kraft.Resource{Type: int8(config.KindTopic), Name: l.ID.Topic}])
		if (topic.Compacted() || l.Compacted) && s.Millis-n.Millis > topic.DeleteRetentionMillis {
			stale = append(stale, l.ID.String())
		}
	}
	var r report
	if len(stale) > 0 {
		r.add(kafkadata.Changed, fmt.Sprint("node ", n.ID),
			"it was down for longer than delete.retention.ms, so its compacted logs may keep deleted keys and aborted records in Kafka",
			restartRemedy+"; or, when all nodes are exported and before you start Kafka, remove this node's cleaner-offset-checkpoint and "+
				"its log directories "+strings.Join(stale, ", "))
	}
	return r.findings()
}
