package broker

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// OffsetFetch (key 9), versions 1 to 10, at the group's coordinator. A partition without a committed offset is
// not an error: it gets offset -1, leader epoch -1 and empty metadata.
//   - 2: a null topic list selects all committed offsets; a top-level error code.
//   - 3: throttle time.
//   - 4: unchanged.
//   - 5: the leader epoch of the offset (KIP-320).
//   - 6: flexible.
//   - 7: RequireStable: UNSTABLE_OFFSET_COMMIT for a partition with an offset in an open transaction (KIP-447).
//   - 8: several groups (KIP-709).
//   - 9: member id and epoch of the consumer protocol (KIP-848).
//   - 10: topic ids.
//
// A repeated group gets INVALID_REQUEST. So does a repeated partition whose offset metadata is longer than
// shortMetadata.
func (b *Broker) offsetFetch(c *call, req *kmsg.OffsetFetchRequest, r *reply) {
	if c.version < 8 {
		b.offsetFetchOne(c, req, r)
		return
	}
	resp := kmsg.NewPtrOffsetFetchResponse()
	resp.Groups = make([]kmsg.OffsetFetchResponseGroup, len(req.Groups))
	g := pendingResponses{left: len(req.Groups), done: func() { r.send(resp) }}
	if len(req.Groups) == 0 {
		g.done()
		return
	}
	seen := map[string]struct{}{}
	for i := range req.Groups {
		asked := &req.Groups[i]
		f := b.newFetch(c, asked.Group, asked.Topics, req.RequireStable)
		if id := orEmpty(asked.MemberID); c.version >= 9 && (id != "" || asked.MemberEpoch >= 0) {
			f.member = &group.MemberEpoch{ID: id, Epoch: asked.MemberEpoch}
		}
		response := func(a group.FetchAnswer) {
			responded := f.group(asked, a)
			g.one(func() { resp.Groups[i] = responded })
		}
		if twice(seen, asked.Group) {
			response(group.FetchAnswer{Err: errTwice})
			continue
		}
		b.fetchOffsets(asked.Group, f, response)
	}
}

// offsetFetchOne serves versions 1 to 7, which have a single group.
func (b *Broker) offsetFetchOne(c *call, req *kmsg.OffsetFetchRequest, r *reply) {
	var topics []kmsg.OffsetFetchRequestGroupTopic
	if req.Topics != nil || c.version < 2 {
		topics = make([]kmsg.OffsetFetchRequestGroupTopic, len(req.Topics))
	}
	for i, t := range req.Topics {
		topics[i].Topic, topics[i].Partitions = t.Topic, t.Partitions
	}
	f := b.newFetch(c, req.Group, topics, req.RequireStable)
	b.fetchOffsets(req.Group, f, func(a group.FetchAnswer) { r.send(f.single(a)) })
}

func (b *Broker) fetchOffsets(groupID string, f *offsetFetch, response func(group.FetchAnswer)) {
	if f.rejected != nil {
		response(group.FetchAnswer{Err: f.rejected})
		return
	}
	b.opts.Groups.Submit(groupID,
		func(m *group.Machine, now coordinator.Now) coordinator.Result {
			return m.Fetch(now, group.FetchRequest{Group: groupID, All: f.all, Partitions: f.partitions, RequireStable: f.stable, Member: f.member}, response)
		},
		func(err error) { response(group.FetchAnswer{Err: err}) })
}

// offsetFetch is the part of a request for one group.
type offsetFetch struct {
	version    int16
	session    *session
	img        *metadata.Image
	rejected   error // set if the client may not describe the group
	all        bool
	stable     bool // the request's RequireStable flag
	member     *group.MemberEpoch
	asked      []kmsg.OffsetFetchRequestGroupTopic
	codes      []int16                // the error code of each topic in asked
	partitions []group.TopicPartition // the partitions of asked, in order, except for topics with an error
	again      []bool                 // for each of partitions, whether it repeats an earlier one
}

func (b *Broker) newFetch(c *call, groupID string, topics []kmsg.OffsetFetchRequestGroupTopic, stable bool) *offsetFetch {
	f := &offsetFetch{version: c.version, session: c.session, img: b.ctl.Image(), all: topics == nil, stable: stable, asked: topics, codes: make([]int16, len(topics))}
	f.rejected = f.session.authorize(acl.Describe, acl.Group, groupID)
	seen := map[group.TopicPartition]struct{}{}
	for i, t := range topics {
		name, code := f.name(t)
		f.codes[i] = code
		if code != codeNone {
			continue
		}
		for _, p := range t.Partitions {
			tp := group.TopicPartition{Topic: name, Partition: p}
			f.partitions = append(f.partitions, tp)
			f.again = append(f.again, twice(seen, tp))
		}
	}
	return f
}

// name returns the name of a requested topic, and an error code if its id is unknown or the client may not
// describe it. If the group is already rejected, name skips the topic's authorization.
func (f *offsetFetch) name(t kmsg.OffsetFetchRequestGroupTopic) (string, int16) {
	name := t.Topic
	if f.version >= 10 {
		known := f.img.TopicByID(t.TopicID)
		if known == nil {
			return "", codeUnknownTopicID
		}
		name = known.Name
	}
	if f.rejected != nil { // the response reports the group's error, so do not authorize the topic
		return name, codeNone
	}
	return name, code(f.session.authorize(acl.Describe, acl.Topic, name))
}

