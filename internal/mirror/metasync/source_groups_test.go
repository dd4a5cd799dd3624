package metasync

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// slowShares takes some time for each share group of a request.
type slowShares struct {
	perGroup time.Duration
	requests int
}

func (s *slowShares) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	s.requests++
	resp := &kmsg.DescribeShareGroupOffsetsResponse{}
	for _, g := range req.(*kmsg.DescribeShareGroupOffsetsRequest).Groups {
		if err := clock.Sleep(ctx, s.perGroup); err != nil {
			return nil, err
		}
		resp.Groups = append(resp.Groups, kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID})
	}
	return resp, nil
}

func TestRequestsForShareGroupsFitTheSourcesSpeed(t *testing.T) {
	for perGroup, want := range map[time.Duration]int{200 * time.Millisecond: 63, time.Millisecond: 7} {
		synctest.Test(t, func(t *testing.T) {
			s, source := &sourceGroups{byID: map[string]*sourceGroup{}}, &slowShares{perGroup: perGroup}
			for i := range 1000 {
				s.byID[fmt.Sprint(i)] = &sourceGroup{id: fmt.Sprint(i), typ: typeShare}
			}
			s.readOffsets(t.Context(), source, nil, false)
			if len(s.errs) > 0 || source.requests != want {
				t.Errorf("%v per group: %d requests, want %d; errors %v", perGroup, source.requests, want, s.errs)
			}
		})
	}
}

func TestAnOverloadedSourceGetsNoFurtherRequestsForShareGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, source := &sourceGroups{byID: map[string]*sourceGroup{}}, &slowShares{perGroup: time.Minute}
		for i := range 1000 {
			s.byID[fmt.Sprint(i)] = &sourceGroup{id: fmt.Sprint(i), typ: typeShare}
		}
		s.readOffsets(t.Context(), source, nil, false)
		if len(s.errs) == 0 || source.requests != 1 {
			t.Errorf("got %d requests, and the errors %v", source.requests, s.errs)
		}
	})
}

// unnamedOffset responds with offset 7 in a topic whose name the library has failed to look up. It adds the error code.
type unnamedOffset metadata.ID

func (id unnamedOffset) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	topic := kmsg.OffsetFetchResponseGroupTopic{TopicID: id, Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{
		{Offset: 7, ErrorCode: kerr.UnknownTopicID.Code},
	}}
	group := kmsg.OffsetFetchResponseGroup{Group: "billing", Topics: []kmsg.OffsetFetchResponseGroupTopic{topic}}
	return &kmsg.OffsetFetchResponse{Version: 10, Groups: []kmsg.OffsetFetchResponseGroup{group}}, nil
}

func TestListedTopicsNameTheOffsetsOfAFailedLookup(t *testing.T) {
	for id, want := range map[unnamedOffset]error{{1}: nil, {2}: kerr.UnknownTopicID} {
		g := &sourceGroup{id: "billing", offsets: map[string][]sourceOffset{}}
		s := &sourceGroups{byID: map[string]*sourceGroup{g.id: g}, topics: map[string]*metadata.Topic{"orders": {}}, topicErrs: map[string]error{}}
		if err := s.readCommitted(t.Context(), id, s.sorted(), map[metadata.ID]string{{1}: "orders"}, false); err != nil {
			t.Fatal(err)
		}
		read := len(g.offsets["orders"]) == 1 && g.offsets["orders"][0].Offset == 7
		if err := errors.Join(s.errs...); !errors.Is(err, want) || read != (want == nil) {
			t.Errorf("topic ID %d: got the offsets %v and the error %v, want the error %v", id[0], g.offsets, err, want)
		}
	}
}

// serveQueue gives the source the share group "workers", which has no members, with a state in the topic "jobs".
func (r *rig) serveQueue(start, lag int64) {
	on(r, func(req kmsg.Request) kmsg.Response {
		switch req := req.(type) {
		case *kmsg.ListGroupsRequest:
			group := kmsg.ListGroupsResponseGroup{Group: "workers", GroupType: typeShare, GroupState: "Empty"}
			return &kmsg.ListGroupsResponse{Version: req.Version, Groups: []kmsg.ListGroupsResponseGroup{group}}
		case *kmsg.DescribeShareGroupOffsetsRequest:
			topic := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{
				Topic: "jobs", Partitions: []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{{StartOffset: start, Lag: lag}},
			}
			return &kmsg.DescribeShareGroupOffsetsResponse{Version: req.Version, Groups: []kmsg.DescribeShareGroupOffsetsResponseGroup{
				{GroupID: "workers", Topics: []kmsg.DescribeShareGroupOffsetsResponseGroupTopic{topic}},
			}}
		}
		return nil
	})
}

func TestAMissingStartOffsetIsAnErrorWhileAShareCoordinatorIsOffline(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.serveQueue(-1, -1)
		r.pass()
		p := &pass{worker: r.w, mirror: r.image().Mirror("m")}
		r.must(p.connect(r.t.Context()))
		for offline, want := range map[bool]error{false: nil, true: errNoShareCoordinator} {
			p.listed = map[string]*sourceTopic{metadata.ShareGroupStateTopic: {offline: offline}}
			if err := p.readGroups(r.t.Context(), p.topics(stateMirroring), true).topicErrs["jobs"]; !errors.Is(err, want) {
				r.t.Errorf("offline=%v: got the error %v, want %v", offline, err, want)
			}
		}
	}, kfake.SeedTopics(1, "jobs"))
}

func TestAPromotionStartsADrainedQueueAtItsEnd(t *testing.T) {
	for _, c := range []struct{ start, lag, want int64 }{{2, 0, 5}, {2, 1, 2}, {2, -1, 2}, {-1, 0, -1}} {
		onRig(t, &clusterv1.Mirror{}, func(r *rig) {
			expect := func(when string, want int64) {
				if got := r.copies[len(r.copies)-1].GetGroups()[0].GetOffsets()[0].GetOffset(); got != want {
					r.t.Errorf("start offset %d with lag %d is copied as %d %s the promotion, want %d", c.start, c.lag, got, when, want)
				}
			}
			r.produce("jobs", 5)
			r.serveQueue(c.start, c.lag)
			r.pass()
			r.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
			r.pass()
			expect("before", c.start)
			sleepQuietPeriod()
			r.pass()
			r.want(r.state("jobs"), statePromoted.String())
			expect("in", c.want)
		}, kfake.SeedTopics(1, "jobs"))
	}
}
