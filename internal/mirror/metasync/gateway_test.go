package metasync

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// behindOldGateway runs a test against a current source that offers only the API versions of Kafka 3.7. The source lists one
// group, "workers", which is not a classic group and sets share.isolation.level.
func behindOldGateway(t *testing.T, protocol, state string, test func(*rig)) {
	t.Helper()
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		versions, err := (&kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1"}).RequestWith(r.t.Context(), r.kafka)
		r.must(err)
		versions.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: metadata.GroupVersion, MaxVersionLevel: 1}}
		r.configureGroup("read_committed", 0)
		configured := r.before
		on(r, func(req kmsg.Request) kmsg.Response {
			switch req := req.(type) {
			case *kmsg.ApiVersionsRequest:
				resp := *versions
				resp.Version = req.Version
				if req.Version > versions.Version {
					return nil
				}
				return &resp
			case *kmsg.ListGroupsRequest:
				group := kmsg.ListGroupsResponseGroup{Group: "workers", ProtocolType: protocol, GroupState: state}
				return &kmsg.ListGroupsResponse{Version: req.Version, Groups: []kmsg.ListGroupsResponseGroup{group}}
			case *kmsg.DescribeGroupsRequest:
				group := kmsg.DescribeGroupsResponseGroup{Group: "workers", State: "Dead"}
				return &kmsg.DescribeGroupsResponse{Version: req.Version, Groups: []kmsg.DescribeGroupsResponseGroup{group}}
			}
			return configured(req)
		})
		test(r)
	}, kfake.SeedTopics(1, "a"), kfake.MaxVersions(kversion.V3_7_0()))
}

func TestAPromotionWaitsForAShareGroupThatAGatewayHides(t *testing.T) {
	behindOldGateway(t, "share", "Empty", func(r *rig) {
		r.wantNote(r.pass(), `group "workers": it is a share group, but the source does not offer DescribeShareGroupOffsets`)
		r.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		r.passes()
		r.want(r.state("a"), statePromoting.String())
	})
}

func TestGroupConfigurationsAreCopiedThroughAnOldGateway(t *testing.T) {
	behindOldGateway(t, "consumer", "Empty", func(r *rig) {
		r.pass()
		r.want(r.groupIsolation(), "read_committed")
	})
}

func TestAPromotionWaitsForMembersThatAGatewayHides(t *testing.T) {
	behindOldGateway(t, "consumer", "Stable", func(r *rig) {
		r.commit("workers", "a", 0)
		r.pass()
		r.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		r.wantNote(r.passes(), `group "workers" consumes the topic on the source`)
	})
}

func TestAPromotionWaitsForOffsetsThatAnOldOffsetFetchHides(t *testing.T) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.OffsetFetch.Int16(), 1)
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.commit("g", "a", 0)
		r.wantNote(r.pass(), `group "g": the source does not offer version 2 of OffsetFetch`)
		r.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		r.passes()
		r.want(r.state("a"), statePromoting.String())
	}, kfake.SeedTopics(1, "a"), kfake.MaxVersions(versions))
}
