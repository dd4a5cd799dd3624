package metasync

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestABrokerWithOutdatedACLsGrantsNothing(t *testing.T) {
	allow := kmsg.DescribeACLsResponseResourceACL{Principal: "User:u", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow}
	deny := allow
	deny.PermissionType = kmsg.ACLPermissionTypeDeny
	onRig(t, &clusterv1.Mirror{Acls: true}, func(r *rig) {
		list := func(byBroker ...kmsg.DescribeACLsResponseResourceACL) {
			on(r, func(req *kmsg.DescribeACLsRequest) kmsg.Response {
				return &kmsg.DescribeACLsResponse{Version: req.Version, Resources: []kmsg.DescribeACLsResponseResource{{
					ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "a", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
					ACLs: []kmsg.DescribeACLsResponseResourceACL{byBroker[r.source.CurrentNode()]},
				}}}
			})
		}
		permissions := func() (list []kmsg.ACLPermissionType) {
			for b := range r.image().ACLs().All() {
				list = append(list, kmsg.ACLPermissionType(b.Permission))
			}
			return list
		}
		list(allow, allow)
		r.wantNoNote(r.pass(), "different ACLs")
		r.want(permissions(), "[ALLOW]")

		list(deny, allow)
		revoked := false
		for range 50 {
			notes := r.pass()
			revoked = revoked || permissions()[0] == kmsg.ACLPermissionTypeDeny
			if revoked {
				r.want(permissions(), "[DENY]")
				r.wantNote(notes, "the source's brokers list different ACLs")
			}
		}
		r.want(revoked, "true")

		list(allow, allow)
		r.wantNoNote(r.pass(), "different ACLs")
		r.want(permissions(), "[ALLOW]")
	}, kfake.NumBrokers(2), kfake.Ports(9092, 9093))
}
