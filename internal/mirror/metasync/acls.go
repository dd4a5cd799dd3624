package metasync

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// aclSet is one broker's listing of all ACLs.
type aclSet = map[acl.Binding]bool

func listACLs(ctx context.Context, from kmsg.Requestor) (aclSet, error) {
	resp, err := call[*kmsg.DescribeACLsResponse](ctx, from, &kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	})
	if err != nil {
		return nil, err
	}
	listed := aclSet{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			listed[acl.Binding{
				Resource: acl.ResourceType(r.ResourceType), Pattern: acl.PatternType(r.ResourcePatternType), Name: r.ResourceName,
				Principal: a.Principal, Host: a.Host, Operation: acl.Operation(a.Operation), Permission: acl.Permission(a.PermissionType),
			}] = true
		}
	}
	return listed, listingError(resp.ErrorCode, "DESCRIBE")
}

// confirmACLs returns the sorted ACLs to copy. They allow only what all brokers of the source allow.
func (p *pass) confirmACLs(ctx context.Context, listed aclSet) []acl.Binding {
	l := listing[acl.Binding, bool]{values: listed, read: listACLs, equal: func(a, b bool) bool { return a == b }}
	for b := range confirmEntries(ctx, p, &p.agreed.acls, l, "different ACLs, so only what all of them allow is copied") {
		if b.Permission == acl.Deny {
			listed[b] = true
		} else {
			delete(listed, b)
		}
	}
	return slices.SortedFunc(maps.Keys(listed), func(a, b acl.Binding) int {
		return metadata.MirrorEntry{ACL: a}.Compare(metadata.MirrorEntry{ACL: b})
	})
}
