package metasync

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestAnOfflineCoordinatorIsFoundWithoutTheOffsetsTopic(t *testing.T) {
	partitionOf := func(group string) (hash int32) {
		for _, c := range group {
			hash = 31*hash + c
		}
		return hash % 50
	}
	for name, copied := range map[string]bool{"of a copied group": true, "of an unknown group": false} {
		t.Run(name, func(t *testing.T) {
			onRig(t, &clusterv1.Mirror{}, func(r *rig) {
				r.commit("g", "a", 0)
				if copied {
					r.groups = []*mirrorv1.ListResponse_Group{{Id: []byte("lost"), Topics: []string{"a"}}}
				}
				r.pass()
				on(r, func(req *kmsg.FindCoordinatorRequest) kmsg.Response {
					for _, key := range req.CoordinatorKeys {
						if partitionOf(key) == partitionOf("lost") {
							return &kmsg.FindCoordinatorResponse{Version: req.Version, Coordinators: []kmsg.FindCoordinatorResponseCoordinator{
								{Key: key, NodeID: -1, ErrorCode: kerr.CoordinatorNotAvailable.Code},
							}}
						}
					}
					return nil
				})
				r.wantNoNote(r.pass(), "delete them")
				r.change(promote)
				r.wantNote(r.passes(), "PROMOTION_BLOCKED a: cannot list all groups")
				on[*kmsg.FindCoordinatorRequest](r, nil)
				r.passes()
				r.want(r.state("a"), statePromoted.String())
			}, kfake.SeedTopics(1, "a"))
		})
	}
}

func TestACoordinatorThatCannotLoadItsGroupsBlocksAPromotion(t *testing.T) {
	for name, copied := range map[string]bool{"a copied group": true, "no known group": false} {
		t.Run(name, func(t *testing.T) {
			onRig(t, &clusterv1.Mirror{}, func(r *rig) {
				if copied {
					r.groups = []*mirrorv1.ListResponse_Group{{Id: []byte("lost"), Topics: []string{"a"}}}
				}
				r.pass()
				on(r, func(req *kmsg.DescribeGroupsRequest) kmsg.Response {
					resp := &kmsg.DescribeGroupsResponse{Version: req.Version}
					for _, id := range req.Groups {
						g := kmsg.DescribeGroupsResponseGroup{Group: id, State: "Dead"}
						if coordinator.PartitionFor(id, 3) == coordinator.PartitionFor("lost", 3) {
							g.ErrorCode = kerr.NotCoordinator.Code
						}
						resp.Groups = append(resp.Groups, g)
					}
					return resp
				})
				r.wantNoNote(r.pass(), "delete them")
				client, err := r.w.o.Client("m")
				r.must(err)
				r.wantNote(fmt.Sprint(CheckGroupListing(r.t.Context(), client, nil, nil)), "cannot list all groups")
				r.change(promote)
				r.wantNote(r.passes(), "PROMOTION_BLOCKED a: cannot list all groups")
				on[*kmsg.DescribeGroupsRequest](r, nil)
				r.must(CheckGroupListing(r.t.Context(), client, nil, nil))
				r.passes()
				r.want(r.state("a"), statePromoted.String())
			}, kfake.SeedTopics(1, "a"), kfake.SeedTopics(3, metadata.OffsetsTopic))
		})
	}
}

func TestAListingIsCheckedWithTheACLsOfTheSelectedGroups(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		selected := func(id string) bool { return strings.HasPrefix(id, "team-") }
		on(r, func(req *kmsg.FindCoordinatorRequest) kmsg.Response {
			resp := &kmsg.FindCoordinatorResponse{Version: req.Version}
			for _, key := range req.CoordinatorKeys {
				c := kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, ErrorCode: kerr.GroupAuthorizationFailed.Code}
				if selected(key) {
					c.ErrorCode = kerr.CoordinatorNotAvailable.Code
				}
				resp.Coordinators = append(resp.Coordinators, c)
			}
			return resp
		})
		client, err := r.w.o.Client("m")
		r.must(err)
		r.wantNote(fmt.Sprint(CheckGroupListing(r.t.Context(), client, []string{"other", "team-a"}, selected)), "cannot list all groups")
	})
}

func TestAPromotionListsTheGroupsOfACoordinatorThatHasJustReturned(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.commit("g", "a", 0)
		var returned, listed atomic.Bool
		on(r, func(req kmsg.Request) kmsg.Response {
			switch req.(type) {
			case *kmsg.DescribeGroupsRequest:
				returned.Store(true)
			case *kmsg.ListGroupsRequest:
				if !returned.Load() {
					return req.ResponseKind()
				}
				listed.Store(true)
			}
			return nil
		})
		r.pass()
		r.change(promote)
		r.passes()
		r.passes()
		r.want(r.state("a"), statePromoted.String())
		r.want(listed.Load(), "true")
	}, kfake.SeedTopics(1, "a"), kfake.SeedTopics(3, metadata.OffsetsTopic))
}
