package broker

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// describeTier returns the usage of the tiered partitions that this broker leads and the client may describe.
func (b *Broker) describeTier(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	img, result := b.ctl.Image(), &adminv1.DescribeTierResponse{}
	names := req.GetDescribeTier().GetTopics()
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		t := img.TopicByName(name)
		if t == nil || b.opts.Tier == nil || !c.session.allowed(acl.Describe, acl.Topic, name) {
			continue
		}
		for _, p := range t.Partitions {
			if u, leads := b.opts.Tier.Usage(t, p); leads {
				result.Partitions = append(result.Partitions, &adminv1.TierUsage{
					Topic: name, Partition: p.Index, LocalBytes: u.LocalBytes, RemoteBytes: u.RemoteBytes, LagBytes: u.LagBytes,
					LocalStart: u.LocalStart, TieredEnd: u.TieredEnd,
				})
			}
		}
	}
	return &adminv1.Response{Result: &adminv1.Response_DescribeTier{DescribeTier: result}}, nil
}

func (b *Broker) adoptStore(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	if b.opts.Tier == nil {
		return nil, metadata.Errorf(metadata.CodeInvalidConfig, "broker %d has no object store; set remote.storage.url on all brokers", b.opts.NodeID)
	}
	r := req.GetAdoptStore()
	ctx, cancel := c.withTimeout(r.GetTimeoutMs())
	defer cancel()
	adopted, err := b.opts.Tier.Adopt(ctx, metadata.Preference(r.GetPrefer()), r.GetDeleteUnknown(), c.submit)
	return &adminv1.Response{Result: &adminv1.Response_AdoptStore{AdoptStore: &adminv1.AdoptStoreResponse{Adopted: adopted}}}, err
}