// current reports whether an offset is still valid. It returns false only if the offset's topic id shows that
// the topic was deleted and re-created under the same name.
func (f *offsetFetch) current(c *group.Committed) bool {
	t := f.img.TopicByName(c.Topic)
	return t == nil || c.TopicID == metadata.ID{} || c.TopicID == t.ID
}

// topics builds the response's topics: the requested ones, or all of them sorted by name.
func (f *offsetFetch) topics(a group.FetchAnswer) []kmsg.OffsetFetchResponseGroupTopic {
	if f.all {
		return f.allTopics(a)
	}
	responded := make([]kmsg.OffsetFetchResponseGroupTopic, len(f.asked))
	offsets, again := a.Offsets, f.again
	for i, t := range f.asked {
		responded[i] = kmsg.NewOffsetFetchResponseGroupTopic()
		responded[i].Topic, responded[i].TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			part := noCommit(p)
			switch {
			case f.codes[i] != codeNone:
				part.ErrorCode = f.codes[i]
			case a.Unstable[offsets[0].TopicPartition]:
				part.ErrorCode = codeUnstableOffsetCommit
			case again[0] && len(offsets[0].Metadata) > shortMetadata:
				part.ErrorCode = codeInvalidRequest
			case f.current(&offsets[0]):
				part = committedPartition(&offsets[0])
			}
			if f.codes[i] == codeNone {
				offsets, again = offsets[1:], again[1:]
			}
			responded[i].Partitions = append(responded[i].Partitions, part)
		}
	}
	return responded
}

func (f *offsetFetch) allTopics(a group.FetchAnswer) []kmsg.OffsetFetchResponseGroupTopic {
	var responded []kmsg.OffsetFetchResponseGroupTopic
	topic, hidden := "", false // the previous offset's topic, and whether the client may not describe it
	for i := range a.Offsets {
		c := &a.Offsets[i]
		known := f.img.TopicByName(c.Topic)
		if !f.current(c) || f.version >= 10 && known == nil {
			continue // the topic was deleted, so the offset is stale or has no topic id
		}
		if c.Topic != topic {
			topic, hidden = c.Topic, !f.session.allowed(acl.Describe, acl.Topic, c.Topic)
		}
		if hidden {
			continue
		}
		if n := len(responded); n == 0 || responded[n-1].Topic != c.Topic {
			t := kmsg.NewOffsetFetchResponseGroupTopic()
			t.Topic = c.Topic
			if known != nil {
				t.TopicID = known.ID
			}
			responded = append(responded, t)
		}
		part := committedPartition(c)
		if a.Unstable[c.TopicPartition] {
			part = noCommit(c.Partition)
			part.ErrorCode = codeUnstableOffsetCommit
		}
		t := &responded[len(responded)-1]
		t.Partitions = append(t.Partitions, part)
	}
	return responded
}

// shortMetadata is the longest offset metadata that is returned again for a partition that the request repeats.
// That many bytes fit into the memory that is reserved for each element of a request.
const shortMetadata = responseBytes / 2

func noCommit(partition int32) kmsg.OffsetFetchResponseGroupTopicPartition {
	part := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	part.Partition, part.Offset, part.Metadata = partition, -1, kmsg.StringPtr("")
	return part
}

func committedPartition(c *group.Committed) kmsg.OffsetFetchResponseGroupTopicPartition {
	part := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	part.Partition, part.Offset, part.LeaderEpoch, part.Metadata = c.Partition, c.Offset, c.LeaderEpoch, &c.Metadata
	return part
}

// group builds one group's part of the response.
func (f *offsetFetch) group(asked *kmsg.OffsetFetchRequestGroup, a group.FetchAnswer) kmsg.OffsetFetchResponseGroup {
	responded := kmsg.NewOffsetFetchResponseGroup()
	responded.Group, responded.ErrorCode = asked.Group, memberCode(a.Err)
	if a.Err == nil {
		responded.Topics = f.topics(a)
	}
	return responded
}

// single builds the response of versions 1 to 7. Version 1 reports a group error in every partition. Later
// versions report it at the top level, without partitions.
func (f *offsetFetch) single(a group.FetchAnswer) kmsg.Response {
	resp := kmsg.NewPtrOffsetFetchResponse()
	resp.ErrorCode = memberCode(a.Err)
	if a.Err != nil {
		if f.version >= 2 {
			return resp
		}
		a.Offsets = make([]group.Committed, len(f.partitions))
		for i, tp := range f.partitions {
			a.Offsets[i] = group.Committed{TopicPartition: tp, Offset: -1, LeaderEpoch: -1}
		}
	}
	for _, t := range f.topics(a) {
		topic := kmsg.NewOffsetFetchResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			part := kmsg.NewOffsetFetchResponseTopicPartition()
			part.Partition, part.Offset, part.LeaderEpoch, part.Metadata, part.ErrorCode = p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode
			if a.Err != nil {
				part.ErrorCode = resp.ErrorCode
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// pendingResponses collects the results of several shards for one request.
type pendingResponses struct {
	mu   sync.Mutex
	left int
	done func() // called once, after the last result, without holding mu
}

// one counts one result, and runs note under the mutex to store it.
func (g *pendingResponses) one(note func()) {
	g.mu.Lock()
	note()
	g.left--
	last := g.left == 0
	g.mu.Unlock()
	if last {
		g.done()
	}
}
