package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
)

// The types of groups, as ListGroups names them. Brokers before Kafka 3.8 name none.
const (
	typeConsumer = "consumer"
	typeShare    = "share"
	typeStreams  = "streams"
)

const firstShareBatch = 16

// sourceGroup is a selected group of the source.
type sourceGroup struct {
	id, typ     string
	coordinator int32
	mayBeActive bool
	offsets     map[string][]sourceOffset // by topic
	read        bool                      // the source has responded for the group
	failed      bool                      // that response was an error
	suspended   []string                  // the paused and stopped topics in which it also has offsets
}

type sourceOffset struct {
	mirror.Position
	partition int32
	metadata  string
	drained   bool // a share group has no lag
}

// sourceGroups are the selected groups with their offsets in some topics.
type sourceGroups struct {
	byID   map[string]*sourceGroup
	topics map[string]*metadata.Topic
	// suspended has the paused and stopped topics, whose offsets are not copied.
	suspended map[string]bool
	// errs are failures that may have hidden any group, and topicErrs those that concern one topic.
	errs      []error
	topicErrs map[string]error
}

func (s *sourceGroups) sorted() []*sourceGroup {
	return slices.SortedFunc(maps.Values(s.byID), func(a, b *sourceGroup) int { return strings.Compare(a.id, b.id) })
}

func (s *sourceGroups) hasOffsets() bool {
	for _, g := range s.byID {
		if len(g.offsets) > 0 {
			return true
		}
	}
	return false
}

// readGroups reads the offsets in topics. With stable, an offset that an open transaction may change is an error.
func (p *pass) readGroups(ctx context.Context, topics []*metadata.Topic, stable bool) *sourceGroups {
	s := &sourceGroups{byID: map[string]*sourceGroup{}, topics: map[string]*metadata.Topic{}, topicErrs: map[string]error{}}
	if len(p.mirror.GetGroups()) == 0 {
		return s
	}
	for _, t := range topics {
		s.topics[t.Name] = t
	}
	s.suspended = map[string]bool{}
	for _, t := range p.topics(statePaused, stateStopped) {
		s.suspended[t.Name] = true
	}
	s.list(ctx, p.client, p.selection.Group)
	if len(topics) > 0 {
		s.readOffsets(ctx, p.groupClient, p.listed, stable)
	}
	return s
}

// readOffsets reads the offsets of all groups. listed has the source's topics, as far as they are known.
func (s *sourceGroups) readOffsets(ctx context.Context, client kmsg.Requestor, listed map[string]*sourceTopic, stable bool) {
	var consumers, shares []*sourceGroup
	for _, g := range s.sorted() {
		if g.typ == typeShare {
			shares = append(shares, g)
		} else {
			consumers = append(consumers, g)
		}
	}
	names := make(map[metadata.ID]string, len(listed))
	for name, t := range listed {
		names[t.id] = name
	}
	delete(names, metadata.ID{})
	for batch := range slices.Chunk(consumers, batchSize) {
		s.checkRead(batch, s.readCommitted(ctx, client, batch, names, stable))
	}
	state := listed[metadata.ShareGroupStateTopic]
	s.readShares(ctx, client, shares, state != nil && state.offline)
}

// readShares starts with small requests, because Kafka needs about a millisecond for each partition of each share group.
func (s *sourceGroups) readShares(ctx context.Context, client kmsg.Requestor, groups []*sourceGroup, coordinatorOffline bool) {
	size := firstShareBatch
	if coordinatorOffline { // each request then waits
		size = batchSize
	}
	for len(groups) > 0 {
		batch, began := groups[:min(size, len(groups))], time.Now()
		groups = groups[len(batch):]
		err := s.readStarts(ctx, client, batch, coordinatorOffline)
		s.checkRead(batch, err)
		switch took := time.Since(began); {
		case err != nil && !slices.ContainsFunc(batch, func(g *sourceGroup) bool { return g.read }):
			return // an overloaded Kafka keeps processing abandoned requests
		case err != nil: // further small requests would only multiply the timeout
			size = batchSize
		case took < callTimeout/10:
			size = min(2*size, batchSize)
		}
	}
}

func (s *sourceGroups) list(ctx context.Context, from *source.Client, selected func(id string) bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, shard := range from.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
		resp, _ := shard.Resp.(*kmsg.ListGroupsResponse)
		err := source.Explain(from.Attribute(shard.Err))
		if err == nil {
			err = codeError(resp.ErrorCode)
		}
		if err != nil {
			s.errs = append(s.errs, fmt.Errorf("cannot list the groups of the source's broker %d: %w", shard.Meta.NodeID, err))
			continue
		}
		for _, g := range resp.Groups {
			if selected(g.Group) {
				s.byID[g.Group] = &sourceGroup{
					id: g.Group, typ: groupType(g), coordinator: shard.Meta.NodeID, offsets: map[string][]sourceOffset{},
					mayBeActive: !strings.EqualFold(g.GroupState, "Empty") && !strings.EqualFold(g.GroupState, "Dead"),
				}
			}
		}
	}
}

// groupType returns "" if the type is unknown. A gateway that limits the versions of ListGroups hides it, and OffsetFetch
// treats a share group as missing, so the protocol must identify such a group.
func groupType(g kmsg.ListGroupsResponseGroup) string {
	if g.GroupType == "" && g.ProtocolType == typeShare {
		return typeShare
	}
	return strings.ToLower(g.GroupType)
}

// noteHiddenGroups doubts an empty listing. Without DESCRIBE on the cluster, which the listing of users also needs, a source
// silently omits the groups that the user may not describe.
func (p *pass) noteHiddenGroups(s *sourceGroups) {
	if len(p.mirror.GetGroups()) > 0 && len(s.byID)+len(s.errs) == 0 && errors.Is(p.users.err, errDenied) {
		p.notes.add(note{kind: kindNotCopied, message: "no group offsets are copied, because the source has no selected group or hides them all; " +
			"on the source, grant the mirror's user DESCRIBE on the groups and on the cluster"})
	}
}

