package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/replay"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// replaying has the flags of replay.
type replaying struct {
	to, partitioning      string
	offset, until, resume string
	partitions            []int32
	selection             selection
	key, value            string
	headers               []string
	dryRun, yes           bool

	start, end client.OffsetSpec
	edit       replay.Edit
}

// ReplayCommand returns the command that copies records to a topic.
func ReplayCommand(g *command.Globals) *cobra.Command {
	r := replaying{offset: "start", until: "end"}
	cmd := &cobra.Command{
		Use:   "replay TOPIC --to TOPIC",
		Short: "Copy selected records to a topic, such as dead letters to their source",
		Long: "Counts the selected records, asks for confirmation, and copies them in the order of each partition. Copies have the\n" +
			"original bytes and a new timestamp. Records of aborted and open transactions are skipped.\n\n" +
			"By default, a dead letter returns to the partition that its headers name. Other records keep their partition if both\n" +
			"topics have the same number of partitions, and are otherwise partitioned by key.\n\n" +
			"An interrupted or failed replay prints how far it came, and a cursor for --resume.",
		Example: "  chronik-server replay dlq.jobs --to jobs --dry-run\n" +
			"  chronik-server replay dlq.jobs --to jobs --offset @-1h --where 'type=email' --yes\n" +
			"  chronik-server replay orders --to orders -p 2 --offset 41 --until 42 --value '{\"id\":7}'",
		Args: command.RangeArgs(1, 1, "a topic name"),
	}
	c := &connection{command.NewClient(g, cmd)}
	flags := cmd.Flags()
	command.TextVar(flags, &r.to, "to", "", "topic", "destination topic, which must exist")
	command.ChoiceVar(flags, &r.partitioning, "partitioning", "", "how to select the partition of a copy", replay.Partitionings...)
	command.TextVar(flags, &r.offset, "offset", "", "position", "start position: start, N, -N (the last N), @TIME (milliseconds, a date or -1h)")
	command.TextVar(flags, &r.until, "until", "", "position", "stop before this position")
	command.PartitionsVar(flags, &r.partitions)
	command.TextVar(flags, &r.resume, "resume", "", "cursor", "continue an interrupted replay; replaces --offset and --until")
	command.TextVar(flags, &r.key, "key", "k", "key", "replace the key of each copy")
	command.TextVar(flags, &r.value, "value", "", "value", "replace the value of each copy")
	flags.StringArrayVarP(&r.headers, "header", "H", nil, "add or replace a header, as `key=value`; repeatable")
	flags.StringArrayVar(&r.edit.RemoveHeaders, "remove-header", nil, "remove the headers with this `key`; repeatable")
	flags.BoolVar(&r.dryRun, "dry-run", false, "only count the records")
	flags.BoolVarP(&r.yes, "yes", "y", false, "do not ask for confirmation")
	r.selection.addFlags(cmd)
	_ = cmd.RegisterFlagCompletionFunc("to", c.CompleteFlag(command.TopicNames))
	cmd.ValidArgsFunction = c.CompleteArgs(command.TopicNames)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := cmp.Or(r.parse(cmd), r.selection.compile(cmd, c)); err != nil {
			return err
		}
		return c.Run(cmd, true, func(ctx context.Context) error { return c.replay(ctx, &r, args[0]) })
	}
	return cmd
}

func (r *replaying) parse(cmd *cobra.Command) error {
	if r.to == "" {
		return command.Usagef("name the destination topic with --to")
	}
	if r.resume != "" {
		r.offset, r.until = "start", "end"
	}
	if cmd.Flags().Changed("key") {
		r.edit.Key = new([]byte(r.key))
	}
	if cmd.Flags().Changed("value") {
		r.edit.Value = new([]byte(r.value))
	}
	var errStart, errEnd, errHeaders error
	r.start, errStart = client.ParseOffsetSpec("--offset", r.offset, time.Now())
	r.end, errEnd = client.ParseOffsetSpec("--until", r.until, time.Now())
	r.edit.SetHeaders, errHeaders = parseHeaders(r.headers)
	return cmp.Or(errStart, errEnd, errHeaders, command.Filled(cmd, "resume"))
}

