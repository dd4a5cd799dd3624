package exporter

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/chronik-stream/chronik/internal/metadata"
)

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
func (e *Exporter) topics(img *metadata.Image, out *series) {
	controller, _ := img.Controller()
	controls := controller == e.o.NodeID
	if controls {
		active := int64(0)
		for _, b := range img.DataBrokers() {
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
func (e *Exporter) offsets(t *metadata.Topic, index int32) (start, end int64, ok bool) {
	if t == nil {
		return 0, 0, false
	}
	p, err := e.o.Replicas.ByID(t.ID, index)
	if err != nil {
		return 0, 0, false
	}
	offsets, err := p.Offsets()
	if leader, _ := p.LeaderEpoch(); err != nil || leader != e.o.NodeID {
		return 0, 0, false
	}
	return offsets.Start, p.HighWatermark(), true
}
