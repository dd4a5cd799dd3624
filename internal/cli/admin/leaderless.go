package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// leaderless is a partition without a leader.
type leaderless struct {
	topic     string
	partition int32
	waitsFor  []int32 // nodes that are down, of which one has to return: the others may lack records that were acknowledged
	others    []int32 // nodes that serve and have a replica
}

// newLeaderless tells from the replicas of a partition for whom it waits.
func newLeaderless(topic string, partition int32, replicas, isr, offline []int32, e eligible) leaderless {
	complete := slices.Concat(isr, e.replicas)
	if len(complete) == 0 {
		complete = e.lastKnown
	}
	return leaderless{topic: topic, partition: partition, waitsFor: without(complete, without(complete, offline)), others: without(replicas, offline)}
}

// advice says for whom partitions without a leader wait, and what is left if nobody comes: a line for each set of nodes. It leaves out those that are about
// to get a leader.
func advice(list []leaderless) (lines []string) {
	byNodes := map[string][]leaderless{}
	for _, l := range list {
		if len(l.waitsFor) > 0 {
			key := fmt.Sprint(strings.ReplaceAll(command.IDs(slices.Sorted(slices.Values(l.waitsFor))), ",", " or "), len(l.others) > 0)
			byNodes[key] = append(byNodes[key], l)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byNodes)) {
		waiting := byNodes[key]
		scope, nodes := scopeOf(waiting), strings.ReplaceAll(command.IDs(slices.Sorted(slices.Values(waiting[0].waitsFor))), ",", " or ")
		if len(waiting[0].others) == 0 {
			lines = append(lines, fmt.Sprintf("%s: start node %s; no live node has a replica. Only if it is permanently lost, restart the partitions empty: "+
				"'chronik-server partition move %s --from %d', then 'chronik-server partition elect --unclean %s'", scope, nodes, scope, slices.Min(waiting[0].waitsFor), scope))
			continue
		}
		lines = append(lines, fmt.Sprintf("%s: start node %s, which may have records that the others lack. Only if it is permanently lost, abandon those records: "+
			"'chronik-server partition elect --unclean %s'", scope, nodes, scope))
	}
	return lines
}

// scopeOf writes partitions as commands take them. Where there are many, it names their topics alone.
func scopeOf(list []leaderless) string {
	byTopic := map[string][]int32{}
	for _, l := range list {
		byTopic[l.topic] = append(byTopic[l.topic], l.partition)
	}
	var scopes []string
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		if partitions := byTopic[topic]; len(partitions) <= 5 {
			topic += ":" + command.IDs(partitions)
		}
		scopes = append(scopes, topic)
	}
	return strings.Join(scopes, " ")
}
