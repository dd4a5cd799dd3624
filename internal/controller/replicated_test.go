package controller

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// partitionKey names a partition.
type partitionKey struct {
	topic metadata.ID
	index int32
}

// records is how many records of a partition are committed, and how many of them each broker has, and has on its disk.
type records struct {
	committed     int
	have, flushed map[int32]int
}

// replicatedCluster is a randomCluster whose partitions are written to. It keeps the rules of leaders and followers: a record is committed when
// all of the ISR has it, and none is while the ISR is smaller than the min ISR; only a replica that has every committed record joins an ISR.
type replicatedCluster struct {
	*randomCluster
	logs map[partitionKey]*records
	// clean, unclean and eligible count the elections of ISR members, of replicas that may lack records, and of members of the ELR.
	clean, unclean, eligible int
}

func newReplicatedCluster(t *testing.T, seed uint64) *replicatedCluster {
	c := &replicatedCluster{randomCluster: newRandomCluster(t, seed), logs: map[partitionKey]*records{}}
	c.img, _ = c.img.Apply(3, []*metadatav1.Record{metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelReplication)})
	for topic := range c.img.Topics() {
		for _, p := range topic.Partitions {
			c.logs[partitionKey{topic.ID, p.Index}] = &records{have: map[int32]int{}, flushed: map[int32]int{}}
		}
	}
	return c
}

// write appends records to partitions that have a leader, and lets followers catch up. Nothing is committed while a member of the ISR is down.
func (c *replicatedCluster) write() {
	for topic := range c.img.Topics() {
		for _, p := range topic.Partitions {
			log := c.logs[partitionKey{topic.ID, p.Index}]
			if p.Leader == metadata.NoLeader || c.rnd.IntN(2) == 0 {
				continue
			}
			if len(p.ISR) >= c.img.MinISR(topic, p) && !slices.ContainsFunc(p.ISR, func(b int32) bool { return c.img.Broker(b).Fenced }) {
				log.committed += 1 + c.rnd.IntN(3)
			}
			for _, b := range p.Replicas {
				if slices.Contains(p.ISR, b) || c.rnd.IntN(3) == 0 && !c.img.Broker(b).Fenced {
					log.have[b] = log.committed
				}
				if p.Durable {
					log.flushed[b] = log.have[b]
				}
			}
		}
	}
}

// crash takes from a broker what an unclean stop may take: records that are not on its disk, or all that is on a lost directory.
func (c *replicatedCluster) crash(req *clusterv1.RegisterRequest) {
	old := c.img.Broker(req.GetNodeId())
	if old.Incarnation == metadata.ID(req.GetIncarnation()) || req.GetPreviousBrokerEpoch() == old.Epoch {
		return
	}
	for topic, p := range c.img.BrokerPartitions(old.ID, metadata.RoleReplica) {
		log := c.logs[partitionKey{topic.ID, p.Index}]
		log.have[old.ID] = log.flushed[old.ID] + c.rnd.IntN(log.have[old.ID]-log.flushed[old.ID]+1)
		if len(p.Replicas) == 1 { // what it has lost is nowhere else
			log.committed = log.have[old.ID]
		}
	}
}

// lose has the controller hear some brokers no longer, and others again. It returns the command that follows.
func (c *replicatedCluster) lose() *clusterv1.Command {
	c.absent = map[int32]bool{}
	for _, b := range c.img.Brokers() {
		c.absent[b.ID] = c.rnd.IntN(3) == 0
	}
	return &clusterv1.Command{Kind: &clusterv1.Command_RepairPartitions{RepairPartitions: &clusterv1.RepairPartitions{}}}
}

// change is a command that the cluster without replication does not have: another ISR, or another min ISR.
func (c *replicatedCluster) change() *clusterv1.Command {
	topics := slices.Collect(c.img.Topics())
	topic := topics[c.rnd.IntN(len(topics))]
	if c.rnd.IntN(8) == 0 {
		r := &clusterv1.AlterConfigs_Resource{Type: int32(metadata.ResourceTopic), Name: topic.Name, Changes: []*clusterv1.AlterConfigs_Change{{
			Name: minISRConfig, Op: clusterv1.ConfigOp(1 + c.rnd.IntN(2)), Value: strconv.Itoa(1 + c.rnd.IntN(3)),
		}}}
		if c.rnd.IntN(3) == 0 {
			r.Type, r.Name = int32(metadata.ResourceBroker), ""
		}
		return &clusterv1.Command{Kind: &clusterv1.Command_AlterConfigs{AlterConfigs: &clusterv1.AlterConfigs{Resources: []*clusterv1.AlterConfigs_Resource{r}}}}
	}
	if c.rnd.IntN(3) == 0 {
		return c.reassignment(topic)
	}
	leader := c.img.Brokers()[c.rnd.IntN(4)]
	a := &clusterv1.AlterPartition{BrokerId: leader.ID, BrokerEpoch: leader.Epoch}
	for topic, p := range c.img.BrokerPartitions(leader.ID, metadata.RoleLeader) {
		id := topic.ID
		change := &clusterv1.AlterPartition_Partition{
			TopicId: id[:], Index: p.Index, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Durable: c.rnd.IntN(2) == 0,
		}
		log := c.logs[partitionKey{topic.ID, p.Index}]
		for _, b := range p.Replicas {
			if b != p.Leader && c.rnd.IntN(3) == 0 {
				continue
			}
			if dir, _ := p.Directory(b); !c.img.Broker(b).Fenced && c.img.Broker(b).Online(dir) {
				log.have[b] = log.committed
				if change.Durable {
					log.flushed[b] = log.committed
				}
			}
			change.Isr = append(change.Isr, &clusterv1.AlterPartition_Member{BrokerId: b, BrokerEpoch: c.img.Broker(b).Epoch})
		}
		a.Partitions = append(a.Partitions, change)
	}
	return &clusterv1.Command{Kind: &clusterv1.Command_AlterPartition{AlterPartition: a}}
}

