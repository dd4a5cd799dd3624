package loop

import (
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// maxUncleanLines is how many partitions of one entry are logged on their own.
const maxUncleanLines = 20

// reportUnclean logs and counts the elections in an entry that may have lost records. With one replica there was no choice.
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
		l.m.unclean.Inc()
		known := l.logEnds.settle(partitionKey{topic, p.Index})
		if n++; n > maxUncleanLines {
			continue
		}
		l.log.Warn("Unclean election: the new leader of a partition may lack records that were acknowledged", "topic", t.Name, "partition", p.Index,
			"leader", p.Leader, "leader_epoch", p.LeaderEpoch, "cost", known.cost(p))
	}
	if n > maxUncleanLines {
		l.log.Warn("Unclean elections of further partitions", "partitions", n-maxUncleanLines)
	}
}

// cost says what an election may have lost.
func (q *inquiry) cost(p *metadata.Partition) string {
	if q == nil {
		return "not known: no replica has said how far its log reaches"
	}
	own, ok := q.ends[p.Leader]
	if !ok || own.Failed {
		return (*inquiry)(nil).cost(p)
	}
	var others, silent []string
	for _, b := range p.Replicas {
		switch end, ok := q.ends[b]; {
		case b == p.Leader:
		case ok && !end.Failed:
			others = append(others, fmt.Sprintf("%d (to offset %d of leader epoch %d)", b, end.Offset, end.Epoch))
		default:
			silent = append(silent, fmt.Sprint(b))
		}
	}
	text := fmt.Sprintf("what was acknowledged after offset %d of leader epoch %d", own.Offset, own.Epoch)
	if len(silent) > 0 {
		text += "; broker " + strings.Join(silent, ", ") + " may have it and has not reported"
	}
	if len(others) > 0 {
		text += "; broker " + strings.Join(others, ", ") + " has less"
	}
	return text
}
