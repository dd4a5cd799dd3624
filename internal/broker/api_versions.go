package broker

import (
	"errors"
	"regexp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/wire"
)

// ApiVersions (18), versions 0 to 5: the APIs that this broker serves, taken from the apis table. An API that
// the cluster's feature levels do not enable yet is omitted.
//   - 1: throttle time.
//   - 3: flexible; the client's software name and version; features in tagged fields.
//   - 4: features whose minimum level is 0 may be listed.
//   - 5: the client states which cluster and node it expects (KIP-1242).
//
// A request above version 5 gets a version 0 response with UNSUPPORTED_VERSION and the versions of this API
// alone (KIP-511). Its body is not read.
//
// Only features that Chronik implements are listed. Others would make clients use APIs that are not served.

const apiVersionsKey = 18

// maxSoftwareBytes is the largest combined length of a client's software name and version that the session
// stores. Longer values are ignored.
const maxSoftwareBytes = 256

// errMisrouted closes a connection after REBOOTSTRAP_REQUIRED. Java 4.4 does not close its connection to a coordinator,
// and would wait on it instead of finding the new coordinator.
var errMisrouted = errors.New("broker: the client expects another cluster or node")

var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

func (b *Broker) apiVersions(c *call, req *kmsg.ApiVersionsRequest) kmsg.Response {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = b.checkApiVersions(c, req)
	c.session.recordVersions(resp.ErrorCode == codeNone)
	if resp.ErrorCode == codeInvalidRequest {
		return resp
	}
	c.session.misrouted = resp.ErrorCode == codeRebootstrapRequired
	if c.version >= 3 && len(req.ClientSoftwareName)+len(req.ClientSoftwareVersion) <= maxSoftwareBytes {
		c.session.softwareName, c.session.softwareVersion = req.ClientSoftwareName, req.ClientSoftwareVersion
	}
	img := b.ctl.Image()
	for _, r := range b.rows {
		if r != nil && r.listed(img) && (!r.needsCollector || b.opts.Telemetry != nil) {
			resp.ApiKeys = append(resp.ApiKeys, r.versions())
		}
	}
	resp.SupportedFeatures, resp.FinalizedFeatures = supportedFeatures(metadata.SupportedFeatures(), c.version), finalizedFeatures(img)
	resp.FinalizedFeaturesEpoch = int64(img.Index())
	return resp
}

func (b *Broker) checkApiVersions(c *call, req *kmsg.ApiVersionsRequest) int16 {
	if c.version >= 3 && (!softwareName.MatchString(req.ClientSoftwareName) || !softwareName.MatchString(req.ClientSoftwareVersion)) {
		return codeInvalidRequest
	}
	if c.version < 5 {
		return codeNone
	}
	if (req.ClusterID == nil) != (req.NodeID < 0) {
		return codeInvalidRequest
	}
	if req.ClusterID != nil && (*req.ClusterID != b.ctl.Image().ClusterID() || req.NodeID != b.opts.NodeID) {
		return codeRebootstrapRequired
	}
	return codeNone
}

func (r *row) versions() kmsg.ApiVersionsResponseApiKey {
	k := kmsg.NewApiVersionsResponseApiKey()
	k.ApiKey, k.MinVersion, k.MaxVersion = r.key, r.min, r.max
	return k
}

// rejectApiVersions responds to an ApiVersions request of an unsupported version.
func (s *session) rejectApiVersions(h wire.Header) {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = codeUnsupportedVersion
	s.recordVersions(false)
	resp.ApiKeys = append(resp.ApiKeys, s.broker.rows[apiVersionsKey].versions())
	s.settleProduce() // a connection's responses must be in request order
	out := s.client.Out()
	s.client.SetOut(encode(out, apiVersionsKey, 0, h.CorrelationID, resp))
}
