package metadata

import "iter"

// AtRackRisk iterates over the partitions that would fall below their min ISR with the loss of one rack, although
// their replicas could be spread better. Brokers without a rack count as one rack.
func (i *Image) AtRackRisk() iter.Seq2[*Topic, *Partition] {
	return func(yield func(*Topic, *Partition) bool) {
		rackOf, open := map[int32]string{}, map[string]int{}
		for _, b := range i.Brokers() {
			rackOf[b.ID] = b.Rack
			if i.AcceptsReplicas(b) {
				open[b.Rack]++
			}
		}
		if len(open) < 2 {
			return
		}
		for t := range i.Topics() {
			for _, p := range t.Partitions {
				replicas := p.Target()
				most := mostInOneRack(replicas, rackOf)
				if most > 1 && len(replicas)-most < i.MinISR(t, p) && room(open, most-1) >= len(replicas) && !yield(t, p) {
					return
				}
			}
		}
	}
}

func mostInOneRack(replicas []int32, rackOf map[int32]string) (most int) {
	for at, id := range replicas {
		same := 0
		for _, other := range replicas[at:] {
			if rackOf[other] == rackOf[id] {
				same++
			}
		}
		most = max(most, same)
	}
	return most
}

// room returns how many replicas fit into racks of these sizes with at most perRack in each.
func room(racks map[string]int, perRack int) (replicas int) {
	for _, nodes := range racks {
		replicas += min(nodes, perRack)
	}
	return replicas
}
