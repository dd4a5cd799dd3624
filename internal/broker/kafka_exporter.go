package broker

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/chronik-stream/chronik/internal/admin/peeroffsets"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// exporterWait is how long a scrape waits for the shards of groups. Groups of shards that have not answered are left out.
const exporterWait = time.Second

// kafkaExporter serves the series of kafka_exporter, under its names and with its labels, so that dashboards and alerts made
// for it work. They are computed when they are scraped.
//
// Each series is served by one broker, so that sums over the brokers of a cluster are right: offsets by the leader of the
// partition, groups by their coordinator, series about the metadata by the active controller.
//
// To compute the lag of its groups, a coordinator asks other brokers where the partitions end that they lead. It waits half a
// second at most. Unknown lags are left out and counted, so that an alert on that number can fire when alerts on the lag
// cannot.
//
// Names of topics and groups are labels, and clients can make any number of both. So there are at most max series of topics
// and as many of groups. They are taken in a stable order. A topic or group that does not fit is left out with all its series,
// and counted.
type kafkaExporter struct {
	b     *Broker
	max   int
	peers *peeroffsets.Client

	brokers, brokerInfo, leftOut                           *prometheus.Desc
	partitions, leader, preferred, replicas, inSync, under *prometheus.Desc
	newest, oldest                                         *prometheus.Desc
	members, committed, committedSum, lag, lagSum          *prometheus.Desc
	unknownLag, unknownGroups                              *prometheus.Desc
}

func newKafkaExporter(b *Broker, most int) *kafkaExporter {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	partition := func(name, help string) *prometheus.Desc {
		return desc("kafka_topic_partition_"+name, help, "topic", "partition")
	}
	const ofGroup = "kafka_consumergroup_"
	return &kafkaExporter{
		b: b, max: most, peers: peeroffsets.New(b.o.NodeID, b.o.InterBroker, b.o.AskPeer, b.o.Dial, b.log),
		brokers:    desc("kafka_brokers", "Brokers that are registered and not fenced."),
		brokerInfo: desc("kafka_broker_info", "A broker that is registered and not fenced.", "id", "address"),
		leftOut: desc("chronik_kafka_exporter_left_out",
			"Topics, or groups, whose series are not among the others because there would be more than metrics.kafka.series.max.", "what"),
		partitions: desc("kafka_topic_partitions", "Partitions of a topic.", "topic"),
		leader:     partition("leader", "Broker that leads the partition; -1: none."),
		preferred:  partition("leader_is_preferred", "1 if the leader is the first of the replicas."),
		replicas:   partition("replicas", "Replicas of the partition."),
		inSync:     partition("in_sync_replica", "Replicas that are in sync."),
		under:      partition("under_replicated_partition", "1 if a replica is not in sync."),
		newest:     partition("current_offset", "Offset that the next record which consumers can read will have: the high watermark."),
		oldest:     partition("oldest_offset", "Offset of the first record."),
		members:    desc(ofGroup+"members", "Members of a group.", "consumergroup"),
		committed:  desc(ofGroup+"current_offset", "Offset that a group has committed.", "consumergroup", "topic", "partition"),
		committedSum: desc(ofGroup+"current_offset_sum", "Sum of the offsets that a group has committed for a topic.",
			"consumergroup", "topic"),
		lag: desc(ofGroup+"lag", "Records of a partition behind the offset that a group has committed.",
			"consumergroup", "topic", "partition"),
		lagSum: desc(ofGroup+"lag_sum", "Sum of a group's lag on a topic, if it is known for all partitions that the group has committed for.",
			"consumergroup", "topic"),
		unknownLag: desc("chronik_consumergroup_lag_unknown",
			"Partitions that consumer groups have committed for and whose lag is not known, because no broker that leads them has answered."),
		unknownGroups: desc("chronik_consumergroup_shards_unknown",
			"Partitions of __consumer_offsets that this broker leads and whose groups have no series, because their coordinator has no state or is busy."),
	}
}

// Describe implements prometheus.Collector.
func (e *kafkaExporter) Describe(c chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		e.brokers, e.brokerInfo, e.leftOut, e.partitions, e.leader, e.preferred, e.replicas, e.inSync, e.under, e.newest, e.oldest,
		e.members, e.committed, e.committedSum, e.lag, e.lagSum, e.unknownLag, e.unknownGroups,
	} {
		c <- d
	}
}

