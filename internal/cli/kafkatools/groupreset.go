package kafkatools

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
)

func (t *consumerGroups) addResetFlags() {
	flags := t.cmd.Flags()
	flags.StringArrayVar(&t.topics, "topic", nil, "reset this `topic` or topic:partition,...; repeatable")
	flags.Bool("all-topics", false, "reset all partitions that have a committed offset")
	flags.Bool("to-earliest", false, "reset to the log start offset")
	flags.Bool("to-latest", false, "reset to the end offset")
	flags.Bool("to-current", false, "keep the committed offsets, and use the end offset where there is none")
	flags.Int64("to-offset", 0, "reset to this `offset`")
	flags.Int64("shift-by", 0, "move the offsets by `n`, which may be negative")
	flags.String("to-datetime", "", "reset to this `time`, such as 2026-01-02T15:04:05.000")
	flags.String("by-duration", "", "reset to this `duration` ago, such as P1DT2H30M")
	flags.Bool("execute", false, "commit the new offsets")
	flags.Bool("dry-run", false, "only show the new offsets (the default)")
}

// isoDuration matches the durations of ISO 8601 that Java accepts.
var isoDuration = regexp.MustCompile(`^p(\d+d)?(?:t(\d+h)?(\d+m)?([\d.]+s)?)?$`)

func (t *consumerGroups) parseReset(now time.Time) (r groups.Reset, err error) {
	target, err := t.oneOf("to-earliest", "to-latest", "to-current", "to-offset", "shift-by", "to-datetime", "by-duration")
	_, scopeErr := t.oneOf("topic", "all-topics")
	if err := cmp.Or(err, scopeErr, t.excludes("execute", "dry-run")); err != nil {
		return r, err
	}
	if r.Partitions, err = parsePartitions(t.topics); err != nil {
		return r, err
	}
	switch value := t.cmd.Flag(target).Value.String(); target {
	case "to-earliest":
		r.Mode = groups.ToEarliest
	case "to-latest":
		r.Mode = groups.ToLatest
	case "to-offset":
		r.Mode = groups.ToOffset
		r.N, err = t.cmd.Flags().GetInt64(target)
	case "to-current":
		r.Mode = groups.ToCurrent
	case "shift-by":
		r.Mode = groups.ShiftBy
		r.N, err = t.cmd.Flags().GetInt64(target)
	case "to-datetime":
		r.Mode = groups.ToTime
		r.N, err = client.ParseTime("--to-datetime", value, now)
	case "by-duration":
		span, err := client.ParseSpan(isoDuration.ReplaceAllString(strings.ToLower(value), "$1$2$3$4"))
		if err != nil || span < 0 {
			return r, command.Usagef("--by-duration %s: expected a duration such as P1DT2H30M", value)
		}
		r.Mode, r.N = groups.ToTime, max(0, now.Add(-span).UnixMilli())
	}
	return r, err
}

// parsePartitions reads arguments of the forms "topic" and "topic:0,1".
func parsePartitions(args []string) (kadm.TopicsSet, error) {
	var set kadm.TopicsSet
	for _, arg := range args {
		topic, list, ok := strings.Cut(arg, ":")
		if set.Add(topic); !ok || slices.Contains(args, topic) {
			continue
		}
		for item := range strings.SplitSeq(list, ",") {
			p, err := strconv.ParseUint(item, 10, 31)
			if err != nil {
				return nil, command.Usagef("--topic %s: expected partition numbers, as in %s:0,1", arg, topic)
			}
			set.Add(topic, int32(p))
		}
	}
	return set, nil
}

func (t *consumerGroups) reset(ctx context.Context, r groups.Reset) (failed error) {
	if !t.given("execute", "dry-run") {
		t.Warn("nothing is changed without --execute")
	}
	rows := [][]any{{"GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"}}
	for _, group := range t.names {
		plan, err := t.client.PlanReset(ctx, group, r)
		if err == nil && t.given("execute") {
			err = t.client.ApplyReset(ctx, group, plan)
		}
		if err != nil && !errors.Is(err, groups.ErrNoOffsets) {
			failed = t.Failf("cannot reset group %s: %v", group, t.Explain(err))
			continue
		}
		t.Warn(plan.Notes...)
		for _, c := range plan.Changes {
			if c.Err != nil {
				failed = t.Failf("cannot reset %s-%d of group %s: %v", c.Topic, c.Partition, group, t.Explain(c.Err))
				continue
			}
			rows = append(rows, []any{group, c.Topic, c.Partition, c.New})
		}
	}
	t.printTable([]int{15, 15, 10}, rows)
	return failed
}