// checkRead records an error if the source has not responded for one of the groups.
func (s *sourceGroups) checkRead(groups []*sourceGroup, err error) {
	if i := slices.IndexFunc(groups, func(g *sourceGroup) bool { return !g.read }); i >= 0 {
		s.errs = append(s.errs, offsetsError(groups[i], cmp.Or(err, errOmitted)))
	}
}

func offsetsError(g *sourceGroup, err error) error {
	return fmt.Errorf("cannot read the offsets of the source's group %q: %w", g.id, err)
}

// responded returns the group that a part of a response is about, or nil if that part has no offsets.
func (s *sourceGroups) responded(id string, code int16) *sourceGroup {
	g := s.byID[id]
	if g == nil {
		return nil
	}
	g.read = true
	if code != 0 && code != kerr.GroupIDNotFound.Code { // otherwise it was deleted since it was listed
		s.errs, g.failed = append(s.errs, offsetsError(g, codeError(code))), true
		return nil
	}
	return g
}

func (s *sourceGroups) add(g *sourceGroup, topic string, o sourceOffset, code int16) {
	switch err := codeError(code); {
	case s.topics[topic] == nil:
		if s.suspended[topic] && !slices.Contains(g.suspended, topic) {
			g.suspended = append(g.suspended, topic)
		}
	case errors.Is(err, kerr.UnstableOffsetCommit):
		s.topicErrs[topic] = fmt.Errorf("group %q has offsets in an open transaction on the source; commit or abort it", g.id)
	case err != nil:
		s.topicErrs[topic] = offsetsError(g, err)
	case o.Offset >= 0 || g.typ == typeShare: // there, -1 leaves the choice to share.auto.offset.reset
		g.offsets[topic] = append(g.offsets[topic], o)
	}
}

var errOldOffsetFetch = errors.New("the source does not offer version 2 of OffsetFetch; upgrade or bypass any gateway that limits the API versions")

// readCommitted falls back on names for the source's topic IDs, because the library's own lookup goes to any broker, and
// a concurrent request can evict its result. The library then marks the valid offsets with UNKNOWN_TOPIC_ID.
func (s *sourceGroups) readCommitted(ctx context.Context, client kmsg.Requestor, groups []*sourceGroup,
	names map[metadata.ID]string, stable bool,
) error {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = stable
	for _, g := range groups {
		rg := kmsg.NewOffsetFetchRequestGroup()
		rg.Group = g.id
		req.Groups = append(req.Groups, rg)
	}
	resp, err := call[*kmsg.OffsetFetchResponse](ctx, client, req)
	if resp == nil {
		return err
	}
	if len(resp.Groups) > 0 && resp.Version < 2 { // the request for all topics has become one for none
		return errOldOffsetFetch
	}
	for _, rg := range resp.Groups {
		g := s.responded(rg.Group, rg.ErrorCode)
		if g == nil {
			continue
		}
		for _, rt := range rg.Topics {
			unnamed := rt.Topic == ""
			rt.Topic = cmp.Or(rt.Topic, names[rt.TopicID])
			if rt.Topic == "" { // the topic may be any
				s.errs = append(s.errs, offsetsError(g, kerr.UnknownTopicID))
			}
			for _, rp := range rt.Partitions {
				if unnamed && rp.Offset >= 0 && rp.ErrorCode == kerr.UnknownTopicID.Code { // a broker's error has no offset
					rp.ErrorCode = 0
				}
				at := mirror.Position{Offset: rp.Offset, LeaderEpoch: rp.LeaderEpoch}
				s.add(g, rt.Topic, sourceOffset{Position: at, partition: rp.Partition, metadata: text(rp.Metadata)}, rp.ErrorCode)
			}
		}
	}
	return err
}

var errNoShareCoordinator = errors.New("a partition of the source's " + metadata.ShareGroupStateTopic + " has no leader; start its replicas")

var errNoShareOffsets = errors.New("it is a share group, but the source does not offer DescribeShareGroupOffsets; " +
	"upgrade or bypass any gateway that limits the API versions, or exclude the group from the mirror")

// readStarts must know whether a share coordinator is offline, because Kafka then responds late, and with -1 instead of an error.
func (s *sourceGroups) readStarts(ctx context.Context, from kmsg.Requestor, groups []*sourceGroup, coordinatorOffline bool) error {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, g := range groups {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.id})
	}
	resp, err := call[*kmsg.DescribeShareGroupOffsetsResponse](ctx, from, req)
	switch {
	case client.Unserved(err):
		err = errNoShareOffsets
	case err != nil && coordinatorOffline:
		err = fmt.Errorf("%w (%w)", errNoShareCoordinator, err)
	}
	if resp == nil {
		return err
	}
	for _, rg := range resp.Groups {
		g := s.responded(rg.GroupID, rg.ErrorCode)
		if g == nil {
			continue
		}
		for _, rt := range rg.Topics {
			for _, rp := range rt.Partitions {
				if rp.StartOffset < 0 && coordinatorOffline && s.topics[rt.Topic] != nil {
					s.topicErrs[rt.Topic] = offsetsError(g, errNoShareCoordinator)
					continue
				}
				at := mirror.Position{Offset: max(rp.StartOffset, -1), LeaderEpoch: -1}
				drained := rp.StartOffset >= 0 && rp.Lag == 0 // the lag is -1 in a version without that field
				s.add(g, rt.Topic, sourceOffset{Position: at, partition: rp.Partition, drained: drained}, rp.ErrorCode)
			}
		}
	}
	return err
}
