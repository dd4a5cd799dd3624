package health

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
)

// Placement is where the replicas of a cluster are.
type Placement struct {
	Nodes  []Node
	Closed []int32 // the nodes that are cordoned or draining
	Topics kadm.TopicDetails
	Moving map[string]map[int32]kmsg.ListPartitionReassignmentsResponseTopicPartition
}

// DescribePlacement requests the nodes from one of brokers, and the replicas and reassignments of all topics.
func DescribePlacement(ctx context.Context, cl *kgo.Client, brokers []*kgo.Broker) (*Placement, error) {
	m := &Placement{Moving: map[string]map[int32]kmsg.ListPartitionReassignmentsResponseTopicPartition{}}
	var err error
	if m.Nodes, m.Closed, err = Nodes(ctx, brokers); err != nil {
		return nil, err
	}
	if m.Topics, err = kadm.NewClient(cl).ListTopicsWithInternal(ctx); err != nil {
		return nil, err
	}
	listed := cl.RequestSharded(ctx, kmsg.NewPtrListPartitionReassignmentsRequest())[0] // without topics: of all
	resp, _ := listed.Resp.(*kmsg.ListPartitionReassignmentsResponse)
	if err = listed.Err; err == nil {
		err = client.KafkaError(resp.ErrorCode, resp.ErrorMessage)
	}
	if client.Unserved(err) { // then nothing can be on its way
		return m, nil
	}
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		m.Moving[t.Topic] = map[int32]kmsg.ListPartitionReassignmentsResponseTopicPartition{}
		for _, p := range t.Partitions {
			m.Moving[t.Topic][p.Partition] = p
		}
	}
	if err := m.reconcile(ctx, retrying{cl.Broker(int(listed.Meta.NodeID))}); err != nil {
		return nil, err
	}
	return m, nil
}

// reconcile updates the partitions whose reassignments have started or ended between the responses for Topics and Moving.
// They would otherwise seem to have too few or too many replicas. source is the broker that has listed the reassignments.
func (m *Placement) reconcile(ctx context.Context, source kmsg.Requestor) error {
	mayHaveEnded := false
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		if move, found := m.Moving[p.Topic][p.Partition]; found {
			p.Replicas = move.Replicas
			m.Topics[p.Topic].Partitions[p.Partition] = p
		} else if len(p.ISR) < len(p.Replicas) {
			mayHaveEnded = true
		}
	})
	if !mayHaveEnded {
		return nil
	}
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, source)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		for _, now := range t.Partitions {
			p := m.Topics[*t.Topic].Partitions[now.Partition]
			// A longer list belongs to a reassignment that has started after Moving was listed.
			if _, moving := m.Moving[p.Topic][p.Partition]; !moving && len(now.Replicas) < len(p.Replicas) {
				p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, p.OfflineReplicas = now.Leader, now.LeaderEpoch, now.Replicas, now.ISR, now.OfflineReplicas
				m.Topics[p.Topic].Partitions[p.Partition] = p
			}
		}
	}
	return nil
}

// down lists the nodes of a list that do not serve.
func (m *Placement) down(ids []int32) (list []int32) {
	for _, id := range ids {
		if !slices.ContainsFunc(m.Nodes, func(n Node) bool { return n.ID == id && !n.Fenced }) {
			list = append(list, id)
		}
	}
	return list
}

// Unavailable lists the replicas of a partition that are on a node that is down, or in an offline data directory.
func (m *Placement) Unavailable(p kadm.PartitionDetail) []int32 {
	down := m.down(p.Replicas)
	return append(down, client.Without(p.OfflineReplicas, down)...)
}

