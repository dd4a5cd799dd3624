package mirror

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors/verify"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// maxResponse is the client library's maximum. A mirror copies batches of any size.
const maxResponse = 1 << 30

func (c *connection) verify() *cobra.Command {
	var o verify.Options
	cmd := &cobra.Command{
		Use:   "verify NAME [TOPIC...]",
		Short: "Compare a mirror with its source",
		Long: "Compares topics, partitions, offset ranges, configurations, consumer group offsets, schemas, and every batch.\n" +
			"Compacted topics are compared by their live records. The brokers read the source, so the command needs none of its\n" +
			"credentials; it downloads the records of both sides.\n\n" +
			"Lag is reported, and is not a difference. After a cutover, only the mirrored records are compared.\n" +
			"--timeout applies to each request. The exit code is 3 if there is a difference.",
		Example: "  chronik-server mirror verify legacy\n  chronik-server mirror verify legacy orders --skip-records",
		Args:    nameTopicsArgs,
	}
	cmd.Flags().BoolVar(&o.SkipRecords, "skip-records", false, "compare only metadata and offsets")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return c.run(cmd, true, func(ctx context.Context) error {
			m, err := c.state(ctx, args[0], args[1:])
			if err != nil {
				return err
			}
			progress := c.NewProgress()
			o.Timeout, o.AllTopics = c.Timeout, len(args) == 1
			o.Progress = func(r *verify.Report) {
				progress.Update("compared %d of %s, %s", r.Topics, client.Plural(len(m.Topics), "topic"), text.FormatBytes(r.Bytes))
			}
			r, err := verify.Run(ctx, c.Kafka, m, o)
			progress.Erase()
			if failed, ok := errors.AsType[*verify.TopicError](err); ok && ctx.Err() == nil {
				note, cause := explainTopicError(failed)
				c.Notef("chronik-server: %s", note)
				return cause
			}
			if err != nil {
				return err
			}
			if err := c.Print(command.Result{Value: r, Names: r.DifferentTopics(), Table: func(t *command.Table) { verifyTable(t, r) }}); err != nil {
				return err
			}
			if len(r.Differences) > 0 {
				return command.Exit(command.ExitUnhealthy)
			}
			return nil
		}, kgo.BrokerMaxReadBytes(maxResponse))
	}
	return cmd
}

// explainTopicError returns the context separately, because the explanation of a Kafka error or a timeout omits it.
func explainTopicError(failed *verify.TopicError) (note string, cause error) {
	note = "cannot compare topic " + failed.Topic
	if read, ok := errors.AsType[*verify.ReadError](failed); ok {
		side := "in this cluster"
		if read.AtSource {
			side = "at the source"
		}
		note += fmt.Sprintf(", because a read of partition %d from offset %d has failed %s", read.Partition, read.Offset, side)
	}
	if unreadable(failed) { // the usual remedy for a storage error names only the disk
		return note, errors.New(unreadableRemedy)
	}
	return note + "; to skip it, name the other topics", failed
}

func verifyTable(t *command.Table, r *verify.Report) {
	for _, f := range r.Notes {
		t.Line("note: %s", f.String())
	}
	for _, f := range r.Differences {
		t.Line("difference: %s", f.String())
	}
	verdict := "no differences"
	if len(r.Differences) > 0 {
		verdict = client.Plural(len(r.Differences), "difference")
	}
	records := fmt.Sprintf("%s of the source's records", text.FormatBytes(r.Bytes))
	t.Line("compared %s, %s, %s and %s: %s", client.Plural(r.Topics, "topic"), client.Plural(r.Partitions, "partition"), client.Plural(r.Groups, "group"), records, verdict)
}