// check fails if a member of an ISR or an ELR lacks a committed record.
func (c *replicatedCluster) check(cmd *clusterv1.Command, before, after *metadata.Image) {
	for topic := range after.Topics() {
		for _, p := range topic.Partitions {
			old, log := before.Partition(topic.ID, p.Index), c.logs[partitionKey{topic.ID, p.Index}]
			fail := func(what string) {
				c.t.Helper()
				c.t.Fatalf("%v: %s-%d: %s\nbefore %+v\nafter  %+v\nrecords %+v\n%s", cmd, topic.Name, p.Index, what, old, p, log, describe(after))
			}
			may := func(b int32) bool {
				dir, _ := p.Directory(b)
				return after.Broker(b).Active() && after.Broker(b).Online(dir) && !c.absent[b]
			}
			switch {
			case p.Leader == metadata.NoLeader:
				if slices.ContainsFunc(slices.Concat(p.ISR, p.ELR, p.LastKnownELR), may) {
					fail("nobody leads, and somebody could")
				}
			case p.Leader == old.Leader && p.LeaderEpoch == old.LeaderEpoch:
			case slices.Contains(old.ISR, p.Leader), cmd.GetAlterPartition() != nil: // a leader that is shutting down asks for its successor
				c.clean++
			case slices.Contains(old.ELR, p.Leader):
				c.eligible++
			case topic.Configs[uncleanConfig] == "true" || slices.Equal(old.LastKnownELR, p.ISR):
				c.unclean++
				if !p.Recovering {
					fail("an unclean election without its mark")
				}
				log.committed = log.have[p.Leader]
				for b := range log.have {
					log.have[b] = min(log.have[b], log.committed)
					log.flushed[b] = min(log.flushed[b], log.committed)
				}
			default:
				fail("a leader that nobody has allowed")
			}
			for _, b := range slices.Concat(p.ISR, p.ELR) {
				if log.have[b] < log.committed {
					fail(fmt.Sprintf("broker %d lacks committed records", b))
				}
			}
			if p.Leader != metadata.NoLeader && len(p.ELR) > 0 && len(p.ISR) >= after.MinISR(topic, p) {
				fail("eligible replicas beside an ISR that commits records")
			}
			if p.PartitionEpoch > old.PartitionEpoch+1 || p.LeaderEpoch < old.LeaderEpoch {
				fail("epochs")
			}
		}
	}
}

// Whatever fails, every member of an ISR and every eligible replica has all committed records, so that no election loses one but those that are
// marked.
func TestNothingCommittedIsLost(t *testing.T) {
	seeds, steps := 25, 120
	if testing.Short() {
		seeds = 5
	}
	elections := [3]int{}
	for seed := range uint64(seeds) {
		c := newReplicatedCluster(t, seed)
		for range steps {
			c.write()
			cmd := c.change()
			switch c.rnd.IntN(8) {
			case 0, 1, 2, 3:
				cmd = c.command()
			case 4:
				cmd = c.lose()
			}
			req := cmd.GetRegisterBroker().GetRequest()
			if req != nil {
				req.Features = []*clusterv1.FeatureRange{{Name: metadata.MetadataVersion, Min: metadata.LevelBase, Max: metadata.LevelReplication}}
			}
			next := c.carryOut(cmd, 1<<20)
			if cmd.GetAlterPartition() == nil && cmd.GetAlterPartitionReassignments() == nil { // their refusals depend on the room
				if parts := c.carryOut(cmd, 145+featureBytes()); describe(parts) != describe(next) {
					t.Fatalf("seed %d: %v: in parts:\n%s\nat once:\n%s", seed, cmd, describe(parts), describe(next))
				}
			}
			if req != nil {
				c.crash(req)
			}
			c.remove(next)
			c.check(cmd, c.img, next)
			c.img = next
		}
		for i, n := range []int{c.clean, c.eligible, c.unclean} {
			elections[i] += n
		}
	}
	if slices.Min(elections[:]) < seeds {
		t.Errorf("elections from the ISR, the ELR and elsewhere: %v: too few of a kind to tell", elections)
	}
}
