package node

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
)

// fencedBrokers returns an error that names the fenced brokers; nil if there are none.
func fencedBrokers(img *metadata.Image) error {
	var fenced []string
	for _, b := range img.Brokers() {
		if b.Fenced {
			fenced = append(fenced, fmt.Sprintf("broker %d", b.ID))
		}
	}
	if len(fenced) == 0 {
		return nil
	}
	return fmt.Errorf("fenced and not serving clients: %s; check the log of each broker that is not starting or shutting down", strings.Join(fenced, ", "))
}

// poorDisks returns an error that names the brokers whose disks are slow or nearly full; nil if there are none.
func poorDisks(img *metadata.Image) error {
	if problems := img.DiskProblems(); len(problems) > 0 {
		return errors.New(strings.Join(problems, "; "))
	}
	return nil
}

// diskMetric tells which brokers have a slow or nearly full disk.
type diskMetric struct {
	image func() *metadata.Image
	desc  *prometheus.Desc
}

func newDiskMetric(image func() *metadata.Image) *diskMetric {
	return &diskMetric{image, prometheus.NewDesc("chronik_cluster_disk_problem",
		"1 if the node's disk is slow or nearly full, so that other nodes lead its partitions where possible; otherwise 0.", []string{"node"}, nil)}
}

// Describe implements prometheus.Collector.
func (m *diskMetric) Describe(c chan<- *prometheus.Desc) { c <- m.desc }

// Collect implements prometheus.Collector.
func (m *diskMetric) Collect(c chan<- prometheus.Metric) {
	for _, b := range m.image().Brokers() {
		value := 0.0
		if b.DiskProblem() != "" {
			value = 1
		}
		c <- prometheus.MustNewConstMetric(m.desc, prometheus.GaugeValue, value, strconv.Itoa(int(b.ID)))
	}
}

// offlinePartitions returns an error if there are partitions without a leader.
func offlinePartitions(img *metadata.Image) error {
	offline, example := 0, ""
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Leader >= 0 {
				continue
			}
			if offline == 0 {
				example = fmt.Sprintf("%s-%d, with replicas on %v", t.Name, p.Index, p.Replicas)
			}
			offline++
		}
	}
	if offline == 0 {
		return nil
	}
	return fmt.Errorf("%d partitions have no leader (the first is %s); they are waiting for a fenced broker", offline, example)
}

// underReplicated returns an error if there are partitions with a leader and with replicas that are not in sync. Replicas that are being added do
// not count.
func underReplicated(img *metadata.Image) error {
	behind, below, example := 0, 0, ""
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Leader < 0 || len(p.ISR) >= len(p.Replicas)-len(p.Adding) {
				continue
			}
			behind++
			if behind == 1 {
				example = fmt.Sprintf("%s-%d, with replicas %v and ISR %v", t.Name, p.Index, p.Replicas, p.ISR)
			}
			if len(p.ISR) < img.MinISR(t, p) {
				below++
			}
		}
	}
	if behind == 0 {
		return nil
	}
	text := fmt.Sprintf("%d partitions are under-replicated (the first is %s)", behind, example)
	if below > 0 {
		text += fmt.Sprintf("; %d of them are below min.insync.replicas and reject acks=all writes", below)
	}
	return errors.New(text)
}

// Status is the overview that /healthz adds to its report.
type Status struct {
	Node       int32          `json:"node"`
	ClusterID  string         `json:"cluster_id"`
	RaftLeader int32          `json:"raft_leader"` // if none is known: 0, or -1 in a cluster that has a node 0
	RaftTerm   uint64         `json:"raft_term"`
	ImageIndex uint64         `json:"image_index"`
	Digest     string         `json:"image_digest"` // of the image at ImageIndex; equal on every node at an equal index
	Brokers    []BrokerStatus `json:"brokers"`
	Topics     int            `json:"topics"`
	Partitions int            `json:"partitions"`
	// UncleanElections are those since the start of this node in which records may have been lost.
	UncleanElections []string `json:"unclean_elections,omitempty"`
	// Warnings are the problems of this node that fail no check.
	Warnings []string `json:"warnings,omitempty"`
}

// BrokerStatus is one broker in a Status.
type BrokerStatus struct {
	ID     int32  `json:"id"`
	Addr   string `json:"addr"`
	Epoch  int64  `json:"epoch"`
	Fenced bool   `json:"fenced"`
}

func (n *Node) status() any {
	s := Status{Node: n.cfg.NodeID}
	s.RaftLeader, s.RaftTerm = n.cluster.Leader()
	img := n.cluster.Image()
	if s.RaftLeader == cluster.NoNode && !n.hasNodeZero(img) {
		s.RaftLeader = 0 // existing scripts expect it
	}
	s.ClusterID, s.ImageIndex, s.Digest = img.ClusterID(), img.Index(), fmt.Sprintf("%016x", img.Digest())
	s.Topics, s.Partitions, s.UncleanElections = img.TopicCount(), img.PartitionCount(), n.unclean.texts()
	_, s.Warnings = problem.Summarize(n.problems())
	for _, b := range img.Brokers() {
		s.Brokers = append(s.Brokers, brokerStatus(b))
	}
	return s
}

func (n *Node) hasNodeZero(img *metadata.Image) bool {
	return n.cfg.NodeID == 0 || img.Broker(0) != nil || slices.ContainsFunc(n.cfg.Peers, func(p config.Peer) bool { return p.ID == 0 })
}

func brokerStatus(b *metadata.Broker) BrokerStatus {
	s := BrokerStatus{ID: b.ID, Epoch: b.Epoch, Fenced: b.Fenced}
	if len(b.Listeners) > 0 {
		s.Addr = net.JoinHostPort(b.Listeners[0].Host, strconv.Itoa(int(b.Listeners[0].Port)))
	}
	return s
}