// Move is a partition that is being reassigned.
type Move struct {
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

// HiddenMoves returns the reassignments of topics that the user may not describe. Their ISR and progress are unknown.
func (m *Placement) HiddenMoves() (list []Move) {
	for _, topic := range slices.Sorted(maps.Keys(m.Moving)) {
		if m.Topics.Has(topic) {
			continue
		}
		for _, index := range slices.Sorted(maps.Keys(m.Moving[topic])) {
			p := m.Moving[topic][index]
			list = append(list, Move{
				Topic: topic, Partition: index, Replicas: client.NonNil(p.Replicas), ISR: []int32{}, Adding: client.NonNil(p.AddingReplicas),
				Removing: client.NonNil(p.RemovingReplicas), WaitsFor: "unknown without DESCRIBE permission on the topic",
			})
		}
	}
	return list
}

// Moves returns the progress of the given partitions that are being reassigned.
func (m *Placement) Moves(ctx context.Context, adm *kadm.Client, partitions []kadm.PartitionDetail) []Move {
	list := []Move{}
	var set kadm.TopicsSet
	for _, p := range partitions {
		if moving, ok := m.Moving[p.Topic][p.Partition]; ok {
			list = append(list, Move{
				Topic: p.Topic, Partition: p.Partition, Replicas: client.NonNil(moving.Replicas), ISR: client.NonNil(p.ISR),
				Adding: client.NonNil(moving.AddingReplicas), Removing: client.NonNil(moving.RemovingReplicas), WaitsFor: m.waitsFor(p, moving),
			})
			set.Add(p.Topic, p.Partition)
		}
	}
	if len(list) == 0 {
		return list
	}
	dirs, _ := adm.DescribeAllLogDirs(ctx, set) // what is not told is shown as a dash
	for i := range list {
		p := &list[i]
		p.measure(m.Topics[p.Topic].Partitions[p.Partition].Leader, dirs)
	}
	return list
}

// waitsFor says what the end of a move waits for.
func (m *Placement) waitsFor(p kadm.PartitionDetail, moving kmsg.ListPartitionReassignmentsResponseTopicPartition) string {
	if p.Leader < 0 {
		return "a leader: 'chronik-server cluster status' shows which node is down"
	}
	missing := client.Without(moving.AddingReplicas, p.ISR)
	what := "copying to node"
	if len(missing) == 0 { // replicas that stay may have fallen behind
		missing = client.Without(client.Without(moving.Replicas, moving.RemovingReplicas), p.ISR)
		what = "catching up on node"
	}
	down := m.down(missing)
	var reasons []string
	if len(down) > 0 {
		reasons = append(reasons, fmt.Sprintf("node %s, which is down", client.IDs(down)))
	}
	up := client.Without(missing, down)
	online := client.Without(up, p.OfflineReplicas)
	if offline := client.Without(up, online); len(offline) > 0 {
		reasons = append(reasons, fmt.Sprintf("node %s, whose replica is offline", client.IDs(offline)))
	}
	if len(online) > 0 {
		reasons = append(reasons, fmt.Sprintf("%s %s", what, client.IDs(online)))
	}
	return strings.Join(reasons, "; ")
}

// measure compares the logs of the added replicas with that of the leader.
func (p *Move) measure(leader int32, dirs kadm.DescribedAllLogDirs) {
	of, ok := client.CurrentReplica(dirs[leader], p.Topic, p.Partition)
	if !ok {
		return
	}
	size, copied := of.Size*int64(len(p.Adding)), int64(0)
	for _, b := range p.Adding {
		log, _ := client.CurrentReplica(dirs[b], p.Topic, p.Partition)
		if slices.Contains(p.ISR, b) {
			log.Size = of.Size
		}
		copied += min(log.Size, of.Size)
	}
	p.Copied, p.Size = &copied, &size
}

// Nodes lists the brokers by id, including those that are down. closed are those that are cordoned or draining.
func Nodes(ctx context.Context, brokers []*kgo.Broker) (nodes []Node, closed []int32, err error) {
	s := &Status{}
	for _, b := range brokers {
		if err = s.brokers(ctx, b); err == nil {
			break
		}
	}
	slices.SortFunc(s.Nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return s.Nodes, s.closed, err
}

// FailedLogs returns the partitions whose leader cannot use their log, by leader.
func (m *Placement) FailedLogs(ctx context.Context, cl *kgo.Client, partitions []kadm.PartitionDetail, patience time.Duration) map[int32][]Leaderless {
	s := &Status{Nodes: m.Nodes, led: map[int32][]kmsg.ListOffsetsRequestTopic{}}
	for _, p := range partitions {
		s.leads(p.Leader, p.Topic, p.Partition)
	}
	s.collectLogs(ctx, cl, patience)
	byLeader := map[int32][]Leaderless{}
	for _, p := range partitions {
		if _, offline := slices.BinarySearch(s.Offline, fmt.Sprintf("%s-%d", p.Topic, p.Partition)); offline {
			byLeader[p.Leader] = append(byLeader[p.Leader], Leaderless{Topic: p.Topic, Partition: p.Partition})
		}
	}
	return byLeader
}
