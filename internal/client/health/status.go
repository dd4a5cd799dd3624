// Package health determines the state of a cluster: its nodes, its quorum, its unhealthy partitions and the
// reassignments in progress.
package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Status is the state of a cluster.
type Status struct {
	ClusterID  string   `json:"clusterId"`
	Healthy    bool     `json:"healthy"`
	Problems   []string `json:"problems"`
	Warnings   []string `json:"warnings"` // they do not make the cluster unhealthy
	Leader     int32    `json:"leader"`   // of the metadata quorum; -1: none
	Term       int32    `json:"term"`
	Committed  int64    `json:"committed"`
	Nodes      []Node   `json:"nodes"`
	Topics     int      `json:"topics"`     // without internal topics, as in topic list
	Partitions int      `json:"partitions"` // of those topics
	Leaderless []string `json:"leaderless"`
	Offline    []string `json:"offline"`    // partitions whose leader cannot use their log
	Unreadable []string `json:"unreadable"` // partitions whose leader cannot read all records
	Unclean    []string `json:"uncleanElections"`

	InternalTopics     int `json:"internalTopics"`
	InternalPartitions int `json:"internalPartitions"`

	UnderReplicated []string `json:"underReplicated"` // partitions with replicas that are not in sync, but for those that are being added
	BelowMinISR     []string `json:"belowMinIsr"`     // those of them that take no writes with acks=all
	Moving          []string `json:"moving"`          // partitions whose replicas are being changed

	AtRackRisk []string `json:"atRackRisk"` // partitions that would not survive the loss of one rack, although the racks allow it

	BrokenLinks [][2]int32 `json:"brokenLinks"` // pairs of running nodes that cannot reach each other

	Overdue []OverdueTransaction `json:"overdueTransactions"`

	StuckQueues []wire.StuckQueue `json:"stuckQueues"`

	Backup *Backup `json:"backup,omitempty"` // nil if the cluster has no backups

	Mirrors []Mirror `json:"mirrors,omitempty"`

	QuorumRackAtRisk string `json:"quorumRackAtRisk,omitempty"` // its loss would take the quorum, although the racks allow better

	voterChange string                                   // that is due
	led         map[int32][]kmsg.ListOffsetsRequestTopic // the partitions that each node leads
	lagging     []lagging
	found       []problem.Problem // the source of Problems and Warnings
	reported    []problem.Problem // by single nodes
	disks       []string          // that are slow or nearly full
	shared      []string          // addresses that two nodes advertise
	waiting     []Leaderless
	closed      []int32 // nodes that are cordoned or draining
	members     []int32 // of the quorum; empty if it has not responded
	leftOut     []int32 // nodes that have not rejoined since a recovery from quorum loss
}

// Node is a broker or a controller.
type Node struct {
	ID        int32  `json:"id"`
	Addr      string `json:"addr"`
	Rack      string `json:"rack,omitempty"`
	Roles     string `json:"roles,omitempty"` // its process.roles, if the quorum has responded
	Fenced    bool   `json:"fenced"`
	Unreached string `json:"unreached,omitempty"` // why this command cannot connect to the node's advertised address
	Voter     bool   `json:"voter"`
	Leader    bool   `json:"leader"`
	LogEnd    int64  `json:"logEnd"` // of its metadata log, as the leader knows it; -1: not known
}

// Check requests the state of the cluster from the first of brokers that responds; the client library would also try
// nodes that are down. patience bounds the wait for responses that are not essential.
func Check(ctx context.Context, cl *kgo.Client, brokers []*kgo.Broker, patience time.Duration) (*Status, error) {
	return CheckOver(ctx, &net.Dialer{Timeout: time.Second}, cl, brokers, patience)
}

