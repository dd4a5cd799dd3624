package balancer

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// emptyNodes returns the decommissioned nodes without replicas that are dead, or have deleted their logs. A node keeps the
// log of a tiered partition while that may be the last copy of records. If it stops meanwhile, it is not regarded as dead,
// because a removed node cannot start again. A new controller does not know what a node has reported, and assumes the worst.
func (b *Balancer) emptyNodes(ctx context.Context, img *metadata.Image) (empty []int32) {
	measured := sync.OnceValue(func() usage { return b.measure(ctx, img, &clusterv1.DiskUsageRequest{}) })
	before := b.unverified.Load()
	var unverified []int32
	for _, node := range img.Brokers() {
		switch {
		case !img.Departing(node.ID):
		case !node.Fenced && measured().hasNoLogs(node.ID):
			empty = append(empty, node.ID)
		case (before == nil || slices.Contains(*before, node.ID) || !node.Fenced && measured().hasLogs(node.ID)) && hasUploads(img):
			unverified = append(unverified, node.ID)
		case node.Fenced:
			empty = append(empty, node.ID)
		}
	}
	b.unverified.Store(&unverified)
	return empty
}

func hasUploads(img *metadata.Image) bool {
	for t := range img.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return !p.Tier().Empty() }) {
			return true
		}
	}
	return false
}

// stoppedUnverified explains for each departing node that is down why emptyNodes omits it.
func (b *Balancer) stoppedUnverified(img *metadata.Image) map[int32]string {
	unverified, reasons := b.unverified.Load(), map[int32]string{}
	if img == nil || unverified == nil {
		return nil
	}
	for _, id := range *unverified {
		if node := img.Broker(id); node != nil && node.Fenced {
			reasons[id] = fmt.Sprintf("node %d has stopped, and its moved replicas may have records that the object store has lost; "+
				"start it, or run 'chronik-server cluster unregister %[1]d' if its disk is lost", id)
		}
	}
	return reasons
}
