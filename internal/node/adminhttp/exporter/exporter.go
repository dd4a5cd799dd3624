// Package exporter serves the metrics of topics and consumer groups. It uses the names and labels of kafka_exporter,
// so that existing dashboards and alerts work. The values are computed during the scrape.
//
// Exactly one broker serves each series, so sums over a cluster are correct: the partition's leader serves its
// offsets, the coordinator its groups, and the active controller the series about metadata.
//
// A coordinator requests the offsets of remote partitions from their leaders and waits at most half a second. It
// omits and counts the lags that it does not learn, so that an alert can fire when the lag alerts cannot.
//
// Clients can create any number of topics and groups, and their names are labels. The number of series is therefore
// limited. A topic or group that exceeds the limit is omitted as a whole and counted; the selection is stable.
package exporter

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/replication/peeroffsets"
	"github.com/chronik-stream/chronik/internal/share/sharelag"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Options configure an Exporter. All fields are required.
type Options struct {
	NodeID   int32
	Image    func() *metadata.Image // returns the current metadata
	Replicas *replica.Manager
	Groups   *binding.Groups
	Peers    *peeroffsets.Client
	ShareLag *sharelag.Reader
	// Backlogs sends a request to a broker, which may be this one. The broker calls AnswerBacklogs.
	Backlogs func(ctx context.Context, broker int32, req *clusterv1.BacklogsRequest) (*clusterv1.BacklogsResponse, error)

	MaxSeries int // of topics, and again of groups
}

// Exporter is a prometheus.Collector.
type Exporter struct {
	o      Options
	ctx    context.Context // ends at Close, and with it the connections to other brokers
	cancel context.CancelFunc
	descs  []*prometheus.Desc

	brokers, brokerInfo, leftOut                           *prometheus.Desc
	partitions, leader, preferred, replicas, inSync, under *prometheus.Desc
	newest, oldest                                         *prometheus.Desc
	members, committed, committedSum, lag, lagSum          *prometheus.Desc
	lagRecords, lagSeconds, unknownLag, unknownGroups      *prometheus.Desc
	shareWaiting, shareLastDue                             *prometheus.Desc
	shareMembers, shareLag, unknownShareLag                *prometheus.Desc
}

// New returns an Exporter. It starts nothing.
func New(o Options) *Exporter {
	e := &Exporter{o: o}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		d := prometheus.NewDesc(name, help, labels, nil)
		e.descs = append(e.descs, d)
		return d
	}
	partition := func(name, help string) *prometheus.Desc {
		return desc("kafka_topic_partition_"+name, help, "topic", "partition")
	}
	group := func(name, help string, labels ...string) *prometheus.Desc {
		return desc(name, help, append([]string{"consumergroup"}, labels...)...)
	}
	e.leftOut = desc("chronik_kafka_exporter_left_out",
		"Number of topics or groups whose series are omitted because of metrics.kafka.series.max. With what=lags: groups that lack only lag_records and lag_seconds.", "what")
	e.brokers = desc("kafka_brokers", "Number of registered, unfenced brokers.")
	e.brokerInfo = desc("kafka_broker_info", "1 for each registered, unfenced broker.", "id", "address")
	e.partitions = desc("kafka_topic_partitions", "Number of partitions of the topic.", "topic")
	e.leader = partition("leader", "ID of the partition's leader, or -1 if it has none.")
	e.preferred = partition("leader_is_preferred", "1 if the preferred replica is the leader.")
	e.replicas = partition("replicas", "Number of replicas of the partition.")
	e.inSync = partition("in_sync_replica", "Number of replicas in the ISR.")
	e.under = partition("under_replicated_partition", "1 if the partition is under-replicated.")
	e.newest = partition("current_offset", "High watermark of the partition.")
	e.oldest = partition("oldest_offset", "Log start offset of the partition.")
	e.members = group("kafka_consumergroup_members", "Number of members of the group.")
	e.committed = group("kafka_consumergroup_current_offset", "Committed offset of the group.", "topic", "partition")
	e.committedSum = group("kafka_consumergroup_current_offset_sum", "Sum of the group's committed offsets for the topic.", "topic")
	e.lag = group("kafka_consumergroup_lag", "High watermark minus the group's committed offset.", "topic", "partition")
	e.lagSum = group("kafka_consumergroup_lag_sum",
		"Sum of the group's lag over the partitions that have a committed offset. Absent if any of these lags is unknown.", "topic")
	e.lagRecords = group("chronik_consumergroup_lag_records",
		"Lag of the group on the topic, as 'group describe' shows it. A partition without a committed offset counts in full.", "topic")
	e.lagSeconds = group("chronik_consumergroup_lag_seconds",
		"Age of the oldest batch of the topic that the group has not consumed, by its record timestamps. 0 if there is no lag.", "topic")
	e.unknownLag = desc("chronik_consumergroup_lag_unknown",
		"Number of consumed partitions whose lag is unknown because their leader did not respond or the committed offset is past the log end.")
	e.unknownGroups = desc("chronik_consumergroup_shards_unknown",
		"Number of __consumer_offsets partitions led by this broker whose groups have no series because the coordinator is loading, has failed or is busy.")
	e.shareMembers = desc("chronik_sharegroup_members", "Number of members of the share group.", "sharegroup")
	e.shareLag = desc("chronik_sharegroup_lag_records",
		"Offsets of the topic that the share group has not finished, including records in flight. Absent until the group has a start offset.", "sharegroup", "topic")
	e.shareWaiting = desc("chronik_sharegroup_waiting_records",
		"The part of chronik_sharegroup_lag_records that is not due yet. Absent unless the group has a backoff or a delay.", "sharegroup", "topic")
	e.shareLastDue = desc("chronik_sharegroup_waiting_seconds",
		"Time until the last of chronik_sharegroup_waiting_records is due.", "sharegroup", "topic")
	e.unknownShareLag = desc("chronik_sharegroup_lag_unknown",
		"Number of share partitions whose lag is unknown because their leader or the coordinator of their state did not respond.")
	return e
}

// Close closes the connections to other brokers.
func (e *Exporter) Close() { e.cancel() }

// Describe implements prometheus.Collector.
func (e *Exporter) Describe(c chan<- *prometheus.Desc) {
	for _, d := range e.descs {
		c <- d
	}
}

// Collect implements prometheus.Collector.
func (e *Exporter) Collect(c chan<- prometheus.Metric) {
	out := &series{c: c, left: e.o.MaxSeries}
	img := e.o.Image()
	e.topics(img, out)
	gauge(c, e.leftOut, int64(out.leftOut), "topics")
	out = &series{c: c, left: e.o.MaxSeries}
	e.groups(img, out)
	gauge(c, e.leftOut, int64(out.leftOut), "groups")
}

// series passes on series up to a limit.
type series struct {
	c       chan<- prometheus.Metric
	left    int // how many series may still be passed on
	leftOut int // topics or groups
}

// room reports whether so many series of a topic or group may be passed on.
func (s *series) room(n int) bool {
	if n > s.left {
		s.leftOut++
		return false
	}
	s.left -= n
	return true
}

// take passes on all series of a group and reports true, or passes on none.
func (s *series) take(all []prometheus.Metric) bool {
	if !s.room(len(all)) {
		return false
	}
	for _, m := range all {
		s.c <- m
	}
	return true
}

func gauge(c chan<- prometheus.Metric, d *prometheus.Desc, v int64, labels ...string) {
	c <- sample(d, v, labels...)
}

func sample(d *prometheus.Desc, v int64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
}
