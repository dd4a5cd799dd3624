package metasync

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// confirmTimeout bounds the delay that a hung broker of the source adds to a change of ACLs.
const confirmTimeout = 3 * time.Second

// aclSet is one broker's listing of all ACLs.
type aclSet map[acl.Binding]bool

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

// confirmACLs returns the sorted ACLs to copy. It compares a changed listing with those of all brokers that respond, because a
// Kafka broker that has lost its controller still lists its old ACLs. No response shows which listing is the latest, so the
// result allows only what all of them allow.
func (p *pass) confirmACLs(ctx context.Context, listed aclSet) []acl.Binding {
	if p.confirmedACLs == nil || !maps.Equal(listed, p.confirmedACLs) {
		p.confirmedACLs = listed
		if differ := p.restrictACLs(ctx, listed); differ {
			const why = "the source's brokers list different ACLs, so only what all of them allow is copied; " +
				"if this persists, restart the broker that has lost its controller"
			p.confirmedACLs, p.entryFailures = nil, append(p.entryFailures, why)
			p.notCopied(why)
		}
	}
	return slices.SortedFunc(maps.Keys(listed), func(a, b acl.Binding) int {
		return metadata.MirrorEntry{ACL: a}.Compare(metadata.MirrorEntry{ACL: b})
	})
}

// restrictACLs removes the ALLOW ACLs that a broker lacks from a listing, and adds the DENY ACLs that a broker has.
func (p *pass) restrictACLs(ctx context.Context, listed aclSet) (differ bool) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, broker := range p.client.DiscoveredBrokers() {
		calls.Go(func() {
			other, err := listACLs(ctx, broker)
			if err != nil {
				p.log.Debug("cannot confirm the source's ACLs at a broker", "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			differ = differ || !maps.Equal(listed, other)
			maps.DeleteFunc(listed, func(b acl.Binding, _ bool) bool { return b.Permission != acl.Deny && !other[b] })
			for b := range other {
				if b.Permission == acl.Deny {
					listed[b] = true
				}
			}
		})
	}
	calls.Wait()
	return differ
}
