package node

import (
	"context"
	"errors"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// These methods serve a program that runs a node in its own process, and has no credentials for the node's ports.

// CaughtUp returns nil if the probe /caught-up passes and the partitions match the metadata.
func (n *Node) CaughtUp(ctx context.Context) error {
	for _, check := range n.caughtUp() {
		if err := check.Run(ctx); err != nil {
			return err
		}
	}
	if n.replicas.Busy() {
		return errors.New("the partitions are being reconciled with the metadata")
	}
	return nil
}

// CreateTopic creates a topic with the default replication factor.
func (n *Node) CreateTopic(ctx context.Context, name string, partitions int32) error {
	answer, err := n.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{
		Topics: []*clusterv1.CreateTopics_Topic{{Name: name, NumPartitions: partitions, ReplicationFactor: -1}},
	}}})
	for _, t := range answer.GetCreateTopics().GetTopics() {
		if t.GetCode() != 0 {
			return &metadata.Error{Code: int16(t.GetCode()), Message: t.GetMessage()}
		}
	}
	return err
}
