package broker

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// listedKinds are the resource types that ListConfigResources supports, in numeric order.
var listedKinds = []config.Kind{config.KindTopic, config.KindBroker, config.KindBrokerLogger, config.KindClientMetrics, config.KindGroup}

// ListConfigResources (key 74), versions 0 and 1, at any broker: the resources that can be described. All
// topics and brokers are listed. Groups and client metrics subscriptions are listed only if they have settings.
//   - 0: client metrics subscriptions only (ListClientMetricsResources of KIP-1000).
//   - 1: resource types in the request, where an empty list selects all, and in the response (KIP-1142).
func (b *Broker) listConfigResources(c *call, req *kmsg.ListConfigResourcesRequest) kmsg.Response {
	resp := kmsg.NewPtrListConfigResourcesResponse()
	resp.ConfigResources = []kmsg.ListConfigResourcesResponseConfigResource{}
	if err := c.session.authorizeCluster(acl.DescribeConfigs); err != nil {
		resp.ErrorCode = code(err)
		return resp
	}
	kinds := []config.Kind{config.KindClientMetrics}
	if c.version >= 1 {
		kinds = nil
		for _, t := range req.ResourceTypes {
			if !slices.Contains(listedKinds, config.Kind(t)) {
				resp.ErrorCode = codeUnsupportedVersion
				return resp
			}
			kinds = append(kinds, config.Kind(t))
		}
		if len(kinds) == 0 {
			kinds = listedKinds
		}
	}
	img := b.ctl.Image()
	for _, kind := range listedKinds { // each type once, even if the request repeats it
		if !slices.Contains(kinds, kind) {
			continue
		}
		for _, name := range resourceNames(img, kind) {
			r := kmsg.NewListConfigResourcesResponseConfigResource()
			r.Name, r.Type = name, int8(kind)
			resp.ConfigResources = append(resp.ConfigResources, r)
		}
	}
	return resp
}

func resourceNames(img *metadata.Image, kind config.Kind) []string {
	var names []string
	switch kind {
	case config.KindTopic:
		for t := range img.Topics() {
			names = append(names, t.Name)
		}
	case config.KindBroker, config.KindBrokerLogger:
		for _, br := range img.DataBrokers() {
			names = append(names, strconv.Itoa(int(br.ID)))
		}
	default:
		for _, r := range img.Resources() {
			if r.Type == metadata.ResourceType(kind) {
				names = append(names, r.Name)
			}
		}
	}
	return names
}
