package node

import (
	"context"
	"errors"

	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/replication"
	"github.com/chronik-stream/chronik/internal/replication/peeroffsets"
	"github.com/chronik-stream/chronik/internal/replication/repair"
	"github.com/chronik-stream/chronik/internal/storage/patch"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// errNotRegistered is returned while the newest image here has no registration of this broker.
var errNotRegistered = errors.New("this broker is not registered")

// replicate connects this node's replicas with those of other nodes.
func (n *Node) replicate() {
	logger := n.loggers.Logger("replica")
	n.repairer = repair.New(repair.Options{
		NodeID: n.cfg.NodeID, Replicas: n.replicas, Image: n.cluster.Image, Conn: n.cluster.Conn, Logger: logger, Registerer: n.env.Registry,
		SchemaTopics: []string{metadata.SchemaRegistryTopic, n.cfg.RegistryExternalTopic},
		Origin: func(topic metadata.ID, partition int32) patch.Source {
			return n.mirrors.records.RepairSource(topic, partition)
		},
	})
	n.repairer.Register(n.cluster)
	n.fetchers = replication.NewFetchers(replication.Options{
		NodeID: n.cfg.NodeID, Replicas: n.replicas, Relay: n.relay, Open: n.cluster.OpenStream, BrokerEpoch: n.brokerEpoch,
		MaxBytes: int(n.cfg.ReplicaFetchResponseMaxBytes), MaxPartitionBytes: int(n.cfg.ReplicaFetchMaxBytes),
		Memory: n.cfg.ReplicaFetchMemory, Backoff: n.cfg.ReplicaFetchBackoff,
		Throttle: quota.NewThrottle(func() int64 { return n.live.Config().FollowerThrottledRate }),
		CopyRate: n.copyRate, ReadCommitted: n.repairer.ReadCommitted, Logger: logger, Registerer: n.env.Registry,
	})
	leader := replication.NewLeader(replication.LeaderOptions{
		NodeID: n.cfg.NodeID, Replicas: n.replicas, Relay: n.relay,
		Throttle: quota.NewThrottle(func() int64 { return n.live.Config().LeaderThrottledRate }),
		Logger:   logger, Registerer: n.env.Registry,
	})
	n.cluster.HandleStreams(leader.Serve)
}

// copyRate returns the current replica.copy.rate.
func (n *Node) copyRate() int64 { return n.live.Config().ReplicaCopyRate }

// logEnd returns how far the log of a partition reaches, for an election.
func (n *Node) logEnd(topic metadata.ID, partition int32) cluster.LogEnd {
	p, err := n.replicas.ByID(topic, partition)
	if err != nil {
		return cluster.LogEnd{Failed: true}
	}
	end, ok := p.LogEnd()
	return cluster.LogEnd{Epoch: end.Epoch, Offset: end.Offset, Start: end.Start, Kept: end.Kept, Failed: !ok}
}

// highWatermark returns the high watermark of a partition that this node leads, else -1.
func (n *Node) highWatermark(topic metadata.ID, partition int32) int64 {
	p, err := n.replicas.ByID(topic, partition)
	if err != nil {
		return -1
	}
	if leader, _ := p.LeaderEpoch(); leader != n.cfg.NodeID {
		return -1
	}
	return p.HighWatermark()
}

// askHighWatermarks is a peeroffsets.Ask.
func (n *Node) askHighWatermarks(ctx context.Context, broker int32, parts []peeroffsets.Partition) ([]int64, error) {
	img, req := n.cluster.Image(), &clusterv1.HighWatermarksRequest{}
	for _, p := range parts {
		q := &clusterv1.HighWatermarksRequest_Partition{Index: p.Index}
		if t := img.TopicByName(p.Topic); t != nil {
			q.TopicId = t.ID[:]
		}
		req.Partitions = append(req.Partitions, q)
	}
	return n.cluster.HighWatermarks(ctx, broker, req)
}

// brokerEpoch returns the epoch of this broker's registration, 0 if there is none.
func (n *Node) brokerEpoch() int64 {
	if b := n.cluster.Image().Broker(n.cfg.NodeID); b != nil {
		return b.Epoch
	}
	return 0
}

// failReplicas tells the controller of logs that this node cannot use.
func (n *Node) failReplicas(ctx context.Context, failed []replica.FailedLog) error {
	epoch := n.brokerEpoch()
	if epoch == 0 {
		return errNotRegistered
	}
	cmd := &clusterv1.FailReplicas{BrokerId: n.cfg.NodeID, BrokerEpoch: epoch}
	for _, f := range failed {
		cmd.Partitions = append(cmd.Partitions, &clusterv1.FailReplicas_Partition{TopicId: f.TopicID[:], Index: f.Partition, LeaderEpoch: f.LeaderEpoch, Usable: f.Usable})
	}
	answer, err := n.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_FailReplicas{FailReplicas: cmd}})
	if err != nil {
		return err
	}
	for i, code := range answer.GetFailReplicas().GetCodes() {
		failed[i].Code = int16(code)
	}
	return nil
}

// changeISRs asks the controller for changes of in-sync sets.
func (n *Node) changeISRs(ctx context.Context, changes []*replica.ISRChange) error {
	epoch := n.brokerEpoch()
	if epoch == 0 {
		return errNotRegistered
	}
	cmd := &clusterv1.AlterPartition{BrokerId: n.cfg.NodeID, BrokerEpoch: epoch}
	for _, c := range changes {
		p := &clusterv1.AlterPartition_Partition{
			TopicId: c.TopicID[:], Index: c.Partition, LeaderEpoch: c.LeaderEpoch, PartitionEpoch: c.PartitionEpoch,
			Durable: c.Durable, Recovering: c.Recovering, Stamp: c.Stamp,
		}
		for _, m := range c.ISR {
			p.Isr = append(p.Isr, &clusterv1.AlterPartition_Member{BrokerId: m.Broker, BrokerEpoch: m.BrokerEpoch})
		}
		cmd.Partitions = append(cmd.Partitions, p)
	}
	answer, err := n.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AlterPartition{AlterPartition: cmd}})
	if err != nil {
		return err
	}
	for i, a := range answer.GetAlterPartition().GetPartitions() {
		changes[i].Code, changes[i].NewPartitionEpoch, changes[i].NewISR = int16(a.GetCode()), a.GetPartitionEpoch(), a.GetIsr()
	}
	return nil
}
