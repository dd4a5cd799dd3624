package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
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
			"here before, you must name it in --keep-groups or --revert-groups. After you have deleted the last topic that was cut\n" +
			"over, run the command again, so that the schemas follow the source.\n\n" +
			"Without --accept, it only shows the records that would be lost or revived. With it, the command waits until every\n" +
			"replica has truncated its log, and the copies have reached the kept offsets. It can be repeated after an interruption.\n\n" +
			reversalHelp + "\n\n" +
			"The exit code is 3 if a topic cannot become a copy, for example because the source has lost records that it has.",
		Example: "  chronik-server mirror undo primary\n  chronik-server mirror undo primary --keep-groups reports,audit --save drill --accept",
		Args:    nameTopicsArgs,
	}
	r := &reverser{connection: c, undo: true}
	r.addFlags(cmd)
	cmd.Flags().StringSliceVar(&r.keepGroups, "keep-groups", nil, "consumer `groups` that run in this cluster, and keep their progress")
	cmd.Flags().StringSliceVar(&r.revertGroups, "revert-groups", nil, "consumer `groups` that lose their commits here, also those before the drill")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.send = func(ctx context.Context, to kmsg.Requestor, topics []string, accept bool) (*adminv1.ReverseMirrorResponse, error) {
			return mirrors.Undo(ctx, to, &adminv1.UndoCutoverRequest{
				Mirror: args[0], Topics: topics, Accept: accept, KeepGroups: groupIDs(r.keepGroups), RevertGroups: groupIDs(r.revertGroups),
				Saved: r.saved,
			})
		}
		return r.execute(cmd, args[0], args[1:])
	}
	return cmd
}

