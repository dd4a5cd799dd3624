package service

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

var (
	topicsDesc = prometheus.NewDesc("chronik_mirror_topics",
		"The topics of a mirror in each state. Every node reports all of them.", []string{"mirror", "state"}, nil)
	lagRecordsDesc = prometheus.NewDesc("chronik_mirror_lag_records",
		"Offsets that the source was last known to have and the copy lacks, in the partitions that this node leads. "+
			"Absent while unknown, as when a partition of the topic has no leader.", []string{"mirror", "topic"}, nil)
	lagSecondsDesc = prometheus.NewDesc("chronik_mirror_lag_seconds",
		"The time since the partitions that this node leads, and those without a leader, last had all records of the source. "+
			"It grows while the source is unreachable. Absent during a first copy, unless another of them lags.", []string{"mirror", "topic"}, nil)
	failingDesc = prometheus.NewDesc("chronik_mirror_failing_partitions",
		"Partitions that this node leads and currently cannot copy, without those of paused and stopped topics. "+
			"The active controller adds those without a leader.", []string{"mirror"}, nil)
	notesDesc = prometheus.NewDesc("chronik_mirror_notes",
		"The notes of 'mirror describe' by kind, such as conflict, late-writes and error. Only the active controller reports them.",
		[]string{"mirror", "kind"}, nil)
	certificateDesc = prometheus.NewDesc("chronik_mirror_certificate_expiry_timestamp_seconds",
		"Earliest expiry time of the client certificate with which this node connects to the source, and of its intermediate certificates, "+
			"in seconds since the Unix epoch.", []string{"mirror"}, nil)
)

// collector computes the metrics at each scrape, so that no series outlives its topic or leadership.
type collector struct{ s *Service }

// Describe implements prometheus.Collector.
func (collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{topicsDesc, lagRecordsDesc, lagSecondsDesc, failingDesc, notesDesc, certificateDesc} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	for _, d := range c.s.local() {
		gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, append([]string{d.GetMirror().GetName()}, labels...)...)
		}
		states, failing := map[clusterv1.MirrorState]float64{}, 0.0
		for _, t := range d.GetTopics() {
			state := mirrors.StateOf(d.GetMirror(), t)
			states[state]++
			records, millis, failed := topicMetrics(t, c.s.o.NodeID, d.GetSync() != nil)
			if records >= 0 {
				gauge(lagRecordsDesc, float64(records), t.GetName())
			}
			if millis >= 0 {
				gauge(lagSecondsDesc, float64(millis)/1000, t.GetName())
			}
			if state != clusterv1.MirrorState_MIRROR_STATE_PAUSED && state != clusterv1.MirrorState_MIRROR_STATE_STOPPED {
				failing += float64(failed)
			}
		}
		gauge(failingDesc, failing)
		if expires := c.s.o.Sources.CertificateExpires(d.GetMirror().GetName()); !expires.IsZero() {
			gauge(certificateDesc, float64(expires.Unix()))
		}
		for number := range clusterv1.MirrorState_name {
			if state := clusterv1.MirrorState(number); number != 0 {
				gauge(topicsDesc, states[state], mirrors.StateName(state))
			}
		}
		notes := map[mirrorv1.SyncStatus_Note_Kind]float64{}
		for _, note := range d.GetSync().GetNotes() {
			notes[note.GetKind()]++
		}
		for number := range mirrorv1.SyncStatus_Note_Kind_name {
			if kind := mirrorv1.SyncStatus_Note_Kind(number); number != 0 && d.GetSync() != nil {
				gauge(notesDesc, notes[kind], mirrors.KindName(kind))
			}
		}
	}
}

// topicMetrics returns the total lag in records, the largest lag in time, and the number of failing partitions. It covers
// the partitions that a node leads, and those without a leader. Only the active controller counts the latter as failing,
// so that the sum over all nodes is correct.
func topicMetrics(t *adminv1.MirroredTopic, node int32, controller bool) (records, millis int64, failing int) {
	covered, recordsKnown, millisKnown := false, true, true
	millis = unknown
	for _, p := range t.GetPartitions() {
		led := p.GetLeader() == node
		if !isClosed(p) || !led && p.GetLeader() != metadata.NoLeader {
			continue
		}
		covered, recordsKnown, millisKnown = true, recordsKnown && p.GetLagRecords() >= 0, millisKnown && p.GetLagMs() >= 0
		records, millis = records+p.GetLagRecords(), max(millis, p.GetLagMs())
		// A leader has no status while the partition is truncating, or while its log is not open.
		if (led || controller) && (p.GetStatus() == nil || p.GetStatus().GetError() != "") {
			failing++
		}
	}
	if !covered || !recordsKnown {
		records = unknown
	}
	if millis == 0 && !millisKnown { // a higher value is a lower bound, which the alert needs
		millis = unknown
	}
	return records, millis, failing
}
