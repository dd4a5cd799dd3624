package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/mirror"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func (c *connection) list() *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List mirrors and their lag",
		Long:    "Lists the mirrors. A closed mirror copies no new topics, because a cutover of all its topics was requested.",
		Example: "  chronik-server mirror list",
		Args:    command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.run(cmd, false, func(ctx context.Context) error {
				described, err := health.DescribeMirrors(ctx, c.Kafka, "")
				if err != nil {
					return err
				}
				list, names := []health.Mirror{}, []string{}
				for _, d := range described {
					list, names = append(list, health.MirrorOf(d)), append(names, d.GetMirror().GetName())
				}
				return c.Print(command.Result{Value: list, Names: names, Table: func(t *command.Table) { listTable(t, list) }})
			})
		},
	}
}

func listTable(t *command.Table, list []health.Mirror) {
	t.Head("MIRROR", "SOURCE", "STATE", "READ-ONLY", "STOPPED", "CUT OVER", "LAG", "LAG TIME")
	for _, m := range list {
		records, span := m.RecordsText(), m.TimeText()
		if m.ReadOnlyTopics == 0 {
			records, span = "-", "-"
		}
		t.Row(m.Name, m.SourceClusterID, m.State, m.ReadOnlyTopics, m.StoppedTopics, m.CutOverTopics, records, span)
	}
}

func (c *connection) describe() *cobra.Command {
	var w command.WatchFlags
	cmd := &cobra.Command{
		Use:   "describe NAME [TOPIC...]",
		Short: "Show the topics, lag and problems of a mirror",
		Long: "Shows a mirror's settings, its topics, and what it cannot copy. With topics, it also shows their partitions.\n\n" +
			"LAG counts the offsets that the source had at the last contact and the copy lacks. LAG TIME is the time since the\n" +
			"copy was last complete, so it grows while the source is unreachable. After a cutover, both are the last known values.\n\n" +
			"The exit code is 3 if a topic has stopped, is in conflict or cannot be copied, if the offsets of a group were\n" +
			"not stored, or if the source was written to after a cutover.",
		Example: "  chronik-server mirror describe legacy --watch\n  chronik-server mirror describe legacy orders",
		Args:    nameTopicsArgs,
	}
	w.Add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return c.Watch(cmd, w, func(ctx context.Context) (command.Result, bool, error) {
			m, err := c.state(ctx, args[0], nil)
			if err == nil && len(args) > 1 {
				m.Topics, m.FormerTopics = append(m.Topics, m.FormerTopics...), nil
				m, err = m.Only(args[1:])
			}
			table := func(t *command.Table) { describeTable(t, m, len(args) > 1) }
			return command.Result{Value: m, Names: topicNames(m.Topics), Table: table}, m.Healthy(), notFound(err)
		})
	}
	return cmd
}

// copiesOffsets reports whether the mirror stores the source's group offsets in all partitions of a topic.
func copiesOffsets(t mirrors.Topic) bool {
	return !slices.Contains([]string{mirrors.Paused, mirrors.Stopped, mirrors.Truncating}, t.State) &&
		!slices.ContainsFunc(t.Partitions, func(p mirrors.Partition) bool {
			return p.Error != "" && p.Error != mirror.Stalled && (p.Error != mirror.BelowMinISR || !p.Fetched)
		})
}

// metadataLine shows the age of the copied metadata. A pass also succeeds if it holds the offsets back, or has nothing
// left to copy.
func metadataLine(t *command.Table, m mirrors.Mirror) {
	held := slices.ContainsFunc(m.Notes, func(n mirrors.Note) bool { return n.Is(mirrorv1.SyncStatus_Note_KIND_OFFSETS_HELD) })
	behind := topicNames(slices.DeleteFunc(slices.Clone(m.Topics), copiesOffsets))
	switch {
	case m.ReadOnlyTopics == 0 && len(m.Topics) > 0:
	case m.MetadataCopied != nil && held:
		t.Line("metadata: as of %s; the group offsets are older, because they wait for records", formatTime(*m.MetadataCopied))
	case m.MetadataCopied != nil && len(behind) > 0:
		t.Line("metadata: as of %s; the group offsets in %s may be older", formatTime(*m.MetadataCopied), client.Some(behind))
	case m.MetadataCopied != nil:
		t.Line("metadata and group offsets: as of %s", formatTime(*m.MetadataCopied))
	case m.ReadOnlyTopics > 0:
		t.Line("metadata and group offsets: no complete copy is known")
	}
}

