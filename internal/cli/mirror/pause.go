package mirror

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func (c *connection) pause() *cobra.Command {
	return &cobra.Command{
		Use:   "pause NAME [TOPIC...]",
		Short: "Pause a mirror, or some of its topics",
		Long: "Stops reading from the source until 'mirror resume'. The topics stay readable. If the source deletes records\n" +
			"that were not copied meanwhile, their topic stops.",
		Example: "  chronik-server mirror pause legacy\n  chronik-server mirror pause legacy orders",
		Args:    nameTopicsArgs,
		RunE:    c.change(clusterv1.ChangeMirror_ACTION_PAUSE, "paused"),
	}
}

func (c *connection) resume() *cobra.Command {
	return &cobra.Command{
		Use:   "resume NAME [TOPIC...]",
		Short: "Resume a mirror, retry stopped topics, or cancel a promotion",
		Long: "Resumes paused topics, retries stopped ones, and cancels promotions that are still waiting. A topic stops again\n" +
			"if the cause remains; see 'mirror resync'.",
		Example: "  chronik-server mirror resume legacy",
		Args:    nameTopicsArgs,
		RunE:    c.change(clusterv1.ChangeMirror_ACTION_RESUME, "resumed"),
	}
}

func (c *connection) change(action clusterv1.ChangeMirror_Action, done string) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		name, topics := args[0], args[1:]
		c.Alters = true
		return c.run(cmd, false, func(ctx context.Context) error {
			if err := c.start(ctx, name, action, topics); err != nil {
				return err
			}
			result := map[string]any{"mirror": name, "topics": topics, "action": done}
			return c.Print(command.Result{Value: result, Names: args[:1], Table: func(t *command.Table) {
				if len(topics) == 0 {
					t.Line("%s mirror %s", done, name)
				} else {
					t.Line("%s %s in mirror %s", done, strings.Join(topics, ", "), name)
				}
			}})
		})
	}
}

// start requests a change. It first describes the topics, for a clear error if one does not exist.
func (c *connection) start(ctx context.Context, name string, action clusterv1.ChangeMirror_Action, topics []string) error {
	m, err := c.state(ctx, name, topics)
	if err != nil {
		return err
	}
	if action == clusterv1.ChangeMirror_ACTION_PROMOTE && len(m.Topics) == 0 && m.HiddenTopics == 0 { // it would close the mirror
		return command.NotFoundf("mirror %s has no topics to promote; see 'chronik-server mirror describe %s'", name, name)
	}
	return c.request(ctx, func(ctx context.Context) error { return mirrors.Change(ctx, c.Kafka, name, action, topics...) })
}
