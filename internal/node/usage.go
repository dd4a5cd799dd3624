package node

import (
	"cmp"
	"errors"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// diskUsage reports the data volume and the sizes of the requested logs to the balancer. It fails until the logs
// are reconciled with the metadata, because the balancer would unregister a departing node that appears empty.
func (n *Node) diskUsage(req *clusterv1.DiskUsageRequest) (*clusterv1.DiskUsageResponse, error) {
	if !n.life.reconciled.Load() {
		return nil, errors.New("the node is still opening its logs")
	}
	resp := &clusterv1.DiskUsageResponse{Volume: n.dirs.Usage()}
	n.mover.AdjustUsage(resp.Volume)
	type key struct {
		topic string
		index int32
	}
	wanted := map[key]bool{}
	for _, p := range req.GetPartitions() {
		wanted[key{string(p.GetTopicId()), p.GetIndex()}] = true
	}
	type log struct {
		index int32
		bytes int64
	}
	logs, counted := map[metadata.ID][]log{}, map[*storage.Log]bool{}
	n.replicas.Partitions(func(p *replica.Partition) bool {
		if open := p.LocalLog(); open != nil {
			size := open.Size()
			resp.Volume.LogBytes += size
			counted[open] = true
			if req.GetAll() || wanted[key{string(p.TopicID[:]), p.Index}] {
				logs[p.TopicID] = append(logs[p.TopicID], log{p.Index, size})
			}
		}
		return true
	})
	for _, kept := range n.replicas.TieredLogs() { // a removed replica delays the node's removal until it is verified
		if !counted[kept] {
			resp.Volume.LogBytes += kept.Size()
		}
	}
	resp.Volume.LogBytes += n.replicas.UnverifiedStrayBytes()
	if n.dirs.HasUnverifiedOffline() {
		resp.Volume.LogBytes++ // the size is unknown
	}
	for id, list := range logs {
		slices.SortFunc(list, func(a, b log) int { return cmp.Compare(a.index, b.index) })
		t := &clusterv1.DiskUsageResponse_Topic{Id: id[:]}
		for _, l := range list {
			t.Indexes, t.Bytes = append(t.Indexes, l.index), append(t.Bytes, l.bytes)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp, nil
}
