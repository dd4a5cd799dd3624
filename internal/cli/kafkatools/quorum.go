package kafkatools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func quorumCommand(t *tool) *cobra.Command {
	t.cmd.Use += " describe --status"
	t.cmd.Flags().Bool("status", false, "summarize the metadata quorum")
	t.cmd.Args = func(_ *cobra.Command, args []string) error {
		if !slices.Equal(args, []string{"describe"}) || !t.given("status") {
			return t.unsupported("the only subcommand is describe --status")
		}
		return nil
	}
	t.cmd.RunE = func(*cobra.Command, []string) error { return t.run(t.printQuorum) }
	return t.cmd
}

type replicaState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

func (t *tool) printQuorum(ctx context.Context) error {
	cluster, err := t.Admin.BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := req.RequestWith(ctx, t.Kafka)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return cmp.Or(client.KafkaError(resp.ErrorCode, resp.ErrorMessage), errors.New("the DescribeQuorum response is empty"))
	}
	q := resp.Topics[0].Partitions[0]
	at := slices.IndexFunc(q.CurrentVoters, func(r replicaState) bool { return r.ReplicaID == q.LeaderID })
	if q.ErrorCode != 0 || at < 0 {
		return cmp.Or(client.KafkaError(q.ErrorCode, q.ErrorMessage), errors.New("the quorum has no leader; check 'chronik-server cluster status'"))
	}
	leader := q.CurrentVoters[at]
	slowest := slices.MinFunc(q.CurrentVoters, func(a, b replicaState) int { return cmp.Compare(a.LogEndOffset, b.LogEndOffset) })
	lagMillis := leader.LastCaughtUpTimestamp - slowest.LastCaughtUpTimestamp
	if slowest.ReplicaID != leader.ReplicaID && min(leader.LastCaughtUpTimestamp, slowest.LastCaughtUpTimestamp) < 0 {
		lagMillis = -1
	}
	line := func(label string, value any) { fmt.Fprintf(t.Out, "%-24s%v\n", label+":", value) }
	line("ClusterId", cluster.Cluster)
	line("LeaderId", q.LeaderID)
	line("LeaderEpoch", q.LeaderEpoch)
	line("HighWatermark", q.HighWatermark)
	line("MaxFollowerLag", leader.LogEndOffset-slowest.LogEndOffset)
	line("MaxFollowerLagTimeMs", lagMillis)
	line("CurrentVoters", formatReplicas(q.CurrentVoters))
	line("CurrentObservers", formatReplicas(q.Observers))
	return nil
}

func formatReplicas(replicas []replicaState) string {
	var items []string
	for _, r := range replicas {
		items = append(items, fmt.Sprintf(`{"id": %d, "directoryId": %q}`, r.ReplicaID, metadata.FormatID(r.ReplicaDirectoryID)))
	}
	return "[" + strings.Join(items, ", ") + "]"
}
