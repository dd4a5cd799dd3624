package group

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

// StreamsRequest is a StreamsGroupHeartbeat. Fields that are nil are unchanged since the member's last request.
type StreamsRequest struct {
	Sender
	Topology       *streams.Topology // only in a join
	Owned          streams.Set
	Process        *string
	Endpoint       *streams.Endpoint
	Tags           []streams.KeyValue
	Offsets        TaskOffsets
	DirectoryEpoch int32
	Shutdown       bool // all instances of the application must stop
	CanDescribe    bool // the member can send a topology description
	// Authorize returns an error unless the sender may describe all the topics.
	Authorize func(topics []string) error
}

// StreamsAnswer is the response to a StreamsRequest.
type StreamsAnswer struct {
	Err              error
	Epoch            int32
	Interval         time.Duration
	Assignment       streams.Set // nil: unchanged
	Statuses         []streams.Status
	Directory        *streams.Directory // nil: unchanged
	WantsDescription bool
	// Create lists internal topics that the caller must create with the sender's permissions. The caller
	// reports the outcome to Machine.InternalTopicsCreated.
	Create []streams.InternalTopic
}

type streamsHeartbeat = heartbeat[streams.Role, streams.Spec]

// Validate checks what does not depend on the group. The caller of Machine.StreamsHeartbeat must call it.
func (req *StreamsRequest) Validate() error {
	if err := req.validate(); err != nil {
		return err
	}
	switch joins := req.Epoch == membership.JoinEpoch; {
	case joins && (req.Owned == nil || len(req.Owned) > 0):
		return fmt.Errorf("%w: a joining member must send empty lists of tasks", ErrInvalidRequest)
	case joins != (req.Topology != nil):
		return fmt.Errorf("%w: a member must send its topology when it joins, and only then", ErrInvalidRequest)
	}
	return nil
}

// spec implements heartbeat.update.
func (req *StreamsRequest) spec(old streams.Spec) (s streams.Spec, reassign bool) {
	if s = old; req.Topology != nil { // a static member inherits nothing from its predecessor
		s = streams.Spec{TopologyEpoch: req.Topology.Epoch}
	}
	s.Process, s.Endpoint = cmp.Or(orEmpty(req.Process), s.Process), cmp.Or(req.Endpoint, s.Endpoint)
	if req.Tags != nil {
		s.Tags = append([]streams.KeyValue(nil), req.Tags...)
	}
	return s, s.Process != old.Process
}

// StreamsHeartbeat handles a valid StreamsGroupHeartbeat. A join creates the group, or converts an empty classic one.
func (m *Machine) StreamsHeartbeat(now coordinator.Now, req StreamsRequest, answer func(StreamsAnswer)) coordinator.Result {
	s := m.streamsGroup(req.Group)
	m.trackFence(now, &req.Sender, s != nil && s.Member(req.MemberID) != nil, req.Epoch == membership.JoinEpoch) // it closes its tasks first
	if s == nil || s.topology == nil {
		return m.createStreamsGroup(now, req, answer)
	}
	h := s.newHeartbeat(&req, answer)
	if err := s.check(h, &req); err != nil {
		return reject(s.id, err, h.fail)
	}
	if s.Len() == 0 {
		s.notBefore = now.Time.Add(m.settings(s.id).millis("streams.initial.rebalance.delay.ms"))
	}
	return s.heartbeat(now, h)
}

// createStreamsGroup stores the group with the sender's topology, and then repeats the request.
func (m *Machine) createStreamsGroup(now coordinator.Now, req StreamsRequest, answer func(StreamsAnswer)) coordinator.Result {
	g, repaired, draft := m.groups[req.Group], m.streamsGroup(req.Group), newStreamsGroup(m, req.Group)
	draft.topology = req.Topology
	h := draft.newHeartbeat(&req, answer)
	switch joins := req.Epoch == membership.JoinEpoch; {
	case repaired != nil && !joins:
		return reject(req.Group, ErrUnknownMember, h.fail)
	case repaired == nil && (!joins || g.modern() != nil || g != nil && g.size() > 0):
		return reject(req.Group, m.errNoGroup(g, Streams), h.fail)
	}
	if _, err := draft.plan(now, h); err != nil {
		return reject(req.Group, err, h.fail)
	}
	retry := func(now coordinator.Now) coordinator.Result { return m.StreamsHeartbeat(now, req, answer) }
	res := coordinator.Result{Key: req.Group, Then: []coordinator.Step{retry}}
	if repaired == nil {
		if res = draft.create(now, h, retry); len(res.Records) == 0 {
			return res
		}
	}
	res.Records = append(res.Records, draft.record(streams.KeyTopology, "", req.Topology.Encode()))
	return res
}

