package groups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
)

// Description is a group with its members. AddLag, AddDivergence and AddLagSeconds fill in the lag and the partitions.
type Description struct {
	Summary
	Protocol        string      `json:"protocol"`                  // the assignor
	GroupEpoch      *int32      `json:"groupEpoch,omitempty"`      // nil for a classic group
	AssignmentEpoch *int32      `json:"assignmentEpoch,omitempty"` // nil for a classic group
	Lag             int64       `json:"lag"`                       // sum of the known lags
	UnknownLags     int         `json:"unknownLags,omitempty"`     // partitions that the sum lacks
	LagSeconds      *float64    `json:"lagSeconds"`                // greatest known lag
	Waiting         *Waiting    `json:"waiting,omitempty"`         // sum over the partitions of a share group
	Members         []Member    `json:"members"`
	Partitions      []Partition `json:"partitions"`
	Err             error       `json:"-"` // kerr.GroupIDNotFound if the group does not exist

	subscribed   kadm.TopicsSet                   // the topics that members subscribe to or are assigned
	commitEpochs kadm.OffsetForLeaderEpochRequest // of the committed offsets in partitions that have a leader
}

// Assignment maps topics or subtopologies to partitions in ascending order.
type Assignment map[string][]int32

// Member is a member of a group. The fields after Assigned are empty in a classic group.
type Member struct {
	MemberID   string     `json:"memberId"`
	InstanceID string     `json:"instanceId,omitempty"`
	ClientID   string     `json:"clientId"`
	Host       string     `json:"host"`
	Assigned   Assignment `json:"assigned"`

	Type         string     `json:"type,omitempty"` // the member's protocol, which differs from the group's during a migration
	Epoch        *int32     `json:"epoch,omitempty"`
	Pattern      string     `json:"pattern,omitempty"`
	Target       Assignment `json:"target,omitempty"`
	Releasing    Assignment `json:"releasing,omitempty"` // owned, but no longer in the target
	Awaiting     Assignment `json:"awaiting,omitempty"`  // in the target, but not yet owned
	ActiveTasks  Assignment `json:"activeTasks,omitempty"`
	StandbyTasks Assignment `json:"standbyTasks,omitempty"`
}

// Describe returns the named groups in the order of names. It sends one request per coordinator and type of group.
func (c Client) Describe(ctx context.Context, names ...string) ([]Description, error) {
	if len(names) == 0 {
		return []Description{}, nil
	}
	classic, err := c.describeClassic(ctx, slices.Compact(slices.Sorted(slices.Values(names))))
	failed := unreached(err)
	if err = c.AllowPartial(err, "describe its groups"); err != nil {
		return nil, err
	}
	found := descriptions{}
	for _, name := range names {
		d := &Description{Summary: Summary{Name: name}, Err: cmp.Or[error](failed[name], kerr.CoordinatorNotAvailable)}
		if g, ok := classic[name]; ok {
			d.setClassic(g)
		}
		found[name] = d
	}
	// Each API reports a group of another type as not found.
	c.describeConsumer(ctx, found)
	c.describeStreams(ctx, found)
	c.describeShare(ctx, found)

	list := make([]Description, len(names))
	for i, name := range names {
		d := found[name]
		slices.SortFunc(d.Members, compareMembers)
		d.Members, d.Partitions = client.NonNil(d.Members), []Partition{}
		list[i] = *d
	}
	return list, nil
}

func (c Client) describeOne(ctx context.Context, name string) (Description, error) {
	list, err := c.Describe(ctx, name)
	if err != nil {
		return Description{}, err
	}
	return list[0], list[0].Err
}

// compareMembers puts static members first.
func compareMembers(a, b Member) int {
	if a.InstanceID == "" || b.InstanceID == "" {
		return cmp.Or(cmp.Compare(b.InstanceID, a.InstanceID), cmp.Compare(a.MemberID, b.MemberID))
	}
	return cmp.Compare(a.InstanceID, b.InstanceID)
}

// descriptions holds the groups of one call of Describe by name.
type descriptions map[string]*Description

