// Package drift finds what has happened to a cluster's metadata since its import from Kafka, which an undo discards.
package drift

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// The controller creates these entries of describe from the static settings of one node.
const (
	minISRDefault          = "setting min.insync.replicas of broker defaults"
	uncleanElectionDefault = "setting unclean.leader.election.enable of broker defaults"
)

// Since compares the current image of a node with the image that the import has created.
func Since(imported, current *metadata.Image, node int32, static kafkadata.Defaults) (loss kafkadata.ClusterLoss) {
	if current.KafkaOrigin() == nil || current.Seeding().Remaining > 0 {
		return loss // the node has not served clients
	}
	for _, b := range current.DataBrokers() {
		if b.ID != node && !b.Awaited() {
			loss.OtherBrokers = append(loss.OtherBrokers, b.ID)
		}
	}
	loss.RegistryEpoch = current.RegistryEpoch()
	if current.TopicByName(metadata.SchemaRegistryTopic) != nil {
		loss.RegistryEpoch = current.RegistryEpochAfterLoss(loss.RegistryEpoch)
	}
	for _, b := range imported.Brokers() {
		if b.ID != node && current.Broker(b.ID) == nil && imported.BrokerPartitionCount(b.ID, metadata.RoleReplica) > 0 {
			loss.RemovedBrokers = append(loss.RemovedBrokers, b.ID)
		}
	}
	for t := range imported.Topics() {
		if current.TopicByID(t.ID) == nil {
			loss.DeletedTopics = append(loss.DeletedTopics, t.ID)
		}
	}
	loss.Approximate = metadata.CompareKafkaPositions(imported.KafkaOrigin().GetMetadataEnd(), current.KafkaOrigin().GetMetadataEnd()) < 0
	before, after := describe(imported), describe(current)
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if state, found := after[name]; !found || recreated(imported, current, name) {
			loss.Changes = append(loss.Changes, "deleted "+name)
			delete(before, name)
		} else if state != before[name] {
			loss.Changes = append(loss.Changes, "changed "+name)
		}
	}
	otherNodes := slices.ContainsFunc(current.Brokers(), func(b *metadata.Broker) bool { return b.ID != node })
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if _, found := before[name]; found || automatic(current, static, name, after[name]) {
			continue
		}
		if otherNodes && (name == minISRDefault || name == uncleanElectionDefault) {
			name += ", unless the import has copied it from another node's configuration"
		}
		loss.Changes = append(loss.Changes, "created "+name)
	}
	loss.Changes = append(loss.Changes, reassignments(imported, current)...)
	return loss
}

// reassignments describes the topics with a partition that has left all of its imported replicas. No node then has both Kafka's
// log and the current one, so none can list the records that were deleted.
func reassignments(imported, current *metadata.Image) (changes []string) {
	for before := range imported.Topics() {
		after := current.TopicByID(before.ID)
		if after == nil {
			continue
		}
		moved := 0
		for i, p := range before.Partitions[:min(len(before.Partitions), len(after.Partitions))] { // Kafka's last change may be uncommitted
			stays := func(id int32) bool { return slices.Contains(after.Partitions[i].Replicas, id) }
			if !slices.ContainsFunc(p.Replicas, stays) {
				moved++
			}
		}
		if moved > 0 {
			changes = append(changes, fmt.Sprintf("reassigned all replicas of topic %s in %d of %d partitions; "+
				"an undo brings back their deleted records, which no node can list", before.Name, moved, len(before.Partitions)))
		}
	}
	slices.Sort(changes)
	return changes
}

// Electable returns those of some brokers that Kafka may elect after an undo, whether or not they still have their logs.
func Electable(imported *metadata.Image, brokers []int32) (electable []int32) {
	for _, id := range brokers {
		for _, p := range imported.BrokerPartitions(id, metadata.RoleReplica) {
			if slices.Contains(slices.Concat(p.ISR, p.ELR, p.LastKnownELR), id) {
				electable = append(electable, id)
				break
			}
		}
	}
	return electable
}

// LostQuorum returns the voters of Kafka that are no longer members or whose disks were replaced, if they are a majority. It also
// reports whether the replaced ones alone are a majority; a removed voter may still have its disk.
func LostQuorum(voters, members, replaced []int32) (lost []int32, quorumReplaced bool) {
	empty := 0
	for _, id := range voters {
		switch {
		case slices.Contains(replaced, id):
			lost, empty = append(lost, id), empty+1
		case !slices.Contains(members, id):
			lost = append(lost, id)
		}
	}
	if len(lost) <= len(voters)/2 {
		return nil, false
	}
	return lost, empty > len(voters)/2
}

// recreated reports whether an entry that describe lists for both images is another topic with the same name.
func recreated(imported, current *metadata.Image, name string) bool {
	topic, isTopic := strings.CutPrefix(name, "topic ")
	return isTopic && imported.TopicByName(topic).ID != current.TopicByName(topic).ID
}

// automatic reports whether the cluster itself creates an entry of describe. Coordinators create their topics, whose
// records an undo lists. The controller creates two defaults from static settings, which Kafka still has.
func automatic(img *metadata.Image, static kafkadata.Defaults, name, state string) bool {
	switch name {
	case minISRDefault:
		return state == fmt.Sprint(static.MinISR)
	case uncleanElectionDefault:
		return state == fmt.Sprint(static.UncleanElection)
	}
	topic, isTopic := strings.CutPrefix(name, "topic ")
	return isTopic && img.IsInternalTopic(topic)
}

// describe maps the name of everything that users create to a text that changes with it.
func describe(img *metadata.Image) map[string]string {
	all := map[string]string{}
	for t := range img.Topics() {
		all["topic "+t.Name] = fmt.Sprint(replicationFactors(t), t.Configs)
	}
	for _, r := range img.Resources() {
		for name, value := range r.Configs {
			all[fmt.Sprintf("setting %s of %v %s", name, config.Kind(r.Type), cmp.Or(r.Name, "defaults"))] = value
		}
	}
	for _, m := range img.Mirrors() {
		all["mirror "+m.GetName()] = "" // Kafka has none, so it can only be new
	}
	for b := range img.ACLs().All() {
		name := fmt.Sprintf("ACL of %s on %s", b.Principal, b.Name)
		all[name] += fmt.Sprintln(b)
	}
	for _, q := range img.ClientQuotas() {
		all["quota of "+describeEntity(q.Entity)] = fmt.Sprint(q.Values)
	}
	for _, c := range img.ScramCredentials() {
		all["user "+c.User] += fmt.Sprintln(c.Mechanism, c.StoredKey)
	}
	return all
}

// replicationFactors returns the number of replicas of each partition, as it will be after any reassignment.
func replicationFactors(t *metadata.Topic) (factors []int) {
	for _, p := range t.Partitions {
		factors = append(factors, len(p.Replicas)-len(p.Removing))
	}
	return factors
}

func describeEntity(e metadata.QuotaEntity) string {
	var named []string
	parts := map[string]metadata.QuotaName{"user": e.User, "client-id": e.ClientID, "ip": e.IP}
	for _, kind := range slices.Sorted(maps.Keys(parts)) {
		if parts[kind].Set {
			named = append(named, kind+"="+cmp.Or(parts[kind].Name, "<default>"))
		}
	}
	return strings.Join(named, ",")
}
