package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// PartitionCommand makes the command for the replicas and leaders of partitions.
func PartitionCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{Use: "partition", Short: "Reassign partitions and elect their leaders"}
	c := &client{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.partitionList(), c.partitionMove(), c.partitionCancel(), c.partitionElect())
}

// partitionScope is the part of a command line that says which partitions are meant.
const partitionScope = "[TOPIC[:PARTITION,...]...]"

// replicaMap is where the replicas of a cluster are.
type replicaMap struct {
	nodes  []nodeState
	closed []int32 // the nodes that are cordoned or draining
	topics kadm.TopicDetails
	moving map[string]map[int32]kmsg.ListPartitionReassignmentsResponseTopicPartition
}

func (c *client) replicaMap(ctx context.Context) (*replicaMap, error) {
	m := &replicaMap{moving: map[string]map[int32]kmsg.ListPartitionReassignmentsResponseTopicPartition{}}
	var err error
	s := &clusterState{}
	for _, b := range c.Kafka.SeedBrokers() {
		if err = s.brokers(ctx, b); err == nil {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	slices.SortFunc(s.Nodes, func(a, b nodeState) int { return cmp.Compare(a.ID, b.ID) })
	m.nodes, m.closed = s.Nodes, s.closed
	if m.topics, err = c.Admin.ListTopicsWithInternal(ctx); err != nil {
		return nil, err
	}
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, c.Kafka) // without topics: of all
	if err == nil {
		err = command.KafkaError(resp.ErrorCode, resp.ErrorMessage)
	}
	if command.Unserved(err) { // then nothing can be on its way
		return m, nil
	}
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		m.moving[t.Topic] = map[int32]kmsg.ListPartitionReassignmentsResponseTopicPartition{}
		for _, p := range t.Partitions {
			m.moving[t.Topic][p.Partition] = p
		}
	}
	return m, nil
}

// down lists the nodes of a list that do not serve.
func (m *replicaMap) down(ids []int32) (list []int32) {
	for _, id := range ids {
		if !slices.ContainsFunc(m.nodes, func(n nodeState) bool { return n.ID == id && !n.Fenced }) {
			list = append(list, id)
		}
	}
	return list
}

// expand returns the partitions that scopes mean, in order; without scopes, all.
func (m *replicaMap) expand(ctx context.Context, c *client, scopes []scope) ([]kadm.PartitionDetail, error) {
	var list []kadm.PartitionDetail
	for _, t := range m.topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			meant := func(s scope) bool {
				return s.topic == t.Topic && (len(s.partitions) == 0 || slices.Contains(s.partitions, p.Partition))
			}
			if len(scopes) == 0 || slices.ContainsFunc(scopes, meant) {
				list = append(list, p)
			}
		}
	}
	for _, s := range scopes {
		if !m.topics.Has(s.topic) {
			return nil, c.NoTopic(ctx, s.topic, m.topics)
		}
		if err := command.CheckPartitions(m.topics, []string{s.topic}, s.partitions); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// movingPartition is a partition on its way to other replicas.
type movingPartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"` // with those that are added and removed
	ISR       []int32 `json:"isr"`
	Adding    []int32 `json:"adding"`
	Removing  []int32 `json:"removing"`
	Copied    *int64  `json:"copied"` // bytes that the added replicas have; null: not known
	Size      *int64  `json:"size"`   // bytes that they will have
	WaitsFor  string  `json:"waitsFor"`
}

func (c *client) partitionList() *cobra.Command {
	var w command.WatchFlags
	cmd := &cobra.Command{
		Use:   "list " + partitionScope,
		Short: "List the ongoing partition reassignments",
		Long: "Lists the partitions that are being reassigned, how much has been copied, and what each reassignment waits for.\n" +
			"Without arguments it covers all topics.",
		Example:           "  chronik-server partition list --watch\n  chronik-server partition list --exit-when-done --timeout 1h",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	w.Add(cmd)
	cmd.Flags().BoolVarP(&w.UntilHealthy, "exit-when-done", "e", false, "wait up to --timeout until the reassignments have finished")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		scopes, err := parseScopes("", args)
		if err != nil {
			return err
		}
		return c.Watch(cmd, w, func(ctx context.Context) (r command.Result, done bool, err error) {
			list, err := c.movingPartitions(ctx, scopes)
			done = err == nil && len(list) == 0 || command.ExitCode(err) == command.ExitUnhealthy || errors.Is(err, kerr.ClusterAuthorizationFailed) // there is no such topic, or no right
			return movingResult(list), done || !w.UntilHealthy, err
		})
	}
	return cmd
}