func (ds descriptions) notFound() []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(ds)), func(name string) bool { return !errors.Is(ds[name].Err, kerr.GroupIDNotFound) })
}

// fail records the failure of a request. A cluster that lacks an API has no groups of that type.
func (ds descriptions) fail(names []string, err error) {
	if client.Unserved(err) {
		return
	}
	for _, name := range names {
		ds[name].Err = err
	}
}

// accept records the error code of a response, and returns the description to fill in if there is no error.
func (ds descriptions) accept(name string, code int16, message *string) (*Description, bool) {
	d := ds[name]
	if d == nil || code == kerr.UnsupportedVersion.Code || code == kerr.GroupIDNotFound.Code {
		return nil, false
	}
	d.Err = client.KafkaError(code, message)
	return d, d.Err == nil
}

// describeClassic retries once with a new list of brokers, because kgo remembers a dead coordinator until then.
func (c Client) describeClassic(ctx context.Context, names []string) (kadm.DescribedGroups, error) {
	described, err := c.Admin.DescribeGroups(ctx, names...)
	if len(unreached(err)) == 0 {
		return described, err
	}
	brokers := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	if _, refreshErr := brokers.RequestWith(ctx, c.Kafka); refreshErr != nil {
		return described, err
	}
	return c.Admin.DescribeGroups(ctx, names...)
}

func (c Client) describeConsumer(ctx context.Context, found descriptions) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	if req.Groups = found.notFound(); len(req.Groups) == 0 {
		return
	}
	for _, shard := range c.Kafka.RequestSharded(ctx, req) {
		if shard.Err != nil {
			found.fail(shard.Req.(*kmsg.ConsumerGroupDescribeRequest).Groups, shard.Err)
			continue
		}
		for _, g := range shard.Resp.(*kmsg.ConsumerGroupDescribeResponse).Groups {
			if d, ok := found.accept(g.Group, g.ErrorCode, g.ErrorMessage); ok {
				d.setConsumer(g)
			}
		}
	}
}

// describeStreams addresses the coordinators itself, because kgo does not route StreamsGroupDescribe.
func (c Client) describeStreams(ctx context.Context, found descriptions) {
	byNode := map[int32][]string{}
	for _, name := range found.notFound() {
		node := found[name].Coordinator
		byNode[node] = append(byNode[node], name)
	}
	for node, names := range byNode {
		req := kmsg.NewPtrStreamsGroupDescribeRequest()
		req.Groups = names
		resp, err := c.Kafka.Broker(int(node)).RetriableRequest(ctx, req)
		if err != nil {
			found.fail(names, err)
			continue
		}
		for _, g := range resp.(*kmsg.StreamsGroupDescribeResponse).Groups {
			if d, ok := found.accept(g.Group, g.ErrorCode, g.ErrorMessage); ok {
				d.setStreams(g)
			}
		}
	}
}

func (d *Description) setClassic(g kadm.DescribedGroup) {
	d.Type, d.State, d.ProtocolType, d.Protocol = Classic, g.State, g.ProtocolType, g.Protocol
	d.Coordinator, d.Err = g.Coordinator.NodeID, g.Err
	if g.Err == nil && g.State == "Dead" { // DescribeGroups before version 6
		d.Err = kerr.GroupIDNotFound
	}
	for _, gm := range g.Members {
		m := newMember(gm.MemberID, gm.InstanceID, gm.ClientID, gm.ClientHost)
		if a, ok := gm.Assigned.AsConsumer(); ok {
			for _, t := range a.Topics {
				m.Assigned.add(t.Topic, t.Partitions)
			}
		}
		if join, ok := gm.Join.AsConsumer(); ok {
			d.subscribe(join.Topics)
		}
		d.addMember(m)
	}
}