// Dialer opens TCP connections.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// CheckOver is Check with the dialer that tries the advertised addresses.
func CheckOver(ctx context.Context, d Dialer, cl *kgo.Client, brokers []*kgo.Broker, patience time.Duration) (*Status, error) {
	s := &Status{Leader: -1, Term: -1, Committed: -1, Nodes: []Node{}, Leaderless: []string{}, Offline: []string{}, Unreadable: []string{}, Unclean: []string{}}
	s.Overdue, s.StuckQueues = []OverdueTransaction{}, []wire.StuckQueue{}
	var failed error
	var source *kgo.Broker
	for _, source = range brokers {
		if failed = s.ask(ctx, source, patience); failed == nil {
			break
		}
	}
	if failed != nil {
		return nil, failed
	}
	slices.SortFunc(s.Nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	s.dial(ctx, d)
	s.collectReports(ctx, cl, source, patience)
	if s.Leader >= 0 { // otherwise the unanswered DescribeQuorum request may still block the connection
		s.addBackup(ctx, retrying{source}, patience)
		s.addMirrors(ctx, retrying{source}, patience)
	}
	s.judge()
	return s, nil
}

// ask fills the state from one node's answers. It waits no longer than patience for those about the quorum: without a majority there
// are none, and the rest is shown all the same.
func (s *Status) ask(ctx context.Context, b *kgo.Broker, patience time.Duration) error {
	if err := s.brokers(ctx, b); err != nil {
		return err
	}
	if err := s.topics(ctx, b); err != nil {
		return err
	}
	// Last: a node answers a connection's requests in order, and this one may wait.
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := s.quorum(limited, b); limited.Err() != nil && ctx.Err() == nil {
		s.fail("the metadata quorum has no leader: a majority of the voters must be running")
	} else if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return err // it is not the cluster that is unwell
	} else if err != nil {
		s.fail("the metadata quorum does not respond: " + client.ErrorText(err, ""))
	}
	s.replicas(limited, b)
	return nil
}

func (s *Status) brokers(ctx context.Context, b *kgo.Broker) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	req.UnknownTags.Set(wire.TagUncleanElections, []byte{})
	req.UnknownTags.Set(wire.TagDisks, []byte{})
	req.UnknownTags.Set(wire.TagRackRisks, []byte{})
	req.UnknownTags.Set(wire.TagClosedNodes, []byte{})
	req.UnknownTags.Set(wire.TagSharedAddresses, []byte{})
	resp, err := b.RetriableRequest(ctx, req)
	if err != nil {
		return err
	}
	described := resp.(*kmsg.DescribeClusterResponse)
	if err := client.KafkaError(described.ErrorCode, described.ErrorMessage); err != nil {
		return err
	}
	s.addUnclean(decodeUnclean(described))
	described.UnknownTags.Each(func(tag uint32, lines []byte) {
		if tag == wire.TagSharedAddresses && len(lines) > 0 {
			s.shared = strings.Split(string(lines), "\n")
		}
		if tag == wire.TagDisks && len(lines) > 0 {
			s.disks = strings.Split(string(lines), "\n")
		}
	})
	risks, _ := wire.Tag(&described.UnknownTags, wire.TagRackRisks)
	closed, _ := wire.Tag(&described.UnknownTags, wire.TagClosedNodes)
	s.AtRackRisk, s.closed = strings.Fields(string(risks)), wire.NodeIDs(closed)
	s.ClusterID, s.Nodes = described.ClusterID, []Node{}
	for _, b := range described.Brokers {
		n := Node{ID: b.NodeID, Addr: net.JoinHostPort(b.Host, fmt.Sprint(b.Port)), Fenced: b.IsFenced, LogEnd: -1}
		if b.Rack != nil {
			n.Rack = *b.Rack
		}
		s.Nodes = append(s.Nodes, n)
	}
	return nil
}

func (s *Status) topics(ctx context.Context, b *kgo.Broker) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = nil // all
	resp, err := b.RetriableRequest(ctx, req)
	if err != nil {
		return err
	}
	s.Topics, s.Partitions, s.Leaderless, s.lagging, s.led = 0, 0, []string{}, nil, map[int32][]kmsg.ListOffsetsRequestTopic{}
	s.InternalTopics, s.InternalPartitions = 0, 0
	var waiting []kmsg.MetadataResponseTopic
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		if t.IsInternal {
			s.InternalTopics++
			s.InternalPartitions += len(t.Partitions)
		} else {
			s.Topics++
			s.Partitions += len(t.Partitions)
		}
		if t.Topic == nil {
			continue
		}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				s.Leaderless = append(s.Leaderless, fmt.Sprintf("%s-%d", *t.Topic, p.Partition))
				if len(waiting) == 0 || *waiting[len(waiting)-1].Topic != *t.Topic {
					waiting = append(waiting, kmsg.MetadataResponseTopic{Topic: t.Topic})
				}
				waiting[len(waiting)-1].Partitions = append(waiting[len(waiting)-1].Partitions, p)
				continue
			}
			if len(p.ISR) < len(p.Replicas) {
				s.lagging = append(s.lagging, lagging{*t.Topic, p.Partition, p.Replicas, len(p.ISR)})
			}
			s.leads(p.Leader, *t.Topic, p.Partition)
		}
	}
	slices.Sort(s.Leaderless)
	s.waiting = waitingPartitions(ctx, b, waiting)
	return nil
}

