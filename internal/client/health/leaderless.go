package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// Leaderless is a partition without a leader.
type Leaderless struct {
	Topic     string
	Partition int32
	WaitsFor  []int32 // nodes that are down, of which one has to return: the others may lack records that were acknowledged
	others    []int32 // nodes that serve and have a replica
	single    bool    // it has one replica
}

// NewLeaderless tells from the replicas of a partition for whom it waits.
func NewLeaderless(topic string, partition int32, replicas, isr, offline []int32, e Eligible) Leaderless {
	complete := slices.Concat(isr, e.Replicas)
	if len(complete) == 0 {
		complete = e.LastKnown
	}
	return Leaderless{
		Topic: topic, Partition: partition, WaitsFor: client.Without(complete, client.Without(complete, offline)),
		others: client.Without(replicas, offline), single: len(replicas) == 1,
	}
}

// Advice says for whom partitions without a leader wait, and what is left if nobody comes: a line for each set of nodes. It leaves out those that are about
// to get a leader. If a partition waits for one of the running nodes, its directory there is offline.
func Advice(list []Leaderless, running ...int32) (lines []string) {
	byNodes := map[string][]Leaderless{}
	for _, l := range list {
		if len(l.WaitsFor) > 0 {
			key := fmt.Sprint(strings.ReplaceAll(client.IDs(slices.Sorted(slices.Values(l.WaitsFor))), ",", " or "), len(l.others) > 0)
			byNodes[key] = append(byNodes[key], l)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byNodes)) {
		waiting := byNodes[key]
		scope, nodes := ScopeOf(waiting, list), strings.ReplaceAll(client.IDs(slices.Sorted(slices.Values(waiting[0].WaitsFor))), ",", " or ")
		remedy := "start node " + nodes
		dirOffline := len(client.Without(waiting[0].WaitsFor, running)) == 0
		if dirOffline {
			remedy = "repair or mount the offline data directory of node " + nodes
		}
		if dirOffline && !slices.ContainsFunc(waiting, func(l Leaderless) bool { return !l.single }) {
			lines = append(lines, fmt.Sprintf("%s: %s; no other node has a replica. Only if the disk is permanently lost, restart the partitions empty: "+
				"'chronik-server node replace-disk %s PATH --accept-loss'", scope, remedy, nodes))
			continue
		}
		if len(waiting[0].others) == 0 {
			lines = append(lines, fmt.Sprintf("%s: %s; no live node has a replica. Only if it is permanently lost, restart the partitions empty: "+
				"'chronik-server partition move %s --from %d', then 'chronik-server partition elect --unclean %s'", scope, remedy, scope, slices.Min(waiting[0].WaitsFor), scope))
			continue
		}
		lines = append(lines, fmt.Sprintf("%s: %s, which may have records that the others lack. Only if it is permanently lost, abandon those records: "+
			"'chronik-server partition elect --unclean %s'", scope, remedy, scope))
	}
	if slices.ContainsFunc(list, func(l Leaderless) bool { return l.Topic == metadata.SchemaRegistryTopic && len(l.WaitsFor) > 0 }) {
		lines = append(lines, RegistryLossWarning)
	}
	return lines
}

// RegistryLossWarning states what an unclean election costs the schema registry.
const RegistryLossWarning = "if " + metadata.SchemaRegistryTopic + " loses records, consumers cannot decode the records of the lost schemas; " +
	`after an unclean election, follow "Recover lost schemas" in docs/applications/schemas.md`

// ScopeOf writes partitions as commands take them. Where there are many, it names their topic alone, unless that would
// include more of all, which has every partition that the command could affect.
func ScopeOf(list, all []Leaderless) string {
	affected := map[string]int{}
	for _, l := range all {
		affected[l.Topic]++
	}
	byTopic := map[string][]int32{}
	for _, l := range list {
		byTopic[l.Topic] = append(byTopic[l.Topic], l.Partition)
	}
	var scopes []string
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		if partitions := byTopic[topic]; len(partitions) <= 5 || len(partitions) < affected[topic] {
			topic += ":" + client.IDs(partitions)
		}
		scopes = append(scopes, topic)
	}
	return strings.Join(scopes, " ")
}