// revertSchemas does not send the request of an undo, which would also discard a topic that was failed over since the preview.
func (r *reverser) revertSchemas(ctx context.Context, result *reversal) error {
	err := r.request(ctx, func(ctx context.Context) error {
		return mirrors.Change(ctx, r.Kafka, result.Name, clusterv1.ChangeMirror_ACTION_UNDO)
	})
	result.Accepted = err == nil
	return err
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
			plan, err := r.send(ctx, r.Kafka, topics, false)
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

// awaitKeptOffsets waits for the logs that the undo has emptied, such as compacted ones. A consumer that starts beyond the log
// end fails or resets its position.
func (r *reverser) awaitKeptOffsets(ctx context.Context, cmd *cobra.Command, result *reversal) error {
	kept := slices.Concat(r.keepGroups, result.kept()) // the plan of a repeated command has no groups
	if len(kept) == 0 {
		return nil
	}
	slices.Sort(kept)
	kept = slices.Compact(kept)
	ctx, cancel := r.Limit(ctx, cmd)
	defer cancel()
	for noted := ""; ; {
		var behind []mirrors.Topic
		m, err := r.state(ctx, result.Name, nil)
		if err == nil {
			err = r.request(ctx, func(ctx context.Context) (err error) {
				behind, err = r.behindGroups(ctx, m.Topics, kept)
				return err
			})
		}
		reason := keptOffsetsReason(behind)
		switch {
		case client.Denied(err) || errors.Is(err, kerr.ResourceNotFound):
			return err
		case err != nil:
			reason = "cannot compare the kept offsets with the copies: " + client.ErrorText(err, "")
		case len(behind) == 0:
			return nil
		case !slices.ContainsFunc(behind, func(t mirrors.Topic) bool { return t.State == mirrors.Mirroring }):
			r.Warn(reason)
			return nil
		}
		if reason != noted {
			r.Notef("chronik-server: waiting: %s", reason)
			noted = reason
		}
		if err := clock.Sleep(ctx, sessionPoll); err != nil {
			return r.unfinished(ctx, []string{reason})
		}
	}
}

func keptOffsetsReason(behind []mirrors.Topic) string {
	reason := fmt.Sprintf("do not start the kept groups until the copy of %s has reached their offsets, or they lose their position",
		client.Some(topicNames(behind)))
	if errs := mirrors.Errors(behind); len(errs) > 0 {
		reason += "; " + text.Printable(errs[0])
	}
	return reason
}

// behindGroups returns the topics with an incomplete partition that may end below an offset of the groups.
func (r *reverser) behindGroups(ctx context.Context, topics []mirrors.Topic, names []string) ([]mirrors.Topic, error) {
	topics = slices.DeleteFunc(topics, func(t mirrors.Topic) bool { return len(t.Incomplete()) == 0 })
	if len(topics) == 0 {
		return nil, nil
	}
	ops, highest := groups.Client{Kafka: r.Kafka, Admin: r.Admin}, kadm.Offsets{}
	for name, g := range ops.FetchCommitted(ctx, names...) {
		share := len(g.Fetched) == 0 && (g.Err == nil || errors.Is(g.Err, kerr.GroupIDNotFound))
		if share {
			g.Fetched, g.Err = ops.ShareStartOffsets(ctx, name)
		}
		if err := cmp.Or(g.Err, g.Fetched.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) && !client.Denied(err) {
			return nil, err
		}
		g.Fetched.Each(func(o kadm.OffsetResponse) {
			if share { // its reported start offset never exceeds the log end, so the copy must catch up
				o.At = math.MaxInt64
			}
			highest.AddOffset(o.Topic, o.Partition, max(o.At, highest[o.Topic][o.Partition].At), -1)
		})
	}
	return slices.DeleteFunc(topics, func(t mirrors.Topic) bool {
		return !slices.ContainsFunc(t.Incomplete(), func(p mirrors.Partition) bool {
			offset := highest[t.Name][p.Partition].At
			return offset > 0 && (p.End == nil || *p.End < offset)
		})
	}), nil
}

// warnOfUnreverted names the groups to which --revert-groups applies only partly, or not at all.
func (r *reverser) warnOfUnreverted(result *reversal) {
	var kept, unchanged []string
	for _, group := range r.revertGroups {
		switch {
		case slices.Contains(result.KeptGroups, group):
			kept = append(kept, group)
		case !slices.Contains(result.RevertedGroups, group):
			unchanged = append(unchanged, group)
		}
	}
	if len(kept) > 0 {
		r.Warn(fmt.Sprintf("these groups keep their offsets in topics that stay writable or belong to another mirror, and can skip input there: %s; "+
			"undo those topics too, or run 'chronik-server group reset' for them", text.Printable(client.Some(kept))))
	}
	if len(unchanged) > 0 {
		r.Warn(fmt.Sprintf("--revert-groups has no effect on these groups: %s; check their offsets with 'chronik-server group describe'",
			text.Printable(client.Some(unchanged))))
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
	undone := func(name string) bool { return slices.Contains(topics, name) }
	left := inStates(m, mirrors.FailedOver)
	if promoted := inStates(m, mirrors.Promoted); slices.ContainsFunc(promoted, undone) {
		left = append(left, promoted...)
	}
	left = slices.DeleteFunc(left, undone)
	if len(topics) == 0 || len(left) == 0 {
		return ""
	}
	return fmt.Sprintf("groups can keep their progress in the topics that stay writable (%s), and then do not repeat the work whose results are discarded; "+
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
	// A cutover may have left some copies behind. Their resync does not reopen the mirror.
	left := copies(m)
	reopens := m.State == "closed" && len(inStates(m, mirrors.Promoting)) == 0 &&
		slices.ContainsFunc(topics, func(name string) bool { return !slices.Contains(left, name) })
	m.Topics = slices.DeleteFunc(slices.Clone(m.Topics), func(t mirrors.Topic) bool {
		return slices.Contains(topics, t.Name) || slices.Contains(left, t.Name)
	})
	complete := m.State != "active" && m.ReadOnlyTopics == 0 && m.HiddenReadOnlyTopics == 0
	if !complete && !reopens || len(topics) == 0 || len(m.Topics) == 0 || !m.Settings.ACLs && !m.Settings.Quotas {
		return "", false
	}
	return fmt.Sprintf("the mirror would copy ACLs and quotas again, also for the topics that stay writable (%s): those that you have deleted here return, "+
		"and those that the source has deleted are removed; if applications use those topics here, first run 'chronik-server mirror alter %s --acls=false --quotas=false'",
		client.Some(topicNames(m.Topics)), m.Name), len(inStates(m, mirrors.Promoted)) > 0
}
