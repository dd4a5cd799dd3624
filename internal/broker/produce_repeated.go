package broker

import "github.com/chronik-stream/chronik/internal/wire"

// If a request names a partition several times, only the last batch for it is appended, and the response names it once, as
// with Kafka. No client is known to send such a request on purpose.

// fewPartitions is the most topics or partitions that are compared pairwise instead of with a map.
const fewPartitions = 16

// repeats reports whether a request names a partition or a topic more than once.
func repeats(p *wire.Produce) bool {
	if len(p.Partitions) == 1 {
		return false
	}
	for i := range p.Topics {
		if t := &p.Topics[i]; repeatsPartition(p.Partitions[t.From:t.To]) {
			return true
		}
	}
	if len(p.Topics) > fewPartitions {
		seen := make(map[produceTopic]struct{}, len(p.Topics))
		for i := range p.Topics {
			seen[topicKey(&p.Topics[i])] = struct{}{}
		}
		return len(seen) < len(p.Topics)
	}
	for i := range p.Topics {
		for j := range p.Topics[:i] {
			if string(p.Topics[i].Name) == string(p.Topics[j].Name) && p.Topics[i].ID == p.Topics[j].ID {
				return true
			}
		}
	}
	return false
}

func repeatsPartition(all []wire.ProducePartition) bool {
	rises := true
	for i := 1; i < len(all) && rises; i++ {
		rises = all[i-1].Index < all[i].Index
	}
	if rises {
		return false
	}
	if len(all) > fewPartitions {
		seen := make(map[int32]struct{}, len(all))
		for i := range all {
			seen[all[i].Index] = struct{}{}
		}
		return len(seen) < len(all)
	}
	for i := range all {
		for j := range all[:i] {
			if all[i].Index == all[j].Index {
				return true
			}
		}
	}
	return false
}

// produceTopic names a topic of a request, by its name or id.
type produceTopic struct {
	name string
	id   [16]byte
}

func topicKey(t *wire.ProduceTopic) produceTopic { return produceTopic{string(t.Name), t.ID} }

// dropRepeated merges the repeated topics of a request, and keeps the last batch for each partition. Topics and partitions
// keep the order in which they first appear.
func dropRepeated(p *wire.Produce) {
	at := map[produceTopic]int{}
	var topics []wire.ProduceTopic
	var of [][]wire.ProducePartition // parallel to topics
	for i := range p.Topics {
		t := &p.Topics[i]
		n, known := at[topicKey(t)]
		if !known {
			n = len(topics)
			at[topicKey(t)] = n
			topics, of = append(topics, *t), append(of, nil)
		}
		of[n] = append(of[n], p.Partitions[t.From:t.To]...)
	}
	p.Topics, p.Partitions = topics, nil
	for n := range topics {
		topics[n].From = len(p.Partitions)
		place := map[int32]int{}
		for _, part := range of[n] {
			if i, known := place[part.Index]; known {
				p.Partitions[i] = part
				continue
			}
			place[part.Index] = len(p.Partitions)
			p.Partitions = append(p.Partitions, part)
		}
		topics[n].To = len(p.Partitions)
	}
}