func (c *client) movingPartitions(ctx context.Context, scopes []scope) ([]movingPartition, error) {
	m, err := c.replicaMap(ctx)
	if err != nil {
		return nil, err
	}
	partitions, err := m.expand(ctx, c, scopes)
	if err != nil {
		return nil, err
	}
	list := []movingPartition{}
	var set kadm.TopicsSet
	for _, p := range partitions {
		if moving, ok := m.moving[p.Topic][p.Partition]; ok {
			list = append(list, movingPartition{
				Topic: p.Topic, Partition: p.Partition, Replicas: command.NonNil(moving.Replicas), ISR: command.NonNil(p.ISR),
				Adding: command.NonNil(moving.AddingReplicas), Removing: command.NonNil(moving.RemovingReplicas), WaitsFor: m.waitsFor(p, moving),
			})
			set.Add(p.Topic, p.Partition)
		}
	}
	if len(list) == 0 {
		return list, nil
	}
	dirs, _ := c.Admin.DescribeAllLogDirs(ctx, set) // what is not told is shown as a dash
	for i := range list {
		p := &list[i]
		p.measure(m.topics[p.Topic].Partitions[p.Partition].Leader, dirs)
	}
	return list, nil
}

// waitsFor says what the end of a move waits for.
func (m *replicaMap) waitsFor(p kadm.PartitionDetail, moving kmsg.ListPartitionReassignmentsResponseTopicPartition) string {
	if p.Leader < 0 {
		return "a leader: 'chronik-server cluster status' shows which node is down"
	}
	missing := without(moving.AddingReplicas, p.ISR)
	what := "copying to node"
	if len(missing) == 0 { // replicas that stay may have fallen behind
		missing = without(without(moving.Replicas, moving.RemovingReplicas), p.ISR)
		what = "catching up on node"
	}
	down := m.down(missing)
	var reasons []string
	if len(down) > 0 {
		reasons = append(reasons, fmt.Sprintf("node %s, which is down", command.IDs(down)))
	}
	if up := without(missing, down); len(up) > 0 {
		reasons = append(reasons, fmt.Sprintf("%s %s", what, command.IDs(up)))
	}
	return strings.Join(reasons, "; ")
}

// without returns list without the members of others.
func without(list, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(id int32) bool { return slices.Contains(others, id) })
}

// measure compares the logs of the added replicas with that of the leader.
func (p *movingPartition) measure(leader int32, dirs kadm.DescribedAllLogDirs) {
	of, ok := dirs[leader].LookupPartition(p.Topic, p.Partition)
	if !ok {
		return
	}
	size, copied := of.Size*int64(len(p.Adding)), int64(0)
	for _, b := range p.Adding {
		log, _ := dirs[b].LookupPartition(p.Topic, p.Partition)
		if slices.Contains(p.ISR, b) {
			log.Size = of.Size
		}
		copied += min(log.Size, of.Size)
	}
	p.Copied, p.Size = &copied, &size
}

func movingResult(list []movingPartition) command.Result {
	r := command.Result{Value: list, Table: func(t *command.Table) {
		if len(list) == 0 {
			t.Line("no partition is being reassigned")
			return
		}
		t.Head("TOPIC", "PARTITION", "REPLICAS", "ISR", "ADDING", "REMOVING", "COPIED", "WAITS FOR")
		for _, p := range list {
			copied := "-"
			if p.Copied != nil {
				copied = command.FormatBytes(*p.Copied) + " of " + command.FormatBytes(*p.Size)
			}
			t.Row(p.Topic, p.Partition, command.IDs(p.Replicas), command.OrDash(command.IDs(p.ISR)), command.OrDash(command.IDs(p.Adding)),
				command.OrDash(command.IDs(p.Removing)), copied, command.OrDash(p.WaitsFor))
		}
	}}
	for _, p := range list {
		r.Names = append(r.Names, fmt.Sprintf("%s:%d", p.Topic, p.Partition)) // as other commands for partitions take it
	}
	return r
}
