package exporter

import (
	"context"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/share/sharelag"
)

// shareGroups serves the members of share groups and their lag on each topic. As for consumer groups, a sum leaves out
// the partitions whose lag is unknown.
func (e *Exporter) shareGroups(img *metadata.Image, groups []group.Usage, out *series) {
	var keys []sharestate.Key
	for _, g := range groups {
		for topic, partitions := range g.Shared {
			for _, p := range partitions {
				keys = append(keys, sharestate.Key{Group: g.Group, Topic: topic, Partition: p})
			}
		}
	}
	ctx, cancel := context.WithTimeout(e.ctx, backlogTimeout)
	defer cancel()
	progress := e.o.ShareLag.Read(ctx, img, keys)
	e.o.ShareLag.AddWaits(ctx, img, keys, progress)
	lags, unknown := sumShareLags(keys, progress)
	waits := sumShareWaits(keys, progress)
	gauge(out.c, e.unknownShareLag, unknown)
	for _, g := range groups {
		if !utf8.ValidString(g.Group) {
			out.leftOut++ // it cannot be a label
			continue
		}
		all := []prometheus.Metric{sample(e.shareMembers, int64(g.Members), g.Group)}
		for topic := range g.Shared {
			lag, known := lags[groupTopic{g.Group, topic}]
			if !known {
				continue
			}
			name := img.TopicByID(topic).Name
			all = append(all, sample(e.shareLag, lag, g.Group, name))
			if w, found := waits[groupTopic{g.Group, topic}]; found {
				all = append(all, sample(e.shareWaiting, w.Records, g.Group, name),
					prometheus.MustNewConstMetric(e.shareLastDue, prometheus.GaugeValue, w.Last.Seconds(), g.Group, name))
			}
		}
		out.take(all)
	}
}

type groupTopic struct {
	group string
	topic metadata.ID
}

func sumShareLags(keys []sharestate.Key, progress []sharelag.Progress) (lags map[groupTopic]int64, unknown int64) {
	lags = map[groupTopic]int64{}
	for i, p := range progress {
		if p.Err != nil || p.WaitsUnknown { // without the waits, the lag would raise a false alert
			unknown++
		} else if p.Lag >= 0 {
			lags[groupTopic{keys[i].Group, keys[i].Topic}] += p.Lag
		}
	}
	for i, p := range progress {
		if at := (groupTopic{keys[i].Group, keys[i].Topic}); (p.Lag < 0 || p.WaitsUnknown) && lags[at] == 0 {
			delete(lags, at) // 0 would claim that the queue is empty
		}
	}
	return lags, unknown
}

func sumShareWaits(keys []sharestate.Key, progress []sharelag.Progress) map[groupTopic]delivery.Waits {
	sums := map[groupTopic]delivery.Waits{}
	for i, p := range progress {
		if p.Waits != nil {
			at := groupTopic{keys[i].Group, keys[i].Topic}
			sum := sums[at]
			sum.Add(p.Waits.Records, p.Waits.Next, p.Waits.Last)
			sums[at] = sum
		}
	}
	return sums
}
