// Package mirror implements the mirror command.
package mirror

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
)

type connection struct{ *command.Client }

// Command returns the mirror command.
func Command(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mirror",
		Short: "Copy another cluster for a migration or for disaster recovery",
		Long: "A mirror copies topics from a Kafka-compatible cluster, the source, with the same offsets. It also copies their\n" +
			"configurations and group offsets. The copies are read-only until 'mirror promote' or 'mirror failover'.\n\n" +
			"Each node reads the source's addresses and credentials from /etc/chronik/mirrors/NAME.properties, or from the\n" +
			"file in mirror.source.NAME.config. Run these commands against the cluster that receives the copy.",
	}
	c := &connection{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.create(), c.list(), c.describe(), c.alter(), c.pause(), c.resume(), c.delete(),
		c.promote(), c.failover(), c.undo(), c.reverse(), c.resync(), c.verify())
}

var (
	nameArg        = command.RangeArgs(1, 1, "the name of a mirror")
	nameTopicsArgs = command.RangeArgs(1, 0, "the name of a mirror")
)

// run is Client.Run with the exit code for an unknown mirror or topic.
func (c *connection) run(cmd *cobra.Command, endless bool, do func(ctx context.Context) error, opts ...kgo.Opt) error {
	return c.Run(cmd, endless, func(ctx context.Context) error { return notFound(do(ctx)) }, opts...)
}

func notFound(err error) error {
	if errors.Is(err, kerr.ResourceNotFound) {
		return command.NotFoundf("%s", client.ErrorText(err, ""))
	}
	return err
}

// request bounds one step of a long command by --timeout.
func (c *connection) request(ctx context.Context, do func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	return do(ctx)
}

// state returns a mirror with the named topics, or with all.
func (c *connection) state(ctx context.Context, name string, topics []string) (mirrors.Mirror, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	d, err := mirrors.Describe(ctx, c.Kafka, name)
	if err != nil {
		return mirrors.Mirror{}, err
	}
	return mirrors.Of(d).Only(topics)
}

func topicNames(topics []mirrors.Topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}

func formatTime(t time.Time) string { return t.Format(time.RFC3339) }
