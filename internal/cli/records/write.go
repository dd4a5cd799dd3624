package records

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// Write is "produce --quiet" for a command with another input format. It writes the records of next until io.EOF.
func Write(cmd *cobra.Command, to *command.Client, topic, codec, acks string, next func() (*kgo.Record, error)) error {
	c, p := &connection{to}, producing{partition: -1, codec: codec, acks: acks}
	opts, err := p.options(c.Timeout)
	if err != nil {
		return err
	}
	c.Needs = "--producer --topic " + topic
	s := &sender{c: c, opts: opts}
	limit := kgo.ProducerBatchMaxBytesFn(func(string) int32 { return int32(cmp.Or(s.batch, batchBytes)) })
	return c.Run(cmd, true, func(ctx context.Context) error {
		s.batch = BatchLimit(ctx, to, topic)
		return c.produceAll(ctx, topic, true, s, p.completed(next, topic, nil))
	}, append([]kgo.Opt{limit}, opts...)...)
}
