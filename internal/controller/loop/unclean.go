package loop

import (
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// maxUncleanLines is how many partitions of one entry are logged individually.
const maxUncleanLines = 20

// reportUnclean logs and counts the elections in an entry that may have lost records. It skips partitions with a
// single replica, where there was no choice of leader.
func (l *Loop) reportUnclean(recs []*metadatav1.Record, img *metadata.Image) {
	n := 0
	for _, r := range recs {
		c := r.GetPartitionChange()
		if c.GetRecovery() != metadatav1.Recovery_RECOVERY_RECOVERING {
			continue
		}
		var topic metadata.ID
		copy(topic[:], c.GetTopicId())
		t, p := img.TopicByID(topic), img.Partition(topic, c.GetIndex())
		if p == nil || len(p.Replicas) == 1 {
			continue
		}
		l.metrics.unclean.Inc()
		known := l.logEnds.settle(partitionKey{topic, p.Index})
		n++
		if n > maxUncleanLines {
			continue
		}
		l.log.Warn("unclean leader election; the new leader may lack acknowledged records", "topic", t.Name, "partition", p.Index,
			"leader", p.Leader, "leader_epoch", p.LeaderEpoch, "possible_loss", known.possibleLoss(p))
	}
	if n > maxUncleanLines {
		l.log.Warn("unclean leader elections in more partitions", "partitions", n-maxUncleanLines)
	}
}

// possibleLoss describes the records that an election may have lost. q may be nil.
func (q *inquiry) possibleLoss(p *metadata.Partition) string {
	if q == nil {
		return "unknown: no replica has reported its log end offset"
	}
	own, ok := q.ends[p.Leader]
	if !ok || own.Failed {
		return (*inquiry)(nil).possibleLoss(p)
	}
	var others, silent []string
	for _, b := range p.Replicas {
		switch end, ok := q.ends[b]; {
		case b == p.Leader:
		case ok && !end.Failed:
			others = append(others, fmt.Sprintf("%d (up to offset %d of leader epoch %d)", b, end.Offset, end.Epoch))
		default:
			silent = append(silent, fmt.Sprint(b))
		}
	}
	text := fmt.Sprintf("records acknowledged after offset %d of leader epoch %d", own.Offset, own.Epoch)
	if len(silent) > 0 {
		text += "; broker " + strings.Join(silent, ", ") + " may have them and has not reported"
	}
	if len(others) > 0 {
		text += "; broker " + strings.Join(others, ", ") + " has no later records"
	}
	return text
}
