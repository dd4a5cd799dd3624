package service

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
)

var errOldProducers = invalidf("%s; %s", mirrors.OldProducerRisk, mirrors.OldProducerRemedy)

// mayHaveOldProducers reports whether a producer of this cluster can have an ID that a source has issued too. Such an
// ID predates the random jump, or came along with a producer that moved here at the cutover from another source.
func mayHaveOldProducers(img *metadata.Image, sourceID string) bool {
	for t := range img.Topics() {
		if t.Mirror != nil && !t.Mirroring() && t.Mirror.GetSourceClusterId() != sourceID {
			return true
		}
	}
	return !img.NoOldProducerIDs()
}

// lacksAuthorizer reports whether a source is known to have no authorizer. The mirror's notes report other failures.
func lacksAuthorizer(ctx context.Context, source kmsg.Requestor) bool {
	req := &kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeCluster, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
	resp, err := req.RequestWith(ctx, source)
	return err == nil && resp.ErrorCode == kerr.SecurityDisabled.Code
}
