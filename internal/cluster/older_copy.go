package cluster

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
)

// A node whose directories are all older copies keeps serving, because it cannot distinguish a wrong mount from the restore of
// an offline backup. It warns until its next restart.

// noteOlderCopy records the image in which this node has registered with an older copy of its data.
func (c *Cluster) noteOlderCopy() {
	c.lifecycle.olderCopy.Store(c.Image())
	c.log.Warn("node may have started with an older copy of its data; unreplicated partitions then lack later records",
		"node", c.opts.NodeID, "advice", "unless you have restored a backup, check that the current disks are mounted; "+
			"if they are not, stop the node before clients write to it, and mount them")
}

// olderCopyProblems names the partitions that had no other replica to supply the later records.
func (c *Cluster) olderCopyProblems() (problems []problem.Problem) {
	then := c.lifecycle.olderCopy.Load()
	if then == nil {
		return nil
	}
	message := fmt.Sprintf("may lack records, because the only replica is on node %d, which has started with an older copy of its data; "+
		"unless you have restored a backup or just corrected its mounts, stop that node and mount its current disks; a restart ends this warning", c.opts.NodeID)
	for t, p := range then.BrokerPartitions(c.opts.NodeID, metadata.RoleReplica) {
		if len(p.Replicas) == 1 && c.Image().TopicByID(t.ID) != nil {
			problems = append(problems, problem.Problem{Kind: problem.Records, Warning: true, Topic: t.Name, Partition: p.Index, Message: message})
		}
	}
	return problems
}
