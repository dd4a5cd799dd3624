package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// partitionOffsets are the offsets of a partition that can be asked for.
type partitionOffsets struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     *int64 `json:"start"` // null: not known, because there is no leader to ask
	End       *int64 `json:"end"`
	At        *int64 `json:"at,omitempty"` // the first offset at or after the time that is asked for; the end if there is none
	Records   *int64 `json:"records"`      // from start, or from at, to end: no more than that, for a compacted log has gaps
	Size      *int64 `json:"size"`         // bytes on disk of the largest replica; null: not known
}

func (c *client) topicOffsets() *cobra.Command {
	var at string
	var partitions []int32
	cmd := &cobra.Command{
		Use:   "offsets NAME...",
		Short: "Print the start offset, end offset and size of partitions",
		Long: "Prints the start offset, end offset and size on disk of each partition. With --at it also prints the first\n" +
			"offset at or after a time.",
		Example: "  chronik-server topic offsets orders\n" +
			"  chronik-server topic offsets orders --at -1h\n" +
			"  chronik-server topic offsets orders --at 2026-01-02T15:04:05Z -p 0",
		Args:              command.RangeArgs(1, 0, "a topic name"),
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	command.TextVar(cmd.Flags(), &at, "at", "", "time", "also print the first offset at or after this time: milliseconds, RFC 3339, or -1h")
	command.PartitionsVar(cmd.Flags(), &partitions)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		millis := int64(-1)
		if cmd.Flags().Changed("at") {
			var err error
			if millis, err = command.ParseTime("--at", strings.TrimPrefix(at, "@"), time.Now()); err != nil {
				return err
			}
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			topics, err := c.FindTopics(ctx, names)
			if err != nil {
				return err
			}
			if err := command.CheckPartitions(topics, names, partitions); err != nil {
				return err
			}
			list, err := c.partitionOffsets(ctx, topics, names, partitions, millis)
			if err != nil {
				return err
			}
			return c.Print(offsetsResult(list, millis >= 0))
		})
	}
	return cmd
}

// partitionOffsets asks for the offsets of the given partitions, of all if none is given.
func (c *client) partitionOffsets(ctx context.Context, topics kadm.TopicDetails, names []string, partitions []int32, millis int64) ([]partitionOffsets, error) {
	starts, err := c.Admin.ListStartOffsets(ctx, names...)
	if err = c.AllowPartial(err, "report its start offsets"); err != nil {
		return nil, err
	}
	ends, err := c.Admin.ListEndOffsets(ctx, names...)
	if err = c.AllowPartial(err, "report its end offsets"); err != nil {
		return nil, err
	}
	var timed kadm.ListedOffsets
	if millis >= 0 {
		timed, err = c.Admin.ListOffsetsAfterMilli(ctx, millis, names...)
		if err = c.AllowPartial(err, "look up the timestamp"); err != nil {
			return nil, err
		}
	}
	sizes := c.partitionSizes(ctx, topics, names)
	list := []partitionOffsets{}
	for _, name := range names {
		for _, p := range topics[name].Partitions.Numbers() {
			if len(partitions) > 0 && !slices.Contains(partitions, p) {
				continue
			}
			row := partitionOffsets{
				Topic: name, Partition: p, Start: known(starts, name, p), End: known(ends, name, p), At: known(timed, name, p), Size: sizes[name][p],
			}
			from := row.Start
			if millis >= 0 {
				from = row.At
			}
			if from != nil && row.End != nil {
				n := max(0, *row.End-*from)
				row.Records = &n
			}
			list = append(list, row)
		}
	}
	return list, nil
}

// known returns a listed offset, nil if it could not be learned.
func known(list kadm.ListedOffsets, topic string, p int32) *int64 {
	if o, ok := list.Lookup(topic, p); ok && o.Err == nil {
		return &o.Offset
	}
	return nil
}

// partitionSizes returns how many bytes the largest replica of each partition has on its disk, as far as brokers tell.
func (c *client) partitionSizes(ctx context.Context, topics kadm.TopicDetails, names []string) map[string]map[int32]*int64 {
	var all kadm.TopicsSet
	for _, name := range names {
		all.Add(name, topics[name].Partitions.Numbers()...)
	}
	sizes := map[string]map[int32]*int64{}
	dirs, _ := c.Admin.DescribeAllLogDirs(ctx, all) // sizes on brokers that do not answer are shown as a dash
	for _, broker := range dirs {
		for _, p := range broker.SortedPartitions() {
			if sizes[p.Topic] == nil {
				sizes[p.Topic] = map[int32]*int64{}
			}
			if size := sizes[p.Topic][p.Partition]; !p.IsFuture && (size == nil || *size < p.Size) {
				sizes[p.Topic][p.Partition] = &p.Size
			}
		}
	}
	return sizes
}

func offsetsResult(list []partitionOffsets, timed bool) command.Result {
	r := command.Result{Value: list, Table: func(t *command.Table) {
		columns := []string{"TOPIC", "PARTITION", "START", "END", "RECORDS", "SIZE"}
		if timed {
			columns = slices.Insert(columns, 4, "AT")
		}
		t.Head(columns...)
		for _, o := range list {
			size := "-"
			if o.Size != nil {
				size = command.FormatBytes(*o.Size)
			}
			cells := []any{o.Topic, o.Partition, orUnknown(o.Start), orUnknown(o.End), orUnknown(o.Records), size}
			if timed {
				cells = slices.Insert(cells, 4, any(orUnknown(o.At)))
			}
			t.Row(cells...)
		}
	}}
	for _, o := range list {
		r.Names = append(r.Names, fmt.Sprintf("%s-%d", o.Topic, o.Partition))
	}
	return r
}

