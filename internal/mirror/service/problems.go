package service

import (
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/security/certs"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// tolerance is how long a mirror may fail or lag before that is a problem. It covers an election at the source.
const tolerance = time.Minute

// local describes all mirrors with what this node knows.
func (s *Service) local() (list []*adminv1.MirrorDescription) {
	img, now := s.o.Cluster.Image(), s.o.Clock.NowMillis()
	for _, m := range img.Mirrors() {
		list = append(list, describe(img, m, s.o.Local(m.GetName()), now))
	}
	return list
}

// Problems implements problem.Source.
func (s *Service) Problems() (problems []problem.Problem) {
	now := s.o.Clock.NowMillis()
	for _, d := range s.local() {
		if m := d.GetMirror(); m.GetPaused() {
			problems = append(problems, problem.Problem{Kind: problem.Mirror, Warning: true, Message: "mirror " + m.GetName() + " is paused"})
		}
		problems = append(problems, s.o.Sources.Problems(d.GetMirror().GetName())...)
		problems = append(problems, s.certificateProblems(d.GetMirror().GetName(), time.UnixMilli(now))...)
		for _, t := range d.GetTopics() {
			problems = append(problems, topicProblems(t, mirrors.StateOf(d.GetMirror(), t), now)...)
		}
		for _, note := range d.GetSync().GetNotes() {
			if p, ok := noteProblem(d, note, now); ok {
				problems = append(problems, p)
			}
		}
	}
	return append(problems, s.o.Followers.Problems()...)
}

// certificateProblems warns of a client certificate's expiry, which open connections hide until they close.
func (s *Service) certificateProblems(mirror string, now time.Time) []problem.Problem {
	expires := s.o.Sources.CertificateExpires(mirror)
	if !certs.ExpiresSoon(expires, now) {
		return nil
	}
	return []problem.Problem{{Kind: problem.Mirror, Warning: true, Message: fmt.Sprintf(
		"the client certificate of mirror %s on node %d is not valid after %s; replace its key store, which the node reloads",
		mirror, s.o.NodeID, expires.UTC().Format(time.RFC3339))}}
}

func topicProblems(t *adminv1.MirroredTopic, state clusterv1.MirrorState, now int64) (problems []problem.Problem) {
	origin := t.GetOrigin()
	of := "of mirror " + origin.GetMirror()
	switch state {
	case clusterv1.MirrorState_MIRROR_STATE_STOPPED:
		return []problem.Problem{{
			Kind: problem.Mirror, Topic: t.GetName(), Partition: problem.WholeTopic,
			Message: fmt.Sprintf("%s stopped (%s)", of, origin.GetReason()),
		}}
	case clusterv1.MirrorState_MIRROR_STATE_PAUSED:
		return nil
	}
	for i, p := range t.GetPartitions() {
		found := problem.Problem{Kind: problem.Mirror, Topic: t.GetName(), Partition: int32(i), Detail: describeLag(p)}
		status := p.GetStatus()
		switch {
		case status == nil:
			continue
		case status.GetError() != "":
			found.Message = fmt.Sprintf("%s cannot be copied (%s)", of, status.GetError())
			found.Warning = now-max(status.GetFetchedMs(), status.GetSyncedMs(), origin.GetSinceMs()) < tolerance.Milliseconds()
		case p.GetLagMs() >= tolerance.Milliseconds():
			found.Message, found.Warning = of+" behind the source", true
		default:
			continue
		}
		problems = append(problems, found)
	}
	return problems
}

func describeLag(p *adminv1.MirroredPartition) string {
	records, span := client.Plural(p.GetLagRecords(), "record"), time.Duration(p.GetLagMs()/1000)*time.Second
	switch {
	case p.GetLagRecords() < 0 && p.GetLagMs() < 0:
		return "(lag unknown)"
	case p.GetLagMs() < 0:
		return fmt.Sprintf("(lag %s)", records)
	case p.GetLagRecords() < 0:
		return fmt.Sprintf("(lag %v)", span)
	}
	return fmt.Sprintf("(lag %s, %v)", records, span)
}

// noteProblem returns false for a note that needs no attention until the cutover; "mirror describe" shows those.
func noteProblem(d *adminv1.MirrorDescription, note *mirrorv1.SyncStatus_Note, now int64) (problem.Problem, bool) {
	name := d.GetMirror().GetName()
	p := problem.Problem{Kind: problem.Mirror, Topic: note.GetTopic(), Partition: problem.WholeTopic}
	switch note.GetKind() {
	case mirrorv1.SyncStatus_Note_KIND_CONFLICT:
		p.Warning, p.Message = true, "not copied by mirror "+name+", because the name is in use here; 'chronik-server mirror describe' shows the remedy"
		if p.Topic == "" { // the number of omitted notes
			p.Message = fmt.Sprintf("conflicts of mirror %s: %s", name, note.GetMessage())
		}
	case mirrorv1.SyncStatus_Note_KIND_LATE_WRITES:
		p.Message = "of mirror " + name + " with records that only the former source has; 'chronik-server mirror describe' shows the remedy"
		if p.Topic == "" { // the number of omitted notes
			p.Message = fmt.Sprintf("topics of mirror %s with late writes: %s", name, note.GetMessage())
		}
	case mirrorv1.SyncStatus_Note_KIND_UNWATCHED:
		p.Warning, p.Message = true, fmt.Sprintf("mirror %s: %s", name, note.GetMessage())
		if p.Topic != "" {
			p.Message = "of mirror " + name + " not checked for late writes; 'chronik-server mirror describe' shows the remedy"
		}
	case mirrorv1.SyncStatus_Note_KIND_ERROR:
		p.Warning = now-d.GetSync().GetFailingSinceMs() < tolerance.Milliseconds()
		switch {
		case len(note.GetGroup()) > 0: // Problem.Group is for share groups, and the message may name the group
			p.Topic, p.Message = "", "mirror "+name+" cannot copy the offsets of a group; see 'chronik-server mirror describe'"
		case p.Topic != "":
			p.Message = fmt.Sprintf("of mirror %s whose metadata cannot be copied (%s)", name, note.GetMessage())
		default:
			p.Message = fmt.Sprintf("mirror %s cannot copy metadata: %s", name, note.GetMessage())
		}
	default:
		return p, false
	}
	return p, true
}
