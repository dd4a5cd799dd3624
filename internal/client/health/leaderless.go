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
	replicas  []int32
	isr       []int32
	restoring bool
	leftOut   bool // a recovery from quorum loss has excluded all of WaitsFor
}

// NewLeaderless tells from the replicas of a partition for whom it waits.
func NewLeaderless(topic string, partition int32, replicas, isr, offline []int32, e Eligible) Leaderless {
	complete := slices.Concat(isr, e.Replicas)
	if len(complete) == 0 {
		complete = e.LastKnown
	}
	return Leaderless{
		Topic: topic, Partition: partition, WaitsFor: client.Without(complete, client.Without(complete, offline)),
		others: client.Without(replicas, offline), replicas: replicas, isr: isr, restoring: e.Restoring,
	}
}

// advice returns a format string. Its first argument names the partitions for an election, and its second one for a move.
// If the partition waits for one of the running nodes, its directory there is offline.
func (l Leaderless) advice(running []int32) string {
	first, down := fmt.Sprint(slices.Min(l.WaitsFor)), client.Without(l.WaitsFor, running)
	var steps []string
	if len(down) > 0 {
		steps = append(steps, "start node "+anyOf(down))
	}
	if up := client.Without(l.WaitsFor, down); len(up) > 0 {
		steps = append(steps, "repair or mount the offline or replaced disk of node "+anyOf(up))
	}
	remedy, dirOffline := "%[1]s: "+strings.Join(steps, ", or "), len(down) == 0
	const elect = "'chronik-server partition elect --unclean %[1]s'"
	acceptLoss := "'chronik-server node replace-disk " + first + " PATH --accept-loss'"
	restart := "restart the partitions empty: "
	if l.restoring {
		restart = "restart the restore of the partitions: "
	}
	switch {
	case l.leftOut && len(l.others) > 0:
		return "%[1]s: the records that only the left-out nodes had are lost; continue without them: " + elect
	case l.leftOut:
		remedy = "%[1]s: only the left-out nodes had replicas; " + restart
	case len(l.others) > 0 && l.restoring:
		return remedy + ", or continue the restore on another replica, which reads its records from the backup: " + elect
	case len(l.others) > 0:
		return remedy + ", which may have records that the others lack. Only if it is permanently lost, abandon those records: " + elect
	case len(l.replicas) > 1:
		remedy += "; no live node has a replica. Otherwise bring back any other replica. Only if all are permanently lost, " + restart
	case dirOffline:
		return remedy + "; no other node has a replica. Only if the disk is permanently lost, " + restart + acceptLoss
	default:
		remedy += "; no live node has a replica. Only if it is permanently lost, " + restart
	}
	const move, raise = "'chronik-server partition move %[2]s ", ", and then raise the replication factor again"
	noSpare := len(running) > 0 && len(client.Without(running, l.replicas)) == 0 // no node is left for a new replica
	switch {
	case len(l.isr) > 0 && len(client.Without(l.replicas, running)) < len(l.replicas):
		// A move to a member of the ISR finishes immediately, so the other nodes can then accept a new replica.
		last := fmt.Sprint(slices.Min(l.isr))
		return remedy + move + "--to " + last + "', then " + move + "--from " + last + "', then " + elect + raise
	case noSpare && dirOffline:
		return remedy + move + "--to " + first + "', then " + acceptLoss + raise
	case noSpare:
		remedy += "add a node with a new ID, then "
	}
	return remedy + move + "--from " + first + "', then " + elect
}

func anyOf(nodes []int32) string {
	return strings.ReplaceAll(client.IDs(slices.Sorted(slices.Values(nodes))), ",", " or ")
}

// Advice returns the remedies for leaderless partitions, one per line. It omits the partitions that are about to get a leader.
func Advice(list []Leaderless, running ...int32) (lines []string) {
	byAdvice := map[string][]Leaderless{}
	for _, l := range list {
		if len(l.WaitsFor) > 0 {
			key := fmt.Sprint(anyOf(l.WaitsFor), len(l.others) > 0, l.advice(running))
			byAdvice[key] = append(byAdvice[key], l)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byAdvice)) {
		waiting := byAdvice[key]
		exact := scope(waiting, func(string, int) bool { return false }) // a move of a topic would include its healthy partitions
		lines = append(lines, fmt.Sprintf(waiting[0].advice(running), ScopeOf(waiting, list), exact))
	}
	if slices.ContainsFunc(list, func(l Leaderless) bool {
		return l.Topic == metadata.SchemaRegistryTopic && !l.restoring && len(l.WaitsFor) > 0
	}) {
		lines = append(lines, RegistryLossWarning)
	}
	return lines
}

// RegistryLossWarning states what an unclean election costs the schema registry. The recovery starts before the election,
// because new registrations would take the numbers of the lost versions.
const RegistryLossWarning = "if " + metadata.SchemaRegistryTopic + " loses records, consumers cannot decode the records of the lost schemas; " +
	`before an unclean election, follow "Recover lost schemas" in docs/applications/schemas.md`

// ExternalRegistryTopic is the usual topic of Confluent Schema Registry and Karapace.
const ExternalRegistryTopic = "_schemas"

// ExternalRegistryLossWarning states what a loss of records costs those registries.
const ExternalRegistryLossWarning = "if " + ExternalRegistryTopic + " loses records, a registry can assign the IDs of the lost schemas again; " +
	`follow "Repaired topic" in docs/operations/schema-recovery.md`

// ScopeOf writes partitions as commands take them. Where there are many, it names their topic alone, unless that would
// include more of all, which has every partition that the command could affect.
func ScopeOf(list, all []Leaderless) string {
	affected := map[string]int{}
	for _, l := range all {
		affected[l.Topic]++
	}
	return scope(list, func(topic string, partitions int) bool { return partitions > 5 && partitions >= affected[topic] })
}

func scope(list []Leaderless, whole func(topic string, partitions int) bool) string {
	byTopic := map[string][]int32{}
	for _, l := range list {
		byTopic[l.Topic] = append(byTopic[l.Topic], l.Partition)
	}
	var scopes []string
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		if partitions := byTopic[topic]; !whole(topic, len(partitions)) {
			topic += ":" + client.IDs(partitions)
		}
		scopes = append(scopes, topic)
	}
	return strings.Join(scopes, " ")
}
