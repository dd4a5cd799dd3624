package migration

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

func TestFutureTimestampsDelayRetentionUnlessTheyAreIgnored(t *testing.T) {
	run(t, combined, func(r *rig) {
		b := record.NewBuilder()
		b.Add(time.Now().Add(24*time.Hour).UnixMilli(), nil, []byte("f"))
		batch, err := b.Build()
		r.Must(err)
		for _, name := range []string{"kept", "ignored"} {
			r.log = append(r.log, topic(name, inSync(r.a))...)
			r.log = append(r.log, kraft.Config{ResourceType: 2, ResourceName: name, Name: "retention.ms", Value: new("1")})
			r.writeSegment(name, 0, batch, "0\n1\n0 0\n", r.a)
			r.Must(r.Node(r.a).Files().SetModTime(testcluster.DataDir+"/"+name+"-0/00000000000000000000.log", time.Now().Add(-time.Hour)))
		}
		r.writeMetadata(1, r.log, r.Nodes...)
		r.start(1, 2, 3)
		admin := kadm.NewClient(r.client())
		defer admin.Close()
		_, err = admin.AlterTopicConfigs(r.T.Context(), []kadm.AlterConfig{{Name: "retention.future.timestamps", Value: new("ignore")}}, "ignored")
		r.Must(err)
		wait.For(r.T, "the retention of only one topic", func() error {
			starts, err := admin.ListStartOffsets(r.T.Context(), "kept", "ignored")
			if err != nil || starts.Error() != nil || starts["kept"][0].Offset != 0 || starts["ignored"][0].Offset != 1 {
				return fmt.Errorf("start offsets %v, error %w", starts, err)
			}
			return nil
		})
	})
}

// Operators set the maximum to keep offsets forever. It exceeds the range of a time.Duration.
func TestTheLongestRetentionOfOffsetsDoesNotBlock(t *testing.T) {
	run(t, combined, func(r *rig) {
		commit := group.OffsetRecord("billing", group.Committed{TopicPartition: group.TopicPartition{Topic: "orders"}, Offset: 1, ExpireMillis: -1})
		b := record.NewBuilder()
		b.Add(0, commit.Key, commit.Value)
		batch, err := b.Build()
		r.Must(err)
		r.writeSegment(metadata.OffsetsTopic, 0, batch, "0\n1\n0 0\n", r.a)
		r.writeLog("orders", 0, "ab", r.a)
		r.writeMetadata(1, slices.Concat(r.log, topic("orders", inSync(r.a)), topic(metadata.OffsetsTopic, inSync(r.a))), r.Nodes...)
		for _, n := range r.Nodes {
			n.Properties["offsets.retention.minutes"] = "2147483647"
		}
		r.start(1, 2, 3)
		admin := kadm.NewClient(r.client())
		defer admin.Close()
		wait.For(r.T, "the committed offset", func() error {
			offsets, err := admin.FetchOffsets(r.T.Context(), "billing")
			if err != nil || offsets["orders"][0].At != 1 {
				return fmt.Errorf("offsets %v, error %w", offsets, err)
			}
			return nil
		})
	})
}
