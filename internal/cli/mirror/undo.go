package mirror

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

const (
	// sessionWait exceeds the default session timeout of consumers, and the default transaction timeout.
	sessionWait = 75 * time.Second
	sessionPoll = 2 * time.Second
)

func (c *connection) undo() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "undo NAME [TOPIC...]",
		Short: "Make topics that were failed over copies of their source again",
		Long: "Ends a drill. Run it against the standby, while the source is intact. It makes the topics read-only, discards what\n" +
			"was written to them since the cutover, and continues to copy. Without topics, it applies to all that were failed\n" +
			"over. A promoted topic must be named. Groups return to the offsets that were copied before the drill, so their\n" +
			"members must have stopped.\n\n" +
			"Without --accept, it only shows the records that would be lost or revived. With it, the command waits until every\n" +
			"replica has truncated its log. It can be repeated after an interruption.\n\n" +
			saveHelp + "\n\n" +
			"The exit code is 3 if a topic cannot become a copy, for example because the source has lost records that it has.",
		Example: "  chronik-server mirror undo primary\n  chronik-server mirror undo primary --save drill --accept",
		Args:    nameTopicsArgs,
	}
	r := &reverser{connection: c, undo: true}
	r.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.send = func(ctx context.Context, topics []string, accept bool) (*adminv1.ReverseMirrorResponse, error) {
			return mirrors.Undo(ctx, c.Kafka, &adminv1.UndoCutoverRequest{Mirror: args[0], Topics: topics, Accept: accept})
		}
		return r.execute(cmd, args[0], args[1:])
	}
	return cmd
}

// awaitGroups waits for the groups that prevent an undo, because the members of killed instances expire by themselves.
func (r *reverser) awaitGroups(ctx context.Context, cmd *cobra.Command, topics []string) error {
	limited, cancel := r.Limit(ctx, cmd)
	defer cancel()
	for began, noted := time.Now(), false; ; noted = true {
		var active []string
		err := r.request(ctx, func(ctx context.Context) error {
			plan, err := r.send(ctx, topics, false)
			active = mirrors.Texts(plan.GetActiveGroups())
			return err
		})
		if err != nil || len(active) == 0 {
			return err
		}
		reason := text.Printable(activeText(active))
		if time.Since(began) > sessionWait || clock.Sleep(limited, sessionPoll) != nil {
			return errors.New("nothing was changed: " + reason)
		}
		if !noted {
			r.Notef("chronik-server: waiting: %s", reason)
		}
	}
}
