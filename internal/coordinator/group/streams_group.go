package group

import (
	"context"
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

// streamsGroup is a streams group of KIP-1071. A group with members has a topology.
type streamsGroup struct {
	roster[streams.Role, streams.Spec]
	metadata streams.Metadata
	topology *streams.Topology

	// The remaining fields are not in the log.
	resolved   resolvedTopology
	directory  *streams.Directory // nil if it is out of date
	shutdownBy string             // the member that requested the application's shutdown
	creation   topicCreation
	reports    streamsReports
}

// resolvedTopology caches the layout for one version of the view.
type resolvedTopology struct {
	layout     *streams.Layout
	version    uint64
	topicsHash int64
}

var streamsFormat = &format[streams.Role, streams.Spec]{
	typ:      Streams,
	groupKey: streams.KeyGroup, targetEpochKey: streams.KeyTargetEpoch,
	profileKey: streams.KeyProfile, encodeProfile: streams.EncodeProfile, parseProfile: streams.ParseProfile,
	targetKey: streams.KeyTarget, encodeTarget: streams.EncodeTarget, parseTarget: streams.ParseTarget,
	currentKey: streams.KeyCurrent, encodeCurrent: streams.EncodeCurrent, parseCurrent: streams.ParseCurrent,
}

func newStreamsGroup(m *Machine, id string) *streamsGroup {
	s := &streamsGroup{reports: streamsReports{account: m.o.Account}}
	s.m, s.id, s.format, s.rules = m, id, streamsFormat, s
	return s
}

// streamsGroup returns the streams group with an id, or nil.
func (m *Machine) streamsGroup(id string) *streamsGroup {
	s, _ := m.groups[id].modern().(*streamsGroup)
	return s
}

func (s *streamsGroup) apply(key Key, r coordinator.Record) error {
	switch key.Version {
	case streams.KeyGroup:
		return applyValue(r, streams.ParseMetadata, func(md streams.Metadata) { s.Epoch, s.metadata = md.Epoch, md })
	case streams.KeyTopology:
		return applyValue(r, streams.ParseTopology, func(t *streams.Topology) { s.topology, s.resolved = t, resolvedTopology{} })
	case streams.KeyProfile, streams.KeyCurrent:
		s.directory = nil
	}
	err := s.roster.apply(key, r)
	if s.Member(key.Name) == nil {
		s.reports.dropOffsets(key.Name)
	}
	if s.Len() == 0 {
		s.shutdownBy, s.creation = "", topicCreation{}
		s.reports.outdateDescription()
	}
	return err
}

func (s *streamsGroup) hasRecords() bool { return s.roster.hasRecords() || s.topology != nil }

func (s *streamsGroup) bytes() int {
	if s.topology == nil {
		return s.roster.bytes()
	}
	return s.roster.bytes() + s.topology.Bytes()
}

func (s *streamsGroup) tombstones() []coordinator.Record {
	return append(s.roster.tombstones(), s.record(streams.KeyTopology, "", nil))
}

func (s *streamsGroup) dump(b *strings.Builder) {
	s.roster.dump(b)
	fmt.Fprintf(b, "  metadata=%+v\n", s.metadata)
	if s.topology != nil {
		fmt.Fprintf(b, "  topology=%q\n", s.topology.Encode())
	}
}

func (s *streamsGroup) start(now coordinator.Now) coordinator.Result {
	if s.topology != nil || s.Len() == 0 {
		res := s.roster.start(now)
		if len(res.Records) == 0 && !now.Stalled {
			res.Records = s.adoptHash()
		}
		return res
	}
	// The members send the topology again when they rejoin.
	s.m.o.Logger.Warn("repairing streams group without a topology", "group", s.id, "members", s.Len())
	var ids []string
	for _, mb := range s.Snapshot() {
		ids = append(ids, mb.ID)
	}
	res := coordinator.Result{Key: s.id}
	s.remove(now, ids, &res)
	return res
}

func (s *streamsGroup) close() []coordinator.Reply {
	s.reports.release()
	return s.roster.close()
}

func (s *streamsGroup) state() State {
	if s.Len() > 0 && s.metadata.ValidatedTopologyEpoch == streams.NotValidated {
		return NotReady
	}
	return s.roster.state()
}

// layout returns the topology, which must exist, resolved against the current topics.
func (s *streamsGroup) layout() *streams.Layout {
	view, r := s.m.o.View(), &s.resolved
	if r.layout != nil && r.version == view.Version() {
		return r.layout
	}
	if hash := s.topology.HashTopics(view); r.layout == nil || hash != r.topicsHash {
		r.layout, r.topicsHash, s.directory = s.topology.Resolve(partitionCounts(view)), hash, nil
		if r.layout.Problem == nil {
			s.creation = topicCreation{}
		}
	}
	r.version = view.Version()
	return r.layout
}

func partitionCounts(view View) func(string) int32 {
	return func(name string) int32 {
		topic, _ := view.TopicByName(name)
		return topic.Partitions
	}
}

func (s *streamsGroup) standbys() int {
	return s.m.settings(s.id).number("streams.num.standby.replicas")
}

// latestMetadata returns the group's record for the current topics and settings.
func (s *streamsGroup) latestMetadata(epoch int32) streams.Metadata {
	md := streams.Metadata{Epoch: epoch, ValidatedTopologyEpoch: streams.NotValidated, Standbys: s.standbys()}
	if s.topology != nil {
		if s.layout().Problem == nil {
			md.ValidatedTopologyEpoch = s.topology.Epoch
		}
		md.TopicsHash = s.resolved.topicsHash
	}
	return md
}

// outdated reports whether topics or settings have changed since the group epoch began.
func (s *streamsGroup) outdated() bool { return s.metadata != s.latestMetadata(s.Epoch) }

func (s *streamsGroup) groupValue(epoch int32) []byte { return s.latestMetadata(epoch).Encode() }

func (s *streamsGroup) reconcile(mb *streams.Member, owned streams.Set) *streams.Current {
	return streams.Reconcile(&s.Group, mb, owned)
}

func (s *streamsGroup) exclusive(role streams.Role) bool { return !role.Standby }

func (s *streamsGroup) maintain(now coordinator.Now) (res coordinator.Result) {
	epoch := s.Epoch
	if s.Len() > 0 && s.outdated() {
		epoch++
		res.Records = append(res.Records, s.epochRecord(epoch))
	}
	if epoch > s.TargetEpoch && s.mayCompute(now) {
		s.compute(s.assignment(epoch), &res)
	}
	return res
}

// assignment returns the job that assigns the tasks for a group epoch. A group that is not ready has none.
func (s *streamsGroup) assignment(epoch int32) coordinator.Job {
	layout, members, standbys := s.layout(), s.Snapshot(), s.standbys()
	if layout.Problem != nil && len(layout.Missing) == 0 {
		s.m.o.Logger.Warn("streams group is not ready", "group", s.id, "reason", layout.Problem.Detail)
	}
	candidates := make([]streams.Candidate, len(members))
	for i, mb := range members {
		candidates[i] = streams.Candidate{ID: mb.ID, Process: mb.Profile.Spec.Process, Stored: s.reports.offsets[mb.ID].Restored}
	}
	return func(context.Context) coordinator.Step {
		for i, mb := range members {
			candidates[i].Previous = streams.AssignmentOf(mb.Target)
		}
		targets := make([]streams.Set, len(members))
		for i, a := range streams.Sticky(layout, candidates, standbys) {
			targets[i] = a.Set()
		}
		return func(now coordinator.Now) (res coordinator.Result) {
			records, growth := s.targetRecords(members, targets)
			s.storeTarget(now, epoch, records, growth, &res)
			return res
		}
	}
}

func (s *streamsGroup) subscribedTopics() (map[string]struct{}, bool) {
	topics := map[string]struct{}{}
	if s.Len() > 0 {
		for _, topic := range s.topology.Topics() {
			if s.topology.Reader(topic) != nil {
				topics[topic] = struct{}{}
			}
		}
	}
	return topics, true
}

func (s *streamsGroup) mayCommit(req *CommitRequest) error {
	if s.Member(req.MemberID) != nil && req.ClassicOnly {
		return ErrCommitVersion
	}
	return s.checkCommit(req, func(o *Offset) (active streams.Role) {
		if reader := s.topology.Reader(o.Topic); reader != nil {
			active.Subtopology = reader.ID
		}
		return active
	})
}