func describeTable(t *command.Table, m mirrors.Mirror, partitions bool) {
	t.Line("mirror %s of cluster %s: %s", m.Name, m.SourceClusterID, m.Mirror.String())
	for _, line := range slices.Concat(mirrors.Errors(m.Topics), mirrors.Unreadable(m.Topics), unaudited(m.Topics)) {
		t.Line("  %s", line)
	}
	for _, n := range m.Notes {
		t.Line("  %s: %s", n.Kind, n.String())
	}
	if len(m.UnreachableNodes) > 0 {
		t.Line("  node %s did not respond, so this may be incomplete", client.IDs(m.UnreachableNodes))
	}
	if len(m.FormerTopics) > 0 {
		t.Line("  a failback has given these topics to another mirror; name them to see their cutovers: %s", client.Some(topicNames(m.FormerTopics)))
	}
	if m.HiddenTopics > 0 {
		t.Line("  omitted: %s on which you lack DESCRIBE permission", client.Plural(m.HiddenTopics, "topic"))
	}
	settingsLines(t, m.Settings)
	metadataLine(t, m)
	schemaLines(t, m.Schemas)
	t.Head("TOPIC", "STATE", "SINCE", "PARTITIONS", "LAG", "LAG TIME")
	for _, topic := range m.Topics {
		t.Row(topic.Name, topic.State, formatTime(topic.Since), len(topic.Partitions), topic.RecordsText(), topic.TimeText())
	}
	newIDLine(t, m.Topics)
	if !partitions {
		return
	}
	t.Line("")
	t.Head("PARTITION", "LEADER", "PHASE", "START", "END", "SOURCE END", "LAG", "LAG TIME")
	for _, topic := range m.Topics {
		for _, p := range topic.Partitions {
			t.Row(fmt.Sprintf("%s-%d", topic.Name, p.Partition), p.Leader, p.Phase, offset(p.Start), offset(p.End), offset(p.SourceEnd), p.RecordsText(), p.TimeText())
		}
	}
	abortedTable(t, m.Topics)
}

// unaudited returns a line for each topic whose first copy may have missed tombstones.
func unaudited(topics []mirrors.Topic) (lines []string) {
	for _, topic := range topics {
		if slices.ContainsFunc(topic.Partitions, func(p mirrors.Partition) bool { return p.Unaudited }) {
			lines = append(lines, fmt.Sprintf("topic %s: the first copy is not audited yet, and may have keys that the source has deleted", topic.Name))
		}
	}
	return lines
}

func newIDLine(t *command.Table, topics []mirrors.Topic) {
	renumbered := slices.DeleteFunc(slices.Clone(topics), func(topic mirrors.Topic) bool { return !topic.NewTopicID })
	if len(renumbered) > 0 {
		t.Line("The topic ID of %s differs from the source's, so franz-go clients must restart after the cutover.", client.Some(topicNames(renumbered)))
	}
}

func schemaLines(t *command.Table, s *mirrors.Schemas) {
	if s == nil {
		return
	}
	t.Line("schemas: %s", s.Summary())
	for _, conflict := range s.Conflicts {
		t.Line("  conflict: %s", conflict)
	}
	for _, note := range s.Notes {
		t.Line("  note: %s", note)
	}
}

func offset(o *int64) string {
	if o == nil {
		return "-"
	}
	return fmt.Sprint(*o)
}

func abortedTable(t *command.Table, topics []mirrors.Topic) {
	var count, shown int32
	for _, topic := range topics {
		count += topic.AbortedTransactions
	}
	if count == 0 {
		return
	}
	t.Line("")
	t.Line("The failover aborted these open transactions. Each may be committed in other partitions.")
	t.Head("PARTITION", "PRODUCER ID", "EPOCH", "FIRST OFFSET")
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			for _, a := range p.Aborted {
				shown++
				t.Row(fmt.Sprintf("%s-%d", topic.Name, p.Partition), a.ProducerID, a.ProducerEpoch, a.FirstOffset)
			}
		}
	}
	if count > shown {
		t.Line("and %d more", count-shown)
	}
}
