package admin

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

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/wire"
)

// ClusterCommand makes the command for the cluster itself.
func ClusterCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "Inspect, balance and upgrade a cluster, and unregister nodes"}
	c := &client{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.clusterStatus(), c.clusterAPIVersions(), c.clusterDisk(), c.clusterBalance(), c.clusterUpgrade(), c.clusterUnregister())
}

// clusterState is the output of cluster status.
type clusterState struct {
	ClusterID  string      `json:"clusterId"`
	Healthy    bool        `json:"healthy"`
	Problems   []string    `json:"problems"`
	Warnings   []string    `json:"warnings"` // they do not make the cluster unhealthy
	Leader     int32       `json:"leader"`   // of the metadata quorum; -1: none
	Term       int32       `json:"term"`
	Committed  int64       `json:"committed"`
	Nodes      []nodeState `json:"nodes"`
	Topics     int         `json:"topics"`     // without internal topics, as in topic list
	Partitions int         `json:"partitions"` // of those topics
	Leaderless []string    `json:"leaderless"`
	Offline    []string    `json:"offline"`    // partitions whose leader cannot use their log
	Unreadable []string    `json:"unreadable"` // partitions whose leader cannot read all records
	Unclean    []string    `json:"uncleanElections"`

	InternalTopics     int `json:"internalTopics"`
	InternalPartitions int `json:"internalPartitions"`

	UnderReplicated []string `json:"underReplicated"` // partitions with replicas that are not in sync, but for those that are being added
	BelowMinISR     []string `json:"belowMinIsr"`     // those of them that take no writes with acks=all
	Moving          []string `json:"moving"`          // partitions whose replicas are being changed

	AtRackRisk []string `json:"atRackRisk"` // partitions that would not survive the loss of one rack, although the racks allow it

	BrokenLinks [][2]int32 `json:"brokenLinks"` // pairs of running nodes that cannot reach each other

	Overdue []overdueTransaction `json:"overdueTransactions"`

	QuorumRackAtRisk string `json:"quorumRackAtRisk,omitempty"` // its loss would take the quorum, although the racks allow better

	voterChange string                                   // that is due
	led         map[int32][]kmsg.ListOffsetsRequestTopic // the partitions that each node leads
	lagging     []lagging
	disks       []string // that are slow or nearly full
	shared      []string // addresses that two nodes advertise
	waiting     []leaderless
	closed      []int32 // nodes that are cordoned or draining
}

type nodeState struct {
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

func (c *client) clusterStatus() *cobra.Command {
	var w command.WatchFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show nodes, the metadata quorum and unhealthy partitions",
		Long: "Shows the nodes, the Raft metadata quorum, and the partitions that are leaderless or under-replicated. Unclean\n" +
			"leader elections are listed until the responding node restarts.\n\n" +
			"The exit code is 0 if the cluster is healthy and 3 otherwise.",
		Example: "  chronik-server cluster status --watch\n  chronik-server cluster status --exit-when-healthy --timeout 1m",
		Args:    command.NoArgs,
	}
	w.Add(cmd)
	cmd.Flags().BoolVarP(&w.UntilHealthy, "exit-when-healthy", "e", false, "wait up to --timeout until the cluster is reachable and healthy")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.Watch(cmd, w, func(ctx context.Context) (r command.Result, healthy bool, err error) {
			s, err := c.clusterState(ctx)
			if err != nil {
				return r, false, err
			}
			r = command.Result{Value: s, Table: s.table}
			for _, n := range s.Nodes {
				r.Names = append(r.Names, fmt.Sprint(n.ID))
			}
			return r, s.Healthy, nil
		})
	}
	return cmd
}

// clusterState asks for the cluster, its quorum and its topics. It asks one node that answers, and
// leaves no choice to the client library, which would also try nodes that are gone.
func (c *client) clusterState(ctx context.Context) (*clusterState, error) {
	s := &clusterState{Leader: -1, Term: -1, Committed: -1, Problems: []string{}, Warnings: []string{}, Nodes: []nodeState{}, Leaderless: []string{}, Offline: []string{}, Unreadable: []string{}, Unclean: []string{}}
	s.Overdue = []overdueTransaction{}
	var failed error
	patience := c.patience()
	for _, b := range c.Kafka.SeedBrokers() {
		if failed = s.ask(ctx, b, patience); failed == nil {
			break
		}
	}
	if failed != nil {
		return nil, failed
	}
	slices.SortFunc(s.Nodes, func(a, b nodeState) int { return cmp.Compare(a.ID, b.ID) })
	s.dial(ctx)
	s.logs(ctx, c.Kafka, patience)
	s.links(ctx, c.Kafka)
	s.judge()
	return s, nil
}

