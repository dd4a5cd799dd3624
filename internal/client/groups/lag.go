package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Partition is the position of a group in one partition.
type Partition struct {
	Topic      string   `json:"topic"`
	Partition  int32    `json:"partition"`
	Committed  *int64   `json:"committed"` // the start offset in a share group; null: nothing committed
	End        *int64   `json:"end"`       // null: unknown
	Lag        *int64   `json:"lag"`
	LagSeconds *float64 `json:"lagSeconds"` // age of the next batch to consume; null: unknown
	MemberID   string   `json:"memberId,omitempty"`
	ClientID   string   `json:"clientId,omitempty"`
	Members    int      `json:"members,omitempty"` // assigned members of a share group

	Waiting *Waiting `json:"waiting,omitempty"` // in a share group with a backoff or a delay

	Condition  Condition `json:"condition,omitempty"`
	Start      *int64    `json:"logStart,omitempty"`   // only with BeforeStart
	DivergedAt *int64    `json:"divergedAt,omitempty"` // the first lost offset; only with Diverged or PastEnd
	AwaitsCopy bool      `json:"awaitsCopy,omitempty"` // only with PastEnd: a mirror has not caught up yet
}

type key struct {
	topic     string
	partition int32
}

// AddLag fills in the lag in records, for every partition of the topics that a group subscribes to or has committed
// offsets for. A partition without a committed offset counts in full, except in a share group, where its lag is
// unknown. The group's changelogs count only if it has committed offsets for them. The requests are shared by all
// groups.
func (c Client) AddLag(ctx context.Context, list []Description) error {
	var names, shareNames []string
	for _, d := range list {
		switch {
		case d.Err != nil:
		case d.Type == Share:
			shareNames = append(shareNames, d.Name)
		default:
			names = append(names, d.Name)
		}
	}
	slices.Sort(names)
	fetched := c.FetchCommitted(ctx, slices.Compact(names)...)
	shared := c.fetchShareOffsets(ctx, true, shareNames...)
	wanted := kadm.TopicsSet{}
	wanted.Merge(fetched.CommittedPartitions())
	for _, d := range list {
		wanted.MergeTopics(d.subscribed.Topics())
		wanted.Merge(shared[d.Name].starts.Partitions())
	}
	starts, ends, err := c.bounds(ctx, wanted.Topics())
	if client.Denied(err) { // one hidden subscription must not hide the lag of the other topics
		var visible kadm.TopicDetails
		if visible, err = c.Admin.ListTopicsWithInternal(ctx); err == nil {
			starts, ends, err = c.bounds(ctx, slices.DeleteFunc(wanted.Topics(), func(t string) bool { return !visible.Has(t) }))
		}
	}
	if err != nil {
		return err
	}
	for i := range list {
		d := &list[i]
		switch d.Err = cmp.Or(d.Err, fetched[d.Name].Err, shared[d.Name].err); {
		case d.Err != nil:
		case d.Type == Share:
			d.setShareLag(shared[d.Name], starts, ends)
		default:
			d.setLag(fetched[d.Name].Fetched, starts, ends)
		}
	}
	return nil
}

// Offsets returns the committed offsets of a group, or the start offsets of a share group.
func (c Client) Offsets(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	d, _ := c.describeOne(ctx, group) // the next request reports a missing group or coordinator
	return c.offsets(ctx, group, d.Type)
}

func (c Client) offsets(ctx context.Context, group, groupType string) (kadm.OffsetResponses, error) {
	if groupType == Share {
		return c.ShareStartOffsets(ctx, group)
	}
	committed, err := c.Admin.FetchOffsets(ctx, group)
	if _, unnamed := committed[""]; unnamed {
		return nil, errUnnamedTopic
	}
	return committed, err
}

// errUnnamedTopic replaces offsets whose topic has no name. The library looks up the topic IDs in a response on any
// node, and discards the error of that request.
var errUnnamedTopic = errors.New("cannot look up the topics of the committed offsets; try again")

// FetchCommitted returns the committed offsets of groups. A group has either all of its offsets or an error.
func (c Client) FetchCommitted(ctx context.Context, names ...string) kadm.FetchOffsetsResponses {
	fetched := c.Admin.FetchManyOffsets(ctx, names...)
	for name, response := range fetched {
		if _, unnamed := response.Fetched[""]; unnamed {
			fetched[name] = kadm.FetchOffsetsResponse{Group: name, Err: errUnnamedTopic}
		}
	}
	return fetched
}

// bounds lists the start and end offsets of topics. It omits the partitions of leaders that do not respond.
func (c Client) bounds(ctx context.Context, topics []string) (starts, ends kadm.ListedOffsets, err error) {
	if len(topics) == 0 { // kadm would list every topic
		return nil, nil, nil
	}
	var partial *kadm.ShardErrors
	if starts, err = c.Admin.ListStartOffsets(ctx, topics...); err != nil && !errors.As(err, &partial) {
		return nil, nil, err
	}
	if ends, err = c.Admin.ListEndOffsets(ctx, topics...); err != nil && !errors.As(err, &partial) {
		return nil, nil, err
	}
	return starts, ends, nil
}

