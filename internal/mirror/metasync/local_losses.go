package metasync

import (
	"context"
	"maps"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/mirrorrpc"
)

// findLossesHere is the only function that changes lateWrites.localEnds. It needs no source, which may be down until retention
// has hidden such a loss. Until the source responds again, the number of late writes follows the change of the loss.
func (p *pass) findLossesHere(ctx context.Context) {
	topics := p.watchedTopics()
	cuts := p.readLocalCuts(ctx, topics)
	for _, t := range topics {
		l := p.lateWrites[t.ID]
		var ends map[int]int64
		if !p.copiesAgain(t) {
			ends = updatedEnds(l.localEnds, cuts[t.ID])
		}
		if maps.Equal(ends, l.localEnds) {
			continue
		}
		change := lostOffsets(t, ends) - lostOffsets(t, l.localEnds)
		if l.failedBack { // the source has discarded those records
			change = 0
		}
		l.localEnds, l.offsets = ends, max(0, l.offsets+change)
		p.lateWrites[t.ID] = l
		if change > 0 {
			p.log.Warn("copied records were lost after the cutover", "topic", t.Name, "offsets", change)
		}
	}
}

// updatedEnds applies the current cuts to the known ones. Another unclean election can bring records back, but retention cannot.
func updatedEnds(known map[int]int64, cuts []mirrorrpc.Cut) map[int]int64 {
	ends := map[int]int64{}
	maps.Copy(ends, known)
	for _, c := range cuts {
		switch earlier, wasLost := known[int(c.Index)]; {
		case wasLost && c.Expired:
			ends[int(c.Index)] = min(earlier, c.Offset)
		case c.Lost:
			ends[int(c.Index)] = c.Offset
		default:
			delete(ends, int(c.Index))
		}
	}
	return ends
}

func lostOffsets(t *metadata.Topic, ends map[int]int64) (lost int64) {
	for i, p := range t.Partitions {
		if end, found := ends[i]; found {
			lost += max(0, p.Mirror().GetPoint().GetOffset()-end)
		}
	}
	return lost
}

// readLocalCuts returns where the local logs stop having the mirrored records. After an unclean election, that can be below their
// cutover points. Only the source then has the records in between. It omits the logs whose leaders do not respond.
func (p *pass) readLocalCuts(ctx context.Context, topics []*metadata.Topic) map[metadata.ID][]mirrorrpc.Cut {
	search := mirrorrpc.CutSearch{}
	for _, t := range topics {
		if p.copiesAgain(t) {
			continue
		}
		for _, local := range t.Partitions {
			point := local.Mirror().GetPoint()
			if point != nil && point.GetLeaderEpoch() >= 0 && local.LeaderEpoch > local.Mirror().GetOwnEpoch() && local.Leader != metadata.NoLeader {
				search.Add(t.ID, local, point)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return search.RunAll(ctx, p.o.Nodes.EpochEnds, func(int32, error) {})
}

// copiesAgain reports whether a later failback has replaced the local log of a topic, and has shown its losses.
func (p *pass) copiesAgain(t *metadata.Topic) bool {
	current := p.img.Load().TopicByID(t.ID)
	return current == nil || current.Mirroring()
}
