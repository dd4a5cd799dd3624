package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/client"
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
			"members must have stopped. If a consumer group may not belong to the drill, for example because it has committed\n" +
			"here before, you must name it in --keep-groups or --revert-groups.\n\n" +
			"Without --accept, it only shows the records that would be lost or revived. With it, the command waits until every\n" +
			"replica has truncated its log. It can be repeated after an interruption.\n\n" +
			saveHelp + "\n\n" +
			"The exit code is 3 if a topic cannot become a copy, for example because the source has lost records that it has.",
		Example: "  chronik-server mirror undo primary\n  chronik-server mirror undo primary --keep-groups reports,audit --save drill --accept",
		Args:    nameTopicsArgs,
	}
	r := &reverser{connection: c, undo: true}
	r.addFlags(cmd)
	keep := cmd.Flags().StringSlice("keep-groups", nil, "consumer `groups` that run in this cluster, and keep their progress")
	revert := cmd.Flags().StringSlice("revert-groups", nil, "consumer `groups` that lose their commits here, also those before the drill")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.send = func(ctx context.Context, topics []string, accept bool) (*adminv1.ReverseMirrorResponse, error) {
			return mirrors.Undo(ctx, c.Kafka, &adminv1.UndoCutoverRequest{
				Mirror: args[0], Topics: topics, Accept: accept, KeepGroups: groupIDs(*keep), RevertGroups: groupIDs(*revert),
			})
		}
		return r.execute(cmd, args[0], args[1:])
	}
	return cmd
}

func groupIDs(names []string) [][]byte {
	ids := make([][]byte, len(names))
	for i, name := range names {
		ids[i] = []byte(name)
	}
	return ids
}

// awaitGroups waits for the groups that prevent an undo, because the members of killed instances expire by themselves.
func (r *reverser) awaitGroups(ctx context.Context, cmd *cobra.Command, topics []string) error {
	limited, cancel := r.Limit(ctx, cmd)
	defer cancel()
	for began, noted := time.Now(), false; ; noted = true {
		var active, undecided []string
		err := r.request(ctx, func(ctx context.Context) error {
			plan, err := r.send(ctx, topics, false)
			active, undecided = mirrors.Texts(plan.GetActiveGroups()), mirrors.Texts(plan.GetUndecidedGroups())
			return err
		})
		if len(undecided) > 0 {
			return fmt.Errorf("nothing was changed: these groups may not belong to the drill: %s; %s", text.Printable(client.Some(undecided)), undecidedAdvice)
		}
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

// checkOtherTopics covers the topics that an undo leaves writable. They may have been the input of the drill.
func (r *reverser) checkOtherTopics(ctx context.Context, name string, topics []string) error {
	m, err := r.state(ctx, name, nil)
	if err != nil {
		return err
	}
	if problem := partialUndo(m, topics); problem != "" {
		r.Warn(problem)
	}
	return r.checkReopening(ctx, name, topics, r.accept)
}

// partialUndo returns the warning of checkOtherTopics, or "".
func partialUndo(m mirrors.Mirror, topics []string) string {
	left := slices.DeleteFunc(inStates(m, mirrors.FailedOver), func(name string) bool { return slices.Contains(topics, name) })
	if len(topics) == 0 || len(left) == 0 {
		return ""
	}
	return fmt.Sprintf("groups can keep their progress in the topics that stay failed over (%s), and then do not repeat the work whose results are discarded; "+
		"if those topics belong to the drill, undo them too", client.Some(left))
}

// checkReopening precedes a step that makes some topics copies again. After the cutover of all topics, that also
// restarts the copy of the ACLs and quotas, on which the other topics depend. Only a drill should continue with that.
func (c *connection) checkReopening(ctx context.Context, name string, topics []string, accept bool) error {
	m, err := c.state(ctx, name, nil)
	if err != nil {
		return err
	}
	problem, promoted := reopening(m, topics)
	if promoted && accept {
		return errors.New("nothing was changed: " + problem)
	}
	if problem != "" {
		c.Warn(problem)
	}
	return nil
}

// reopening returns the problem of checkReopening or "", and whether it concerns a promoted topic.
func reopening(m mirrors.Mirror, topics []string) (problem string, promoted bool) {
	m.Topics = slices.DeleteFunc(slices.Clone(m.Topics), func(t mirrors.Topic) bool { return slices.Contains(topics, t.Name) })
	complete := m.State != "active" && m.ReadOnlyTopics == 0 && m.HiddenReadOnlyTopics == 0
	if !complete || len(topics) == 0 || len(m.Topics) == 0 || !m.Settings.ACLs && !m.Settings.Quotas {
		return "", false
	}
	return fmt.Sprintf("the mirror would copy ACLs and quotas again, also for the topics that stay writable (%s): those that you have deleted here return, "+
		"and those that the source has deleted are removed; to keep them as they are, first run 'chronik-server mirror alter %s --acls=false --quotas=false'",
		client.Some(topicNames(m.Topics)), m.Name), len(inStates(m, mirrors.Promoted)) > 0
}