// check validates a request against the group's topology.
func (s *streamsGroup) check(h *streamsHeartbeat, req *StreamsRequest) error {
	if req.Epoch < 0 {
		return nil
	}
	if err := req.Authorize(s.topology.Topics()); err != nil {
		return err
	}
	if t := req.Topology; t != nil && t.Epoch >= s.topology.Epoch && !bytes.Equal(t.Encode(), s.topology.Encode()) {
		return fmt.Errorf("%w: the topology differs from the group's, and topology updates are not supported; "+
			"use a new application.id, or delete the group", ErrInvalidRequest)
	}
	if mb := s.Member(req.MemberID); mb != nil {
		streams.DropPromoted(mb.Current, req.Owned)
	}
	mb, err := s.identify(h) // first, because a fenced member may own tasks that no longer exist
	if layout := s.layout(); err == nil && mb != nil && layout.Problem == nil {
		if task, found := layout.Foreign(mb.Current, req.Owned); found {
			return fmt.Errorf("%w: the topology has no task %s_%d", ErrInvalidRequest, task.Subtopology, task.Partition)
		}
	}
	return err
}

func (s *streamsGroup) newHeartbeat(req *StreamsRequest, answer func(StreamsAnswer)) *streamsHeartbeat {
	fail := func(err error) { answer(StreamsAnswer{Err: err}) }
	return &streamsHeartbeat{
		Sender:   req.Sender,
		owned:    req.Owned,
		update:   req.spec,
		admit:    func(streams.Spec) (int, error) { return s.admitMember(req.MemberID) },
		accepted: func() { s.reports.setOffsets(req.MemberID, req.Offsets) },
		fail:     fail,
		respond: func(now coordinator.Now, o outcome[streams.Role], res *coordinator.Result) {
			a := s.response(req, o)
			res.Replies = append(res.Replies, func(err error) {
				if err != nil {
					fail(err)
					return
				}
				if a.Epoch > 0 && !s.closed { // only a response that is sent may use up an attempt
					a.Create = s.creation.begin(now, s.layout().Missing)
					a.WantsDescription = req.CanDescribe && !s.isStale(req.MemberID) && s.reports.solicit(now)
				}
				answer(a)
			})
		},
	}
}

// admitMember implements heartbeat.admit. It rejects a member with which an assignment might not fit into one batch.
func (s *streamsGroup) admitMember(id string) (memory int, err error) {
	size, taskMemory := s.layout().TargetSize(s.Len()+1, s.standbys())
	if s.Len() == 0 {
		memory = taskMemory
	}
	if s.m.streamsGroup(s.id) != s { // the topology is not stored yet
		memory += s.topology.Bytes()
		err = s.checkBatch("its topology", s.keyBytes(id)+len(s.topology.Encode()))
	}
	return memory, cmp.Or(err, s.checkBatch("its assignment", s.keyBytes(id)+size))
}

func (s *streamsGroup) response(req *StreamsRequest, o outcome[streams.Role]) StreamsAnswer {
	if req.Shutdown && s.shutdownBy == "" {
		s.shutdownBy = req.MemberID
		s.m.o.Logger.Warn("member requested application shutdown", "group", s.id, "member", req.MemberID)
	}
	a := StreamsAnswer{Epoch: o.epoch, Assignment: o.assignment}
	if o.epoch < 0 {
		return a
	}
	a.Interval, a.Statuses = s.m.settings(s.id).millis("streams.heartbeat.interval.ms"), s.statuses(s.Member(req.MemberID))
	if layout := s.layout(); s.directory == nil {
		s.directory = streams.NewDirectory(&s.Group, layout)
	}
	if req.DirectoryEpoch != s.directory.Epoch {
		a.Directory = s.directory
	}
	return a
}

func (s *streamsGroup) isStale(memberID string) bool {
	mb := s.Member(memberID)
	return mb == nil || mb.Profile.Spec.TopologyEpoch < s.topology.Epoch
}

func (s *streamsGroup) statuses(mb *streams.Member) (list []streams.Status) {
	add := func(code streams.StatusCode, detail string) {
		list = append(list, streams.Status{Code: code, Detail: detail})
	}
	if s.isStale(mb.ID) {
		add(streams.StaleTopology, fmt.Sprintf("the member has topology epoch %d, but the group has %d",
			mb.Profile.Spec.TopologyEpoch, s.topology.Epoch))
	}
	switch problem := s.layout().Problem; {
	case problem != nil && problem.Code == streams.MissingInternalTopics && s.creation.err != nil:
		add(problem.Code, fmt.Sprintf("%s; their creation failed and will be retried: %v", problem.Detail, s.creation.err))
	case problem != nil:
		add(problem.Code, problem.Detail)
	case len(mb.Current.Assigned) == 0 && (s.Epoch > s.TargetEpoch || s.outdated()):
		// Without a status, Kafka Streams would enter the state RUNNING with no tasks.
		add(streams.AssignmentDelayed, "the assignment waits for the initial rebalance delay or the assignment interval")
	}
	if s.shutdownBy != "" {
		add(streams.ShutdownApplication, fmt.Sprintf("member %.255s failed and requested the shutdown of the application", s.shutdownBy))
	}
	return list
}