func (d *Description) setLag(committed kadm.OffsetResponses, starts, ends kadm.ListedOffsets) {
	var set kadm.TopicsSet
	owners := map[key]*Member{}
	for i, m := range d.Members {
		for topic, partitions := range m.Assigned {
			for _, p := range partitions {
				owners[key{topic, p}] = &d.Members[i]
			}
			if d.Type != Streams { // a source topic can have fewer partitions than its subtopology has tasks
				set.Add(topic, partitions...)
			}
		}
	}
	committed.Each(func(o kadm.OffsetResponse) { set.Add(o.Topic, o.Partition) })
	for _, topic := range append(set.Topics(), d.subscribed.Topics()...) {
		for p := range ends[topic] {
			if p >= 0 { // -1 carries the error of a whole topic
				set.Add(topic, p)
			}
		}
	}
	for _, t := range set.Sorted() {
		if len(committed[t.Topic]) == 0 && metadata.IsChangelogOf(d.Name, t.Topic) {
			continue
		}
		for _, n := range t.Partitions {
			p := position(key{t.Topic, n}, committed, starts, ends)
			if m := owners[key{t.Topic, n}]; m != nil {
				p.MemberID, p.ClientID = m.MemberID, m.ClientID
			}
			if epoch := committed[t.Topic][n].LeaderEpoch; p.Committed != nil && p.End != nil && epoch >= 0 {
				d.commitEpochs.Add(t.Topic, n, epoch)
			}
			d.addPartition(p)
		}
	}
}

func (d *Description) addPartition(p Partition) {
	if d.Partitions = append(d.Partitions, p); p.Lag == nil {
		d.UnknownLags++
	} else {
		d.Lag += *p.Lag
	}
}

// position counts offsets, as Kafka's tools do. The ends must have been listed after the commits were fetched.
func position(k key, committed kadm.OffsetResponses, starts, ends kadm.ListedOffsets) Partition {
	p := Partition{Topic: k.topic, Partition: k.partition}
	commit, ok := committed.Lookup(k.topic, k.partition)
	if ok && commit.At >= 0 {
		p.Committed = &commit.At
	}
	start := listed(starts, k)
	next := cmp.Or(p.Committed, start)
	switch p.End = listed(ends, k); {
	case p.End == nil || next == nil || commit.Err != nil:
	case p.Committed != nil && *next > *p.End:
		p.Condition = PastEnd
	default:
		if p.Lag = new(max(0, *p.End-*next)); start != nil && *next < *start {
			p.Condition, p.Start = BeforeStart, start
		}
	}
	return p
}

// listed returns nil if an offset is unknown.
func listed(offsets kadm.ListedOffsets, k key) *int64 {
	if o, ok := offsets.Lookup(k.topic, k.partition); ok && o.Err == nil && o.Offset >= 0 {
		return &o.Offset
	}
	return nil
}

// AddLagSeconds asks the leaders for the lag in time. It stays unknown where a leader does not respond or does not
// support the request. Fetching the records instead would need permission to read them.
func (c Client) AddLagSeconds(ctx context.Context, d *Description) {
	c.askBacklogAges(ctx, d)
	oldest, complete := 0.0, len(d.Partitions) > 0
	for _, p := range d.Partitions {
		if p.LagSeconds == nil {
			complete = false
		} else {
			oldest = max(oldest, *p.LagSeconds)
		}
	}
	if oldest > 0 || complete { // 0 claims that the group has caught up
		d.LagSeconds = &oldest
	}
}

func (c Client) askBacklogAges(ctx context.Context, d *Description) {
	lagging := map[key]*Partition{}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = 1 // the response then has the last stable offsets
	for i := range d.Partitions {
		switch p := &d.Partitions[i]; {
		case p.Lag == nil:
		case *p.Lag == 0:
			p.LagSeconds = new(0.0)
		default:
			lagging[key{p.Topic, p.Partition}] = p
			askBacklogAge(req, p)
		}
	}
	if len(lagging) == 0 {
		return
	}
	for _, shard := range c.Kafka.RequestSharded(ctx, req) {
		if shard.Err != nil {
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, r := range t.Partitions {
				k := key{t.Topic, r.Partition}
				if millis, ok := wire.BacklogAgeTag(&r.UnknownTags); ok && millis >= 0 && lagging[k] != nil {
					lagging[k].LagSeconds = new(float64(millis) / 1000)
					lagging[k].refine(r.Offset)
				}
			}
		}
	}
}

// askBacklogAge adds a partition to a request. The partitions of a topic must be added in a row.
func askBacklogAge(req *kmsg.ListOffsetsRequest, p *Partition) {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
	}
	q, committed := kmsg.NewListOffsetsRequestTopicPartition(), int64(-1)
	if p.Committed != nil {
		committed = *p.Committed
	}
	q.Partition, q.Timestamp = p.Partition, -1
	wire.SetBacklogAgeTag(&q.UnknownTags, committed)
	t := &req.Topics[len(req.Topics)-1]
	t.Partitions = append(t.Partitions, q)
}
