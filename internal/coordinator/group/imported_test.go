package group

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

func TestAnImportedPatternKeepsItsTopics(t *testing.T) {
	r := newRig(t)
	a := r.consumer("a").matching("t").step()
	r.live(4, a)
	c := r.m.consumerGroup("g")
	profile, epoch := *c.Member("a").Profile, c.Epoch
	profile.Spec.Principal = ""
	r.log = append(r.log, c.record(consumer.KeyProfile, "a", c.format.encodeProfile(&profile)))
	r.view.deny(" t")
	r.reload(nil)
	r.live(2)
	r.want([]any{a.step(), r.m.consumerGroup("g").Epoch - epoch}, "[{t4} 0]")

	r.view.deny("a t") // the heartbeat has supplied the principal
	r.want(a.step(), "{}")
}

func TestAnImportedStreamsGroupKeepsItsEpoch(t *testing.T) {
	r := newStreamsRig(t)
	threads := r.stream(5, r.thread("a", "p"), r.thread("b", "q"))
	s := r.m.streamsGroup("g")
	stored := s.metadata
	stored.TopicsHash++
	r.log = append(r.log, s.record(streams.KeyGroup, "", stored.Encode()))
	r.reload(nil)
	r.want([]any{r.stream(5, threads...), r.m.streamsGroup("g").Epoch - stored.Epoch}, "[[2+2 2+2] 0]")

	r.view.setTopic("t", 6)
	r.view.setTopic("log", 6)
	r.reload(nil)
	r.want(r.stream(10, threads...), "[3+3 3+3]")
}

func TestAnImportedMemberMayAwaitItsFirstAssignment(t *testing.T) {
	r := newStreamsRig(t)
	r.stream(5, r.thread("a", "p"))
	s := r.m.streamsGroup("g")
	waiting := membership.Current[streams.Role]{Epoch: 1}
	r.log = append(r.log, s.record(streams.KeyTargetEpoch, "", nil), s.record(streams.KeyTarget, "a", nil),
		s.record(streams.KeyCurrent, "a", s.format.encodeCurrent(&waiting)))
	r.reload(nil)
	r.want(r.m.streamsGroup("g").Len(), "1")
}