func (d *Description) setConsumer(g kmsg.ConsumerGroupDescribeResponseGroup) {
	d.Type, d.State, d.ProtocolType, d.Protocol = Consumer, g.State, Consumer, g.AssignorName
	d.GroupEpoch, d.AssignmentEpoch = &g.Epoch, &g.AssignmentEpoch
	convert := func(from kmsg.Assignment) Assignment {
		a := Assignment{}
		for _, t := range from.TopicPartitions {
			a.add(t.Topic, t.Partitions)
		}
		return a
	}
	for _, gm := range g.Members {
		m := newMember(gm.MemberID, gm.InstanceID, gm.ClientID, gm.ClientHost)
		m.Type, m.Epoch, m.Pattern = Consumer, &gm.MemberEpoch, orEmpty(gm.SubscribedTopicRegex)
		if gm.MemberType == 0 {
			m.Type = Classic
		}
		m.assign(convert(gm.Assignment), convert(gm.TargetAssignment))
		d.subscribe(gm.SubscribedTopics)
		d.addMember(m)
	}
}

func (d *Description) setStreams(g kmsg.StreamsGroupDescribeResponseGroup) {
	d.Type, d.State, d.ProtocolType, d.Protocol = Streams, g.State, Streams, orEmpty(g.AssignorName)
	d.GroupEpoch, d.AssignmentEpoch = &g.Epoch, &g.AssignmentEpoch
	sources := map[string][]string{}
	if g.Topology != nil && len(g.Members) > 0 {
		for _, s := range g.Topology.Subtopologies {
			topics := slices.Clone(s.SourceTopics)
			for _, t := range s.RepartitionSourceTopics {
				topics = append(topics, t.Topic)
			}
			sources[s.SubtopologyID] = topics
			d.subscribe(topics)
		}
	}
	// A task consumes the partition with its number from every source topic of its subtopology.
	inputs := func(list []kmsg.TaskIDs) Assignment {
		a := Assignment{}
		for _, t := range list {
			for _, topic := range sources[t.SubtopologyID] {
				a.add(topic, t.Partitions)
			}
		}
		return a
	}
	for _, gm := range g.Members {
		m := newMember(gm.MemberID, gm.InstanceID, gm.ClientID, gm.ClientHost)
		m.Type, m.Epoch = Streams, &gm.MemberEpoch
		m.ActiveTasks, m.StandbyTasks = tasks(gm.Assignment.ActiveTasks), tasks(gm.Assignment.StandbyTasks)
		m.assign(inputs(gm.Assignment.ActiveTasks), inputs(gm.TargetAssignment.ActiveTasks))
		d.addMember(m)
	}
}

func tasks(list []kmsg.TaskIDs) Assignment {
	a := Assignment{}
	for _, t := range list {
		a.add(t.SubtopologyID, t.Partitions)
	}
	return a
}

func (d *Description) subscribe(topics []string) {
	for _, topic := range topics {
		d.subscribed.Add(topic)
	}
}

// addMember counts assigned topics as subscribed, because no API reports what a pattern matches.
func (d *Description) addMember(m Member) {
	d.subscribe(slices.Collect(maps.Keys(m.Assigned)))
	d.subscribe(slices.Collect(maps.Keys(m.Target)))
	d.Members = append(d.Members, m)
}

func newMember(id string, instance *string, client, host string) Member {
	return Member{MemberID: id, InstanceID: orEmpty(instance), ClientID: client, Host: strings.TrimPrefix(host, "/"), Assigned: Assignment{}}
}

func (m *Member) assign(current, target Assignment) {
	m.Assigned, m.Target = current, target
	m.Releasing, m.Awaiting = current.without(target), target.without(current)
}

func (a Assignment) add(name string, partitions []int32) {
	a[name] = append(a[name], partitions...)
	slices.Sort(a[name])
}

func (a Assignment) without(b Assignment) Assignment {
	rest := Assignment{}
	for name, partitions := range a {
		if left := client.Without(partitions, b[name]); len(left) > 0 {
			rest[name] = left
		}
	}
	return rest
}

// String formats an assignment as "clicks[3] orders[0,1]".
func (a Assignment) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(a)) {
		parts = append(parts, name+"["+client.IDs(a[name])+"]")
	}
	return strings.Join(parts, " ")
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