func (c *connection) planReplay(ctx context.Context, r *replaying, topic string) (job replay.Replay, _ []messages.Range, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	c.Needs = "--producer --topic " + r.to
	if _, err := c.FindTopics(ctx, []string{r.to}); err != nil {
		return job, nil, err
	}
	c.Needs = "--operation read --topic " + topic
	if _, err := c.FindTopics(ctx, []string{topic}); err != nil {
		return job, nil, err
	}
	job = replay.Replay{Query: r.selection.query, Edit: r.edit, Timeout: c.Timeout}
	if job.Route, err = replay.NewRoute(ctx, c.Kafka, topic, r.to, r.partitioning); err != nil {
		return job, nil, err
	}
	if job.Reader, err = messages.NewReader(ctx, c.Kafka, topic, false); err != nil {
		return job, nil, err
	}
	ranges, unavailable, err := job.Reader.Ranges(ctx, r.partitions, r.start, r.end)
	if len(unavailable) > 0 {
		err = fmt.Errorf("no leader has returned the offsets of partition %s of %s; select other partitions with -p, or try again later", client.IDs(unavailable), topic)
	}
	if err != nil || r.resume == "" {
		return job, ranges, err
	}
	if err := messages.CheckCursor(ranges, r.partitions, r.resume); err != nil {
		return job, nil, err
	}
	ranges, err = messages.Resume(ranges, r.resume)
	return job, ranges, err
}

func (c *connection) replay(ctx context.Context, r *replaying, topic string) error {
	job, ranges, err := c.planReplay(ctx, r, topic)
	if err != nil {
		return err
	}
	counted, err := job.Count(ctx, ranges)
	if err != nil {
		return err
	}
	c.warnAll(counted.Notes())
	result := replayed{From: topic, To: r.to, Selected: counted.Copied, DryRun: r.dryRun, route: job.Route}
	if r.dryRun || counted.Copied == 0 {
		return c.Print(result.result())
	}
	if !r.yes {
		if err := c.Confirm(ctx, fmt.Sprintf("%s\nWrite %s to %s?", job.Route, client.Plural(counted.Copied, "record"), r.to)); err != nil {
			return err
		}
	}
	c.Needs, job.Report = "--producer --topic "+r.to, c.replayReporter(counted.Copied)
	done, err := job.Run(ctx, c.Kafka, replay.Progress{Rest: ranges})
	c.warnAll(slices.DeleteFunc(done.Notes(), func(note string) bool { return slices.Contains(counted.Notes(), note) }))
	result.Written, result.InDoubt, result.Resume, result.rest = done.Copied, done.InDoubt, messages.FormatCursor(done.Rest), done.Rest
	return errors.Join(err, c.Print(result.result()))
}

func (c *connection) warnAll(notes []string) {
	for _, note := range notes {
		c.Warn(text.Printable(note))
	}
}

// replayReporter prints the position too, which is all that remains if the process is killed.
func (c *connection) replayReporter(total int64) func(replay.Progress) {
	const every = 2 * time.Second
	last := time.Now()
	return func(p replay.Progress) {
		if time.Since(last) >= every && len(p.Rest) > 0 {
			c.Notef("replayed %d of %s; next is offset %d of partition %d", p.Copied, client.Plural(total, "record"), p.Rest[0].Start, p.Rest[0].Partition)
			last = time.Now()
		}
	}
}

// replayed is the result of a replay.
type replayed struct {
	From     string `json:"from"`
	To       string `json:"to"`
	DryRun   bool   `json:"dryRun"`
	Selected int64  `json:"selected"`
	Written  int64  `json:"written"`
	InDoubt  int64  `json:"inDoubt"`
	Resume   string `json:"resume,omitempty"`

	route replay.Route
	rest  []messages.Range
}

func (r replayed) result() command.Result {
	return command.Result{Value: r, Names: []string{r.To}, Table: func(t *command.Table) {
		if r.DryRun {
			t.Line("would replay %s from %s to %s", client.Plural(r.Selected, "record"), r.From, r.To)
			t.Line("%s", r.route)
			return
		}
		t.Line("replayed %d of %s from %s to %s", r.Written, client.Plural(r.Selected, "record"), r.From, r.To)
		if len(r.rest) > 0 {
			t.Line("stopped before offset %d of partition %d; to continue, repeat the command with --resume %s", r.rest[0].Start, r.rest[0].Partition, r.Resume)
		}
	}}
}
