package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// IncrementalAlterConfigs (key 44), versions 0 and 1, at any broker, which forwards it to the controller. A
// request for one broker's configuration or logger levels must go to that broker. The operations are SET and
// DELETE, and for lists APPEND and SUBTRACT, which the controller applies to its current value. The changes to
// one resource are atomic. A success is reported once this broker's own metadata has the change.
//   - 0: KIP-339. The response header is not flexible.
//   - 1: flexible.
func (b *Broker) incrementalAlterConfigs(c *call, req *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	alterations := make([]alteration, 0, len(req.Resources))
	for i := range req.Resources {
		r := &req.Resources[i]
		a := alteration{kind: config.Kind(r.ResourceType), resource: &clusterv1.AlterConfigs_Resource{Name: r.ResourceName}}
		for _, e := range r.Configs {
			a.change(e.Name, int8(e.Op), e.Value)
		}
		alterations = append(alterations, a)
	}
	b.alter(c, alterations, req.ValidateOnly)
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for _, a := range alterations {
		r := kmsg.NewIncrementalAlterConfigsResponseResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceType(a.kind), text(a.resource.Name)
		r.ErrorCode, r.ErrorMessage = a.result()
		resp.Resources = append(resp.Resources, r)
	}
	return resp
}
