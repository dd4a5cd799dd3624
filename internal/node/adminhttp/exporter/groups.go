package exporter

import (
	"errors"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replication/peeroffsets"
)

// shardTimeout is how long a scrape waits for the shards of groups. Groups of shards that have not answered are left out.
const shardTimeout = time.Second

// groups serves the groups of the shards that respond in time, in the order of the shards and of the groups' names.
func (e *Exporter) groups(img *metadata.Image, out *series) {
	u := e.usage(img)
	out.leftOut += u.leftOut
	gauge(out.c, e.unknownGroups, int64(u.unknownShards))
	gauge(out.c, e.leftOut, int64(u.withoutLag), "lags")
	known := e.askLeaders(img, u.groups)
	for i := range u.groups {
		if g := &u.groups[i]; !utf8.ValidString(g.Group) {
			out.leftOut++ // it cannot be a label
		} else if out.take(e.group(img, &g.Usage, known.ends)) {
			e.topicLags(out.c, g, known)
		}
	}
	gauge(out.c, e.unknownLag, int64(len(known.unknown)))
	e.shareGroups(img, u.shareGroups, out)
}

// askLeaders requests what the lags of the groups depend on.
func (e *Exporter) askLeaders(img *metadata.Image, groups []consumer) *lags {
	awaitBacklogs := e.requestBacklogs(groups)
	remote := map[peeroffsets.Partition]struct{}{}
	for i := range groups {
		for _, c := range groups[i].Offsets {
			t := img.TopicByName(c.Topic)
			if _, _, local := e.offsets(t, c.Partition); !local && t != nil && c.Partition >= 0 && int(c.Partition) < len(t.Partitions) {
				remote[peeroffsets.Partition{Topic: c.Topic, Index: c.Partition}] = struct{}{}
			}
		}
	}
	ends, _ := e.o.Peers.HighWatermarks(e.ctx, img, remote)
	for partition := range ends {
		delete(remote, partition)
	}
	return &lags{ends: ends, backlogs: awaitBacklogs(), unknown: remote}
}

// usage is the state of the groups of one or more shards.
type usage struct {
	groups        []consumer
	shareGroups   []group.Usage
	leftOut       int // groups beyond the limit of series
	withoutLag    int // groups beyond the limit of positions
	unknownShards int // shards that did not report all their offsets
}

// usage queries the shards one after the other. Together they copy at most MaxSeries groups and offsets, and as many
// positions.
func (e *Exporter) usage(img *metadata.Image) (all usage) {
	timeout := time.NewTimer(shardTimeout)
	defer timeout.Stop()
	offsetsLeft, positionsLeft := e.o.MaxSeries, e.o.MaxSeries
	shards := e.o.Groups.Shards()
	partitions := shards.Partitions()
	for i, p := range partitions {
		response := make(chan usage, 1) // so that the shard does not wait for a scrape that has ended
		maxOffsets, maxPositions := offsetsLeft, positionsLeft
		respond := func(u usage, err error) {
			switch {
			case err == nil:
				response <- u
			case errors.Is(err, coordinator.ErrLoadFailed), errors.Is(err, coordinator.ErrUnconfirmed), !errors.Is(err, coordinator.ErrNotCoordinator):
				response <- usage{unknownShards: 1}
			default:
				response <- usage{} // another broker has the shard
			}
		}
		shards.Submit(p, coordinator.Event[*group.Machine]{
			Run: func(m *group.Machine, _ coordinator.Now) coordinator.Result {
				u := shardUsage(img, m, maxOffsets, maxPositions)
				if len(u.groups)+len(u.shareGroups)+u.leftOut == 0 { // a replaced coordinator exports nothing either
					response <- u
					return coordinator.Result{}
				}
				return coordinator.Result{NoWait: true, Lease: true, Replies: []coordinator.Reply{func(err error) { respond(u, err) }}}
			},
			Fail: func(err error) { respond(usage{}, err) },
		})
		select {
		case u := <-response:
			all.groups = append(all.groups, u.groups...)
			all.shareGroups = append(all.shareGroups, u.shareGroups...)
			all.leftOut += u.leftOut
			all.withoutLag += u.withoutLag
			all.unknownShards += u.unknownShards
			for i := range u.groups {
				offsetsLeft -= u.groups[i].Size()
				positionsLeft -= len(u.groups[i].positions)
			}
			for i := range u.shareGroups {
				offsetsLeft -= u.shareGroups[i].Size()
			}
		case <-timeout.C:
			all.unknownShards += len(partitions) - i
			return all
		}
	}
	return all
}

// shardUsage runs on the goroutine of a shard.
func shardUsage(img *metadata.Image, m *group.Machine, maxOffsets, maxPositions int) (u usage) {
	var groups []group.Usage
	groups, u.leftOut = m.Usage(maxOffsets)
	for _, g := range groups {
		if g.Shared != nil {
			u.shareGroups = append(u.shareGroups, g)
			continue
		}
		c, fits := consumer{Usage: g}, true
		if g.Incomplete {
			u.unknownShards = 1
		} else if c.positions, fits = positionsOf(img, &g, m.Subscribed(g.Group), maxPositions); !fits {
			u.withoutLag++
		}
		maxPositions -= len(c.positions)
		u.groups = append(u.groups, c)
	}
	return u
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
		if !isCurrent(c, t) {
			continue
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