// Collect implements prometheus.Collector.
func (e *kafkaExporter) Collect(c chan<- prometheus.Metric) {
	out := &series{c: c, left: e.max}
	img := e.b.ctl.Image()
	e.topics(img, out)
	gauge(c, e.leftOut, int64(out.leftOut), "topics")
	out = &series{c: c, left: e.max}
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

// take passes on all series of a group, or none.
func (s *series) take(all []prometheus.Metric) {
	if !s.room(len(all)) {
		return
	}
	for _, m := range all {
		s.c <- m
	}
}

func gauge(c chan<- prometheus.Metric, d *prometheus.Desc, v int64, labels ...string) {
	c <- sample(d, v, labels...)
}

func sample(d *prometheus.Desc, v int64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
}

// partitionSeries are the gauges of one partition, which share their labels: these are most of what a scrape of thousands of partitions makes.
type partitionSeries struct {
	partition, topic string
	labels           []*dto.LabelPair
	gauges           [7]partitionGauge
	n                int // of gauges
}

func newPartitionSeries(topic string, index int32) *partitionSeries {
	s := &partitionSeries{partition: strconv.Itoa(int(index)), topic: topic}
	s.labels = []*dto.LabelPair{{Name: &labelPartition, Value: &s.partition}, {Name: &labelTopic, Value: &s.topic}} // in the order of their names, as they must be
	return s
}

func (s *partitionSeries) add(d *prometheus.Desc, v int64) {
	g := &s.gauges[s.n]
	s.n++
	g.desc, g.labels, g.value = d, s.labels, float64(v)
	g.gauge.Value = &g.value
}

// compare has the partitions in the order of a scrape. The registry sorts all series, and is much faster if they are sorted.
func (s *partitionSeries) compare(t *partitionSeries) int {
	return cmp.Or(strings.Compare(s.partition, t.partition), strings.Compare(s.topic, t.topic))
}

var labelPartition, labelTopic = "partition", "topic"

// partitionGauge is a prometheus.Metric.
type partitionGauge struct {
	desc   *prometheus.Desc
	labels []*dto.LabelPair
	value  float64
	gauge  dto.Gauge
}

// Desc implements prometheus.Metric.
func (g *partitionGauge) Desc() *prometheus.Desc { return g.desc }

// Write implements prometheus.Metric.
func (g *partitionGauge) Write(m *dto.Metric) error {
	m.Label, m.Gauge = g.labels, &g.gauge
	return nil
}

func zeroOne(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// topics serves the series about the metadata, if this broker is the active controller, and the offsets of the partitions
// that it leads.
func (e *kafkaExporter) topics(img *metadata.Image, out *series) {
	controller, _ := img.Controller()
	controls := controller == e.b.o.NodeID
	if controls {
		active := int64(0)
		for _, b := range img.Brokers() {
			if b.Fenced {
				continue
			}
			active++
			address := net.JoinHostPort(b.Host(), strconv.Itoa(int(b.Port())))
			gauge(out.c, e.brokerInfo, 1, strconv.Itoa(int(b.ID)), address)
		}
		gauge(out.c, e.brokers, active)
	}
	var all []*partitionSeries
	for t := range img.Topics() {
		before, n := len(all), 0
		if controls {
			n = 1
		}
		for _, p := range t.Partitions {
			if n > out.left {
				break // the topic is left out, however many more it has
			}
			start, end, leads := e.offsets(t, p.Index)
			if !controls && !leads {
				continue
			}
			of := newPartitionSeries(t.Name, p.Index)
			if controls {
				of.add(e.leader, int64(p.Leader))
				of.add(e.preferred, zeroOne(p.Leader == p.Replicas[0]))
				of.add(e.replicas, int64(len(p.Replicas)))
				of.add(e.inSync, int64(len(p.ISR)))
				of.add(e.under, zeroOne(len(p.ISR) < len(p.Replicas)))
			}
			if leads {
				of.add(e.newest, end)
				of.add(e.oldest, start)
			}
			n += of.n
			all = append(all, of)
		}
		if !out.room(n) {
			all = all[:before]
			continue
		}
		if controls {
			gauge(out.c, e.partitions, int64(len(t.Partitions)), t.Name)
		}
	}
	slices.SortFunc(all, (*partitionSeries).compare)
	for _, of := range all {
		for i := range of.n {
			out.c <- &of.gauges[i]
		}
	}
}

// offsets returns where a partition that this broker leads begins and ends for consumers.
func (e *kafkaExporter) offsets(t *metadata.Topic, index int32) (start, end int64, ok bool) {
	if t == nil {
		return 0, 0, false
	}
	p, err := e.b.o.Replicas.ByID(t.ID, index)
	if err != nil {
		return 0, 0, false
	}
	log, err := p.Log()
	if leader, _ := p.LeaderEpoch(); err != nil || leader != e.b.o.NodeID {
		return 0, 0, false
	}
	return log.Start(), p.HighWatermark(), true
}

// groups serves the groups of the shards that answer in time, in the order of the shards and of the groups' names.
func (e *kafkaExporter) groups(img *metadata.Image, out *series) {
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
	theirs, unknown := e.peers.HighWatermarks(e.b.ctx, img, wanted)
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
func (e *kafkaExporter) usage(limit int) (list []group.Usage, leftOut, unknown int) {
	g := e.b.o.Groups
	timeout := time.NewTimer(exporterWait)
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
func (e *kafkaExporter) group(img *metadata.Image, u *group.Usage, theirs map[peeroffsets.Partition]int64) []prometheus.Metric {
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
func (e *kafkaExporter) topicOf(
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
