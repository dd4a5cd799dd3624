package envelope

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// describeTier returns the usage of the tiered partitions that this broker leads and the client may describe.
func (s *Server) describeTier(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	img, result := s.Image(), &adminv1.DescribeTierResponse{}
	names := req.GetDescribeTier().GetTopics()
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		t := img.TopicByName(name)
		if t == nil || s.Tier == nil || !c.Allowed(acl.Describe, acl.Topic, name) {
			continue
		}
		for _, p := range t.Partitions {
			if u, leads := s.Tier.Usage(t, p); leads {
				result.Partitions = append(result.Partitions, &adminv1.TierUsage{
					Topic: name, Partition: p.Index, LocalBytes: u.LocalBytes, RemoteBytes: u.RemoteBytes, LagBytes: u.LagBytes,
					LocalStart: u.LocalStart, TieredEnd: u.TieredEnd,
				})
			}
		}
	}
	return &adminv1.Response{Result: &adminv1.Response_DescribeTier{DescribeTier: result}}, nil
}

func (s *Server) adoptStore(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	if s.Tier == nil {
		return nil, metadata.Errorf(metadata.CodeInvalidConfig, "broker %d has no object store; set remote.storage.url on all brokers", s.NodeID)
	}
	r := req.GetAdoptStore()
	adopted, err := s.Tier.Adopt(c.ctx, metadata.Preference(r.GetPrefer()), r.GetDeleteUnknown(), c.Submit)
	return &adminv1.Response{Result: &adminv1.Response_AdoptStore{AdoptStore: &adminv1.AdoptStoreResponse{Adopted: adopted}}}, err
}
