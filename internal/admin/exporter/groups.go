package exporter

import (
	"errors"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/admin/peeroffsets"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// shardTimeout is how long a scrape waits for the shards of groups. Groups of shards that have not answered are left out.
const shardTimeout = time.Second

// groups serves the groups of the shards that answer in time, in the order of the shards and of the groups' names.
func (e *Exporter) groups(img *metadata.Image, out *series) {
	list, leftOut, unknown := e.usage(out.left)
	out.leftOut += leftOut
	gauge(out.c, e.unknownGroups, int64(unknown))
	wanted := map[peeroffsets.Partition]struct{}{}
	for i := range list {
		for _, c := range list[i].Offsets {
			if _, _, ok := e.offsets(img.TopicByName(c.Topic), c.Partition); !ok {
				wanted[peeroffsets.Partition{Topic: c.Topic, Index: c.Partition}] = struct{}{}
			}
		}
	}
	theirs, unknown := e.o.Peers.HighWatermarks(e.ctx, img, wanted)
	gauge(out.c, e.unknownLag, int64(unknown))
	for i := range list {
		if u := &list[i]; utf8.ValidString(u.Group) {
			out.take(e.group(img, u, theirs))
		} else {
			out.leftOut++ // it cannot be a label
		}
	}
}

// usage asks the shards, one after the other. Together they copy no more groups and offsets than limit. A shard answers at
// once: a metric need not wait until a commit is in the log. unknown is how many have not told of their groups.
func (e *Exporter) usage(limit int) (list []group.Usage, leftOut, unknown int) {
	g := e.o.Groups
	timeout := time.NewTimer(shardTimeout)
	defer timeout.Stop()
	partitions := g.Shards().Partitions()
	for i, p := range partitions {
		answer := make(chan usage, 1) // so that the shard does not wait for a scrape that has ended
		left := limit
		g.Shards().Submit(p, coordinator.Event[*group.Machine]{
			Run: func(m *group.Machine, _ coordinator.Now) coordinator.Result {
				used, out := m.Usage(left)
				answer <- usage{groups: used, leftOut: out}
				return coordinator.Result{}
			},
			Fail: func(err error) { answer <- usage{err: err} },
		})
		select {
		case a := <-answer:
			leftOut += a.leftOut
			if a.err != nil && (errors.Is(a.err, coordinator.ErrLoadFailed) || !errors.Is(a.err, coordinator.ErrNotCoordinator)) {
				unknown++ // else another broker has the shard
			}
			for i := range a.groups {
				limit -= 1 + len(a.groups[i].Offsets)
			}
			list = append(list, a.groups...)
		case <-timeout.C:
			return list, leftOut, unknown + len(partitions) - i
		}
	}
	return list, leftOut, unknown
}

// usage is the answer of one shard.
type usage struct {
	groups  []group.Usage
	leftOut int
	err     error
}

// group makes the series of one group. theirs has the ends of partitions that other brokers lead.
func (e *Exporter) group(img *metadata.Image, u *group.Usage, theirs map[peeroffsets.Partition]int64) []prometheus.Metric {
	list := []prometheus.Metric{sample(e.members, int64(u.Members), u.Group)}
	for rest := u.Offsets; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Topic == rest[0].Topic {
			n++
		}
		list = e.topicOf(img, u.Group, rest[:n], theirs, list)
		rest = rest[n:]
	}
	return list
}

// topicOf adds the series of one topic of a group.
func (e *Exporter) topicOf(
	img *metadata.Image, groupID string, offsets []group.Committed, theirs map[peeroffsets.Partition]int64, list []prometheus.Metric,
) []prometheus.Metric {
	name := offsets[0].Topic
	t := img.TopicByName(name)
	sum, lagSum, lags, n := int64(0), int64(0), 0, 0
	for i := range offsets {
		c := &offsets[i]
		if t == nil || c.TopicID != (metadata.ID{}) && c.TopicID != t.ID {
			continue // of a topic that was deleted
		}
		n++
		sum += c.Offset
		partition := strconv.Itoa(int(c.Partition))
		list = append(list, sample(e.committed, c.Offset, groupID, name, partition))
		_, end, ok := e.offsets(t, c.Partition)
		if !ok {
			end, ok = theirs[peeroffsets.Partition{Topic: name, Index: c.Partition}]
		}
		if ok {
			behind := max(end-c.Offset, 0)
			lags++
			lagSum += behind
			list = append(list, sample(e.lag, behind, groupID, name, partition))
		}
	}
	if n > 0 {
		list = append(list, sample(e.committedSum, sum, groupID, name))
	}
	if n > 0 && lags == n {
		list = append(list, sample(e.lagSum, lagSum, groupID, name))
	}
	return list
}