// leads notes that a node leads a partition; those of a topic come one after the other.
func (s *Status) leads(node int32, topic string, partition int32) {
	led := s.led[node]
	if len(led) == 0 || led[len(led)-1].Topic != topic {
		led = append(led, kmsg.ListOffsetsRequestTopic{Topic: topic})
	}
	end := kmsg.NewListOffsetsRequestTopicPartition()
	end.Partition, end.Timestamp = partition, -1
	led[len(led)-1].Partitions = append(led[len(led)-1].Partitions, end)
	s.led[node] = led
}

// maxAdvised is for how many topics it is said what their partitions wait for.
const maxAdvised = 20

// waitingPartitions asks for whom partitions without a leader wait.
func waitingPartitions(ctx context.Context, b *kgo.Broker, topics []kmsg.MetadataResponseTopic) (list []Leaderless) {
	topics = topics[:min(len(topics), maxAdvised)]
	if len(topics) == 0 {
		return nil
	}
	var names []string
	for _, t := range topics {
		names = append(names, *t.Topic)
	}
	leaders := EligibleLeaders(ctx, b, names)
	for _, t := range topics {
		for _, p := range t.Partitions {
			list = append(list, NewLeaderless(*t.Topic, p.Partition, p.Replicas, p.ISR, p.OfflineReplicas, leaders[*t.Topic][p.Partition]))
		}
	}
	return list
}

// dial connects to every node at its advertised address, which is the most frequent mistake in a configuration.
func (s *Status) dial(ctx context.Context, d Dialer) {
	var all sync.WaitGroup
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Addr == "-" {
			continue
		}
		all.Go(func() {
			conn, err := d.DialContext(ctx, "tcp", n.Addr)
			if err != nil {
				n.Unreached = client.Cause(err).Error()
				return
			}
			conn.Close()
		})
	}
	all.Wait()
}

// judge lists the problems.
func (s *Status) judge() {
	if s.Leader < 0 && len(s.found) == 0 {
		s.fail("the metadata quorum has no leader: a majority of the voters must be running")
	}
	s.fail(s.shared...)
	s.fail(s.disks...)
	var fenced, running []int32
	for _, n := range s.Nodes {
		if !n.Fenced {
			running = append(running, n.ID)
		}
		switch {
		case n.Fenced:
			fenced = append(fenced, n.ID)
		case n.Unreached != "":
			s.fail(fmt.Sprintf("node %d is unreachable from here at its advertised address %s: %s", n.ID, n.Addr, n.Unreached))
		}
	}
	if len(s.leftOut) > 0 {
		s.fail(fmt.Sprintf("left out of the recovery from quorum loss: node %s; start it with empty data directories and --replace-disk, "+
			"because its old disks cannot be used", client.IDs(s.leftOut)))
	}
	fenced = client.Without(fenced, s.leftOut)
	if len(fenced) > 0 {
		s.fail(fmt.Sprintf("not serving: node %s; start it or check its log", client.IDs(fenced)))
	}
	s.judgeQuorum()
	s.judgeReports()
	if len(s.Leaderless) > 0 {
		s.fail(client.Plural(len(s.Leaderless), "partition") + " without a leader: " + somePartitions(s.Leaderless))
		for i, l := range s.waiting {
			s.waiting[i].leftOut = len(client.Without(l.WaitsFor, s.leftOut)) == 0
		}
		s.fail(Advice(s.waiting, running...)...)
	}
	if len(s.BelowMinISR) > 0 {
		s.fail(client.Plural(len(s.BelowMinISR), "partition") + " below min.insync.replicas, rejecting writes with acks=all: " + somePartitions(s.BelowMinISR))
	}
	if len(s.UnderReplicated) > 0 {
		s.fail(client.Plural(len(s.UnderReplicated), "partition") + " under-replicated: " + somePartitions(s.UnderReplicated))
	}
	if len(s.AtRackRisk) > 0 {
		s.warn(client.Plural(len(s.AtRackRisk), "partition") +
			" would not survive the loss of one rack; 'chronik-server cluster balance' spreads the replicas: " + somePartitions(s.AtRackRisk))
	}
	s.judgeUnclean()
	s.render()
}
