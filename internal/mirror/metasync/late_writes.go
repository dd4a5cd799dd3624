package metasync

import (
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
)

// findLateWrites compares the promoted topics with the source. A topic keeps its last result while the source does not respond.
func (p *pass) findLateWrites(ctx context.Context) {
	topics := slices.DeleteFunc(p.topics(statePromoted), (*metadata.Topic).ReadOnly) // until then, the points are unknown
	if len(topics) == 0 {
		return
	}
	listed, err := p.listTopics(ctx)
	if err != nil {
		return
	}
	ends, late := p.readEnds(ctx, topics, listed), map[metadata.ID]int64{}
	for _, t := range topics {
		switch e := ends[t.Name]; {
		case e.err == nil:
			late[t.ID] = mirror.LateWrites(t, e.Ends, listed[t.Name].recreated(t))
		case listed[t.Name] != nil:
			late[t.ID] = p.lateWrites[t.ID]
		}
		if late[t.ID] > 0 && p.lateWrites[t.ID] == 0 {
			p.log.Warn("source has received records after the promotion", "topic", t.Name, "offsets", late[t.ID])
		}
	}
	p.lateWrites = late
}

func (p *pass) noteLateWrites() {
	for _, t := range p.topics(statePromoted) {
		if n := p.lateWrites[t.ID]; n > 0 {
			p.notes.add(note{kind: kindLateWrites, topic: t.Name, message: fmt.Sprintf(
				"the source's end offsets have risen by %d since the promotion, and those records are not copied; move its producers to this cluster", n)})
		}
	}
}