// patience is how long a command waits for answers that it can do without.
func (c *client) patience() time.Duration { return min(2*time.Second, c.Timeout/2) }

// ask fills the state from one node's answers. It waits no longer than patience for those about the quorum: without a majority there
// are none, and the rest is shown all the same.
func (s *clusterState) ask(ctx context.Context, b *kgo.Broker, patience time.Duration) error {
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
		s.Problems = append(s.Problems, "the metadata quorum has no leader: a majority of the voters must be running")
	} else if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return err // it is not the cluster that is unwell
	} else if err != nil {
		s.Problems = append(s.Problems, "the metadata quorum does not respond: "+command.KafkaErrorText(err, ""))
	}
	s.replicas(limited, b)
	return nil
}

func (s *clusterState) brokers(ctx context.Context, b *kgo.Broker) error {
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
	if err := command.KafkaError(described.ErrorCode, described.ErrorMessage); err != nil {
		return err
	}
	described.UnknownTags.Each(func(tag uint32, lines []byte) {
		if tag == wire.TagUncleanElections && len(lines) > 0 {
			s.Unclean = strings.Split(string(lines), "\n")
		}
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
	s.ClusterID, s.Nodes = described.ClusterID, []nodeState{}
	for _, b := range described.Brokers {
		n := nodeState{ID: b.NodeID, Addr: net.JoinHostPort(b.Host, fmt.Sprint(b.Port)), Fenced: b.IsFenced, LogEnd: -1}
		if b.Rack != nil {
			n.Rack = *b.Rack
		}
		s.Nodes = append(s.Nodes, n)
	}
	return nil
}

func (s *clusterState) topics(ctx context.Context, b *kgo.Broker) error {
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
func (s *clusterState) leads(node int32, topic string, partition int32) {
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
func waitingPartitions(ctx context.Context, b *kgo.Broker, topics []kmsg.MetadataResponseTopic) (list []leaderless) {
	topics = topics[:min(len(topics), maxAdvised)]
	if len(topics) == 0 {
		return nil
	}
	var names []string
	for _, t := range topics {
		names = append(names, *t.Topic)
	}
	leaders := eligibleLeaders(ctx, b, names)
	for _, t := range topics {
		for _, p := range t.Partitions {
			list = append(list, newLeaderless(*t.Topic, p.Partition, p.Replicas, p.ISR, p.OfflineReplicas, leaders[*t.Topic][p.Partition]))
		}
	}
	return list
}

// logs asks the nodes where the partitions end that they lead: a log that cannot be used is known to its leader alone.
func (s *clusterState) logs(ctx context.Context, cl *kgo.Client, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, n := range s.Nodes {
		if n.Fenced || n.Unreached != "" || len(s.led[n.ID]) == 0 {
			continue
		}
		all.Go(func() {
			req := kmsg.NewPtrListOffsetsRequest()
			req.ReplicaID, req.Topics = -1, s.led[n.ID]
			req.UnknownTags.Set(wire.TagUnreadable, []byte{})
			req.UnknownTags.Set(wire.TagOverdueTransaction, []byte{})
			resp, err := cl.Broker(int(n.ID)).Request(ctx, req)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				s.Problems = append(s.Problems, fmt.Sprintf("node %d did not report the state of its logs", n.ID))
				return
			}
			for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
				for _, p := range t.Partitions {
					name := fmt.Sprintf("%s-%d", t.Topic, p.Partition)
					if p.ErrorCode == kerr.KafkaStorageError.Code {
						s.Offline = append(s.Offline, name)
					}
					p.UnknownTags.Each(func(tag uint32, value []byte) {
						switch tag {
						case wire.TagUnreadable:
							s.Unreadable = append(s.Unreadable, name)
						case wire.TagOverdueTransaction:
							s.addOverdue(t.Topic, p.Partition, value)
						}
					})
				}
			}
		})
	}
	all.Wait()
	slices.Sort(s.Offline)
	slices.Sort(s.Unreadable)
}

// dial connects to every node at its advertised address, which is the most frequent mistake in a configuration.
func (s *clusterState) dial(ctx context.Context) {
	var all sync.WaitGroup
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Addr == "-" {
			continue
		}
		all.Go(func() {
			conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", n.Addr)
			if err != nil {
				n.Unreached = command.Cause(err).Error()
				return
			}
			conn.Close()
		})
	}
	all.Wait()
}

// judge lists the problems.
func (s *clusterState) judge() {
	if s.Leader < 0 && len(s.Problems) == 0 {
		s.Problems = append(s.Problems, "the metadata quorum has no leader: a majority of the voters must be running")
	}
	s.Problems = append(append(s.Problems, s.shared...), s.disks...)
	for _, link := range s.BrokenLinks {
		s.Problems = append(s.Problems, linkProblem(link))
	}
	var fenced []int32
	for _, n := range s.Nodes {
		switch {
		case n.Fenced:
			fenced = append(fenced, n.ID)
		case n.Unreached != "":
			s.Problems = append(s.Problems, fmt.Sprintf("node %d is unreachable from here at its advertised address %s: %s", n.ID, n.Addr, n.Unreached))
		}
	}
	if len(fenced) > 0 {
		s.Problems = append(s.Problems, fmt.Sprintf("not serving: node %s; start it or check its log", command.IDs(fenced)))
	}
	s.judgeQuorum()
	if len(s.Leaderless) > 0 {
		s.Problems = append(s.Problems, command.Plural(len(s.Leaderless), "partition")+" without a leader: "+some(s.Leaderless))
		s.Problems = append(s.Problems, advice(s.waiting)...)
	}
	if len(s.BelowMinISR) > 0 {
		s.Problems = append(s.Problems, command.Plural(len(s.BelowMinISR), "partition")+" below min.insync.replicas, rejecting writes with acks=all: "+some(s.BelowMinISR))
	}
	if len(s.UnderReplicated) > 0 {
		s.Problems = append(s.Problems, command.Plural(len(s.UnderReplicated), "partition")+" under-replicated: "+some(s.UnderReplicated))
	}
	if len(s.Offline) > 0 {
		s.Problems = append(s.Problems, command.Plural(len(s.Offline), "partition")+" offline because the leader cannot use the log files; see the leader's log: "+some(s.Offline))
	}
	if len(s.Unreadable) > 0 {
		s.Problems = append(s.Problems, command.Plural(len(s.Unreadable), "partition")+" with unreadable records; see the leader's log: "+some(s.Unreadable))
	}
	if len(s.Overdue) > 0 {
		s.Problems = append(s.Problems, s.overdueProblem())
	}
	if len(s.AtRackRisk) > 0 {
		s.Warnings = append(s.Warnings, command.Plural(len(s.AtRackRisk), "partition")+
			" would not survive the loss of one rack; 'chronik-server cluster balance' spreads the replicas: "+some(s.AtRackRisk))
	}
	s.Healthy = len(s.Problems) == 0
}

// some names a few of many.
func some(names []string) string {
	shown := names[:min(len(names), 5)]
	text := strings.Join(shown, ", ")
	if n := len(names) - len(shown); n > 0 {
		text += fmt.Sprintf(" and %d more", n)
	}
	return text
}

func (s *clusterState) table(t *command.Table) {
	state := "healthy"
	if !s.Healthy {
		state = "not healthy"
	}
	t.Line("cluster %s: %s", s.ClusterID, state)
	for _, p := range s.Problems {
		t.Line("  %s", p)
	}
	for _, w := range s.Warnings {
		t.Line("  warning: %s", w)
	}
	leader := "no leader"
	if s.Leader >= 0 {
		leader = fmt.Sprintf("leader %d, term %d, committed %d", s.Leader, s.Term, s.Committed)
	}
	t.Line("metadata: %s", leader)
	t.Line("topics: %d with %s", s.Topics, command.Plural(s.Partitions, "partition"))
	if s.InternalTopics > 0 {
		t.Line("internal topics: %d with %s", s.InternalTopics, command.Plural(s.InternalPartitions, "partition"))
	}
	if len(s.Moving) > 0 {
		t.Line("moving: %s; 'partition list' shows the progress", command.Plural(len(s.Moving), "partition"))
	}
	if len(s.Unclean) > 0 {
		t.Line("unclean elections that may have lost records:")
	}
	for _, e := range s.Unclean {
		t.Line("  %s", e)
	}
	head := []string{"NODE", "ADDRESS", "STATE", "QUORUM", "METADATA LOG", "RACK"}
	if s.hasRoles() {
		head = append(head, "ROLES")
	}
	t.Head(head...)
	for _, n := range s.Nodes {
		state, quorum, end := "serving", "observer", "-"
		if s.Term < 0 {
			quorum = "-" // not known
		}
		if n.Unreached != "" {
			state = "unreachable"
		}
		if n.Fenced {
			state = "fenced"
		}
		if n.Voter {
			quorum = "voter"
		}
		if n.Leader {
			quorum = "leader"
		}
		if n.LogEnd >= 0 {
			end = fmt.Sprint(n.LogEnd)
		}
		row := []any{n.ID, n.Addr, state, quorum, end, command.OrDash(n.Rack), command.OrDash(n.Roles)}
		t.Row(row[:len(head)]...)
	}
}
