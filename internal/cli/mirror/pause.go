package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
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
		RunE:    c.change(clusterv1.ChangeMirror_ACTION_PAUSE, "paused", pauses),
	}
}

func (c *connection) resume() *cobra.Command {
	return &cobra.Command{
		Use:   "resume NAME [TOPIC...]",
		Short: "Resume a mirror, retry stopped topics, or cancel a promotion",
		Long: "Resumes paused topics, retries stopped ones, and cancels promotions that are still waiting. A topic stops again\n" +
			"if the cause remains; see 'mirror resync'. A closed mirror reopens if no topic is cut over or being promoted.\n\n" +
			"It does not apply to topics that are cut over; see 'mirror undo'. The exit code is 3 if it finds only such topics.",
		Example: "  chronik-server mirror resume legacy",
		Args:    nameTopicsArgs,
		RunE:    c.change(clusterv1.ChangeMirror_ACTION_RESUME, "resumed", resumes),
	}
}

// effect reports whether an action changes a mirror that was in the state m. With whole, the action names no topics.
// Otherwise m has only the named ones, and effect returns those that change.
type effect func(m mirrors.Mirror, whole bool) (topics []string, changes bool)

func pauses(m mirrors.Mirror, whole bool) ([]string, bool) {
	if whole || m.State == mirrors.Paused { // a paused mirror hides whether its topics are paused too
		return topicNames(m.Topics), !whole || m.State != mirrors.Paused
	}
	topics := inStates(m, mirrors.Mirroring, mirrors.Truncating)
	return topics, len(topics) > 0
}

func resumes(m mirrors.Mirror, whole bool) ([]string, bool) {
	topics := inStates(m, mirrors.Paused, mirrors.Stopped, mirrors.Promoting)
	return topics, len(topics) > 0 || whole && (m.State == mirrors.Paused || m.HiddenReadOnlyTopics > 0 || closedWithoutCutover(m))
}

// closedWithoutCutover reports whether no topic is left of the cutover that has closed a mirror. A resume reopens it.
func closedWithoutCutover(m mirrors.Mirror) bool {
	return m.State == "closed" && m.CutOverTopics == 0 && m.HiddenTopics == 0 && len(inStates(m, mirrors.Promoting)) == 0
}

func inStates(m mirrors.Mirror, states ...string) []string {
	return topicNames(slices.DeleteFunc(slices.Clone(m.Topics), func(t mirrors.Topic) bool { return !t.In(states...) }))
}

func (c *connection) change(action clusterv1.ChangeMirror_Action, done string, effect effect) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		name, topics := args[0], args[1:]
		c.Alters = true
		return c.run(cmd, false, func(ctx context.Context) error {
			before, _, err := c.checkChange(ctx, name, action, topics)
			if err == nil {
				err = mirrors.Change(ctx, c.Kafka, name, action, topics...)
			}
			if err != nil {
				return err
			}
			affected, changes := effect(before, len(topics) == 0)
			if action == clusterv1.ChangeMirror_ACTION_RESUME {
				if err := c.explainResume(before, changes); err != nil {
					return err
				}
			}
			result := map[string]any{"mirror": name, "topics": topics, "action": done}
			if !changes {
				result["action"] = "none"
			}
			return c.Print(command.Result{Value: result, Names: args[:1], Table: func(t *command.Table) {
				switch {
				case !changes:
					t.Line("mirror %s has nothing to %s; nothing was changed", name, cmd.Name())
				case len(topics) == 0:
					t.Line("%s mirror %s", done, name)
				default:
					t.Line("%s %s in mirror %s", done, strings.Join(affected, ", "), name)
				}
			}})
		})
	}
}

// explainResume reports the topics that are not copied after a resume, or that may stop again.
func (c *connection) explainResume(before mirrors.Mirror, changes bool) error {
	if stopped := inStates(before, mirrors.Stopped); len(stopped) > 0 {
		c.Warn(fmt.Sprintf("a stopped topic stops again if the cause remains; check %s with 'chronik-server mirror describe %s'", client.Some(stopped), before.Name))
	}
	cutOver := inStates(before, mirrors.Opening, mirrors.Promoted, mirrors.FailedOver)
	if len(cutOver) == 0 {
		return nil
	}
	if !changes && len(cutOver) == len(before.Topics) {
		return command.NotFoundf("nothing to resume: %s", cutOverText(before.Name, cutOver))
	}
	c.Warn(cutOverText(before.Name, cutOver))
	return nil
}

func cutOverText(mirror string, topics []string) string {
	return fmt.Sprintf("topics are not copied after their cutover (%s); only to end a drill, run 'chronik-server mirror undo %s', "+
		"which discards their new records", client.Some(topics), mirror)
}

// checkChange precedes a change, and returns the state of the named topics and of all topics. Describing them first
// gives a clear error if one does not exist.
func (c *connection) checkChange(ctx context.Context, name string, action clusterv1.ChangeMirror_Action, topics []string,
) (m, all mirrors.Mirror, err error) {
	all, err = c.state(ctx, name, nil)
	if err == nil {
		m, err = all.Only(topics)
	}
	cutOver := inStates(m, mirrors.Opening, mirrors.Promoted, mirrors.FailedOver)
	switch {
	case err != nil:
		return m, all, err
	case action == clusterv1.ChangeMirror_ACTION_PROMOTE && len(m.Topics)+len(m.FormerTopics) == 0 && m.HiddenTopics == 0: // it would close the mirror
		return m, all, command.NotFoundf("mirror %s has no topics to promote; see 'chronik-server mirror describe %s'", name, name)
	case action == clusterv1.ChangeMirror_ACTION_RESUME && len(topics) > 0 && len(cutOver) > 0:
		return m, all, errors.New("nothing was changed: " + cutOverText(name, cutOver))
	}
	return m, all, nil
}
