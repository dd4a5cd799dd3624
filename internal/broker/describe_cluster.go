package broker

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Values of the EndpointType field of DescribeCluster.
const (
	endpointBroker     int8 = 1
	endpointController int8 = 2
)

// DescribeCluster (key 60), versions 0 to 2, at any broker: the cluster's id, controller and brokers.
//   - 0: already flexible.
//   - 1: the endpoint type (KIP-919). This is a broker endpoint, so a request for controllers gets
//     MISMATCHED_ENDPOINT_TYPE.
//   - 2: fenced brokers, on request (KIP-1073).
func (b *Broker) describeCluster(c *call, req *kmsg.DescribeClusterRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeClusterResponse()
	if c.version >= 1 && req.EndpointType != endpointBroker {
		resp.ErrorCode = codeUnsupportedEndpointType
		if req.EndpointType == endpointController {
			resp.ErrorCode = codeMismatchedEndpointType
		}
		resp.ErrorMessage = kmsg.StringPtr("this is the endpoint of a broker: ask for endpoint type 1")
		return resp
	}
	img := b.ctl.Image()
	resp.ClusterID, resp.ControllerID = img.ClusterID(), b.advertisedController(img, c.listener())
	for _, br := range img.Brokers() {
		at := br.Listener(c.listener())
		if at == nil || br.Fenced && !req.IncludeFencedBrokers {
			continue
		}
		described := kmsg.NewDescribeClusterResponseBroker()
		described.NodeID, described.Host, described.Port, described.IsFenced = br.ID, at.Host, at.Port, br.Fenced
		if br.Rack != "" {
			described.Rack = &br.Rack
		}
		resp.Brokers = append(resp.Brokers, described)
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = c.session.clusterOperations()
	}
	if err := b.serveEnvelope(c, &req.UnknownTags, &resp.UnknownTags); err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
	}
	if !c.session.allowed(acl.Describe, acl.Cluster, acl.ClusterName) {
		return resp
	}
	req.UnknownTags.Each(func(tag uint32, _ []byte) {
		if tag == wire.TagUncleanElections && b.opts.Unclean != nil {
			resp.UnknownTags.Set(tag, []byte(strings.Join(b.opts.Unclean(), "\n")))
		}
		if tag == wire.TagBrokenLinks {
			resp.UnknownTags.Set(tag, wire.AppendNodeIDs(nil, b.opts.Replicas.BrokenLinks()))
		}
		if tag == wire.TagSharedAddresses {
			resp.UnknownTags.Set(tag, []byte(strings.Join(img.SharedAddresses(), "\n")))
		}
		if tag == wire.TagRackRisks {
			resp.UnknownTags.Set(tag, []byte(strings.Join(c.session.rackRisks(img), "\n")))
		}
		if tag == wire.TagClosedNodes {
			resp.UnknownTags.Set(tag, wire.AppendNodeIDs(nil, img.ClosedNodes()))
		}
		if tag == wire.TagDisks {
			resp.UnknownTags.Set(tag, []byte(strings.Join(img.DiskProblems(), "\n")))
		}
	})
	return resp
}