// orUnknown is a number, or a dash where it is not known.
func orUnknown(n *int64) string {
	if n == nil {
		return "-"
	}
	return strconv.FormatInt(*n, 10)
}

// truncation is the result of topic truncate for one partition.
type truncation struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start"`
	NewStart  int64  `json:"newStart"`
}

func (c *client) topicTruncate() *cobra.Command {
	var before string
	var partitions []int32
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:   "truncate NAME...",
		Short: "Delete the oldest records of topics",
		Long: "Deletes the records before an offset or a time. Newer records keep their offsets, and the committed offsets of\n" +
			"groups do not change.",
		Example: "  chronik-server topic truncate orders --before 1000 -p 0 --dry-run\n" +
			"  chronik-server topic truncate orders --before @-24h\n" +
			"  chronik-server topic truncate orders --before end --yes",
		Args:              command.RangeArgs(1, 0, "a topic name"),
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	command.TextVar(cmd.Flags(), &before, "before", "", "position", "first record to keep: end (keep none), N, -N (keep the last N), @TIME (milliseconds, RFC 3339 or -1h)")
	command.PartitionsVar(cmd.Flags(), &partitions)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be deleted without deleting it")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if before == "" {
			return command.Usagef("topic truncate needs --before with the first record to keep: end, N, -N or @TIME")
		}
		spec, err := command.ParseOffsetSpec("--before", before, time.Now())
		if err != nil {
			return err
		}
		return c.Run(cmd, true, func(ctx context.Context) error { // a person may think about the answer
			plan, err := c.planTruncation(ctx, names, partitions, spec)
			if err != nil {
				return err
			}
			if dryRun || len(plan) == 0 {
				return c.Print(truncationResult(plan, "would be deleted"))
			}
			if !yes {
				records := int64(0)
				for _, p := range plan {
					records += p.NewStart - p.Start
				}
				if err := c.Confirm(ctx, fmt.Sprintf("delete %s from %s?", command.Plural(records, "record"), command.Plural(len(plan), "partition"))); err != nil {
					return err
				}
			}
			ctx, cancel := context.WithTimeout(ctx, c.Timeout)
			defer cancel()
			return c.truncate(ctx, plan)
		})
	}
	return cmd
}

// planTruncation finds where each partition is to begin; partitions that lose nothing are left out.
func (c *client) planTruncation(ctx context.Context, names []string, partitions []int32, spec command.OffsetSpec) ([]truncation, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	topics, err := c.FindTopics(ctx, names)
	if err != nil {
		return nil, err
	}
	if err := command.CheckPartitions(topics, names, partitions); err != nil {
		return nil, err
	}
	millis := int64(-1)
	if spec.Kind == command.AtTime {
		millis = spec.N
	}
	list, err := c.partitionOffsets(ctx, topics, names, partitions, millis)
	if err != nil {
		return nil, err
	}
	var dated kadm.ListedOffsets
	if spec.Kind == command.AtTime {
		dated, _ = c.Admin.ListMaxTimestampOffsets(ctx, names...) // an old broker cannot tell
	}
	plan := []truncation{}
	for _, o := range list {
		if at := known(dated, o.Topic, o.Partition); at != nil && *at < 0 {
			continue // no record has a timestamp, so none is known to be older
		}
		if o.Start == nil || o.End == nil || millis >= 0 && o.At == nil {
			return nil, fmt.Errorf("cannot truncate %s-%d: it has no leader; 'chronik-server cluster status' shows which node is down, and -p can exclude the partition", o.Topic, o.Partition)
		}
		if spec.Kind == command.AtOffset && spec.N > *o.End {
			return nil, fmt.Errorf("cannot truncate %s-%d before offset %d: its end offset is %d", o.Topic, o.Partition, spec.N, *o.End)
		}
		at := int64(0)
		if o.At != nil {
			at = *o.At
		}
		if to := spec.Resolve(*o.Start, *o.End, at); to > *o.Start {
			plan = append(plan, truncation{o.Topic, o.Partition, *o.Start, to})
		}
	}
	return plan, nil
}

func (c *client) truncate(ctx context.Context, plan []truncation) error {
	var offsets kadm.Offsets
	for _, p := range plan {
		offsets.Add(kadm.Offset{Topic: p.Topic, Partition: p.Partition, At: p.NewStart})
	}
	answers, err := c.Admin.DeleteRecords(ctx, offsets)
	if err = c.AllowPartial(err, "delete records"); err != nil {
		return err
	}
	done := []truncation{}
	var failed error
	for _, p := range plan {
		a, err := answers.On(p.Topic, p.Partition, nil)
		if err == nil {
			err = a.Err
		}
		if err != nil {
			failed = c.Failf("cannot truncate %s-%d: %s", p.Topic, p.Partition, c.KafkaErrorText(err, ""))
			continue
		}
		p.NewStart = a.LowWatermark
		done = append(done, p)
	}
	if len(done) == 0 && failed != nil && c.Format == "table" {
		return failed // what was refused is told
	}
	return errors.Join(c.Print(truncationResult(done, "deleted")), failed)
}

func truncationResult(list []truncation, what string) command.Result {
	r := command.Result{Value: list, Table: func(t *command.Table) {
		if len(list) == 0 {
			t.Line("no records to delete")
			return
		}
		for _, p := range list {
			t.Line("%s-%d: %s %s, new start offset %d", p.Topic, p.Partition, command.Plural(p.NewStart-p.Start, "record"), what, p.NewStart)
		}
	}}
	for _, p := range list {
		r.Names = append(r.Names, fmt.Sprintf("%s-%d", p.Topic, p.Partition))
	}
	return r
}
