package controller

import (
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// Misplaced lists the partitions that need a preferred leader election: another replica leads, although the
// preferred replica is in sync and has a healthy disk. It skips partitions that are being reassigned, and
// brokers whose leader imbalance is at most percent. A broker's imbalance is the share of the partitions with
// it as their preferred replica that it does not lead.
func Misplaced(img *metadata.Image, percent int) (list []*clusterv1.ElectLeaders_Topic) {
	if !img.Replicates() {
		return nil
	}
	prefer, elsewhere := map[int32]int{}, map[int32]int{}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			prefer[p.Replicas[0]]++
			if p.Leader != p.Replicas[0] {
				elsewhere[p.Replicas[0]]++
			}
		}
	}
	e := election{broker: img.Broker}
	for t := range img.Topics() {
		var due []int32
		for _, p := range t.Partitions {
			first := p.Replicas[0]
			if p.Leader != first && p.Leader != metadata.NoLeader && len(p.Adding)+len(p.Removing) == 0 && e.inSync(p, first) && img.Broker(first).SoundFor(p) &&
				100*elsewhere[first] > percent*prefer[first] {
				due = append(due, p.Index)
			}
		}
		if len(due) > 0 {
			list = append(list, &clusterv1.ElectLeaders_Topic{Name: t.Name, Partitions: due})
		}
	}
	return list
}
