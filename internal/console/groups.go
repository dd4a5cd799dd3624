package console

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/console/monitor"
)

func (r *request) groupClient() groups.Client {
	return groups.Client{Kafka: r.kafka, Admin: r.admin, AllowPartial: client.AllowPartial}
}

type groupsPage struct {
	list[*monitor.Group]
	Incomplete bool
}

func (r *request) groups() (any, error) {
	sample, err := r.monitor.Groups.Get(r.ctx)
	if err != nil {
		return nil, err
	}
	return r.groupsPage(sample, sample.Select(r.get("q"), r.get("sort"))), nil
}

type topicGroupsPage struct {
	topicPage
	groupsPage
}

// topicGroups lists the groups of a topic, each with its lag on that topic alone.
func (r *request) topicGroups() (any, error) {
	t, errTopic := r.topicPage("groups")
	sample, errSample := r.monitor.Groups.Get(r.ctx)
	if err := cmp.Or(errTopic, errSample); err != nil {
		return nil, err
	}
	return topicGroupsPage{t, r.groupsPage(sample, sample.Of(r.topic))}, nil
}

func (r *request) groupsPage(sample *monitor.Groups, rows []*monitor.Group) groupsPage {
	return groupsPage{paginate(r, rows), sample.Incomplete || r.lacksCoordinators("__consumer_offsets")}
}

// lacksCoordinators reports whether an internal topic has leaderless partitions, whose entries a list omits silently.
func (r *request) lacksCoordinators(topic string) bool {
	sample := optional(r, r.monitor.Topics)
	return sample != nil && sample.Find(topic).Leaderless > 0
}

type groupPage struct {
	groups.Description
	list[groups.Partition]
	Sampled *monitor.Group
	Verdict verdict
	LagSum  monitor.Sum
	MaxLag  int64

	DeadLetterTopic string // of a share group
}

func (r *request) group() (any, error) {
	client := r.groupClient()
	described, err := client.Describe(r.ctx, r.form.Get("id"))
	if err == nil {
		err = client.AddLag(r.ctx, described)
	}
	if err == nil {
		err = described[0].Err
	}
	if err != nil {
		return nil, err
	}
	p := groupPage{Description: described[0], Sampled: &monitor.Group{}}
	client.AddDivergence(r.ctx, &p.Description)
	client.AddLagSeconds(r.ctx, &p.Description)
	if sample := optional(r, r.monitor.Groups); sample != nil {
		p.Sampled = sample.Find(p.Name)
	}
	if p.Type == groups.Share {
		p.DeadLetterTopic = r.deadLetterTopic(p.Name)
	}
	p.LagSum = monitor.LagOf(p.Partitions)
	order, reversed := strings.CutPrefix(r.get("sort"), "-")
	if order == "lag" {
		slices.SortStableFunc(p.Partitions, func(a, b groups.Partition) int { return cmp.Compare(lagOf(b), lagOf(a)) })
	}
	if reversed {
		slices.Reverse(p.Partitions)
	}
	p.list, p.Verdict, p.MaxLag = paginate(r, p.Partitions), judgeGroup(p.Description, p.Sampled), lagOf(mostLagging(p.Partitions))
	return p, nil
}

// deadLetterTopic returns "" if the group has none, or if the user may not describe its configuration.
func (r *request) deadLetterTopic(group string) string {
	entries, _ := client.DescribeConfigs(r.ctx, r.kafka, kmsg.ConfigResourceTypeGroupConfig, group, []string{"errors.deadletterqueue.topic.name"})
	if len(entries) == 0 || entries[0].Value == nil {
		return ""
	}
	return *entries[0].Value
}

func (r *request) resetGroup() (outcome, error) {
	id := r.form.Get("id")
	plan, err := confirmPlan(r, id, r.previewReset)
	if err == nil {
		err = r.groupClient().ApplyReset(r.ctx, id, plan)
	}
	if err != nil {
		return outcome{}, err
	}
	failed := slices.DeleteFunc(slices.Clone(plan.Changes), func(c groups.Change) bool { return c.Err == nil })
	if len(failed) > 0 {
		cause := explain(failed[0].Err)
		return outcome{}, statusErrorf(cause.Status, "%d of %s not reset: %s", len(failed), client.Plural(len(plan.Changes), "partition"), cause.Message)
	}
	return noticef("Reset the offsets of %s", client.Plural(len(plan.Changes), "partition")), nil
}

func (r *request) previewReset(c *confirmation) (groups.Plan, error) {
	reset, err := r.parseReset()
	if err != nil {
		return groups.Plan{}, err
	}
	plan, err := r.groupClient().PlanReset(r.ctx, r.form.Get("id"), reset)
	if len(plan.Changes) == 0 {
		return plan, cmp.Or(err, client.Invalidf("the group has no committed offsets in these partitions"))
	}
	var skipped, repeated int64
	for _, change := range plan.Changes {
		c.Changes = append(c.Changes, offsetChange{change.Topic, change.Partition, change.Committed, change.New})
		if change.Committed != nil {
			skipped += max(0, change.New-*change.Committed)
			repeated += max(0, *change.Committed-change.New)
		}
	}
	c.Button, c.Notes = "Reset offsets", head(plan.Notes, 5)
	c.Warning = fmt.Sprintf("The group will skip %s and read %s again.", client.Plural(skipped, "record"), client.Plural(repeated, "record"))
	if plan.Share {
		c.Warning += " It also forgets which later records were acknowledged."
	}
	return plan, nil
}

func (r *request) parseReset() (reset groups.Reset, err error) {
	partitions, err := r.partitionList()
	switch topic := r.get("topic"); {
	case err != nil:
		return reset, err
	case topic != "":
		reset.Partitions.Add(topic, partitions...)
	case len(partitions) > 0:
		return reset, client.Invalidf("enter the topic of these partitions")
	}
	modes := map[string]groups.Mode{
		"earliest": groups.ToEarliest, "latest": groups.ToLatest, "time": groups.ToTime, "offset": groups.ToOffset, "shift": groups.ShiftBy,
	}
	mode, ok := modes[r.get("to")]
	switch reset.Mode = mode; {
	case !ok:
		err = client.Invalidf("select where to reset the offsets to")
	case mode == groups.ToTime:
		reset.N, err = parseTime(r.get("value"), time.Now())
	case mode == groups.ToOffset || mode == groups.ShiftBy:
		if reset.N, err = strconv.ParseInt(ungroup(r.get("value")), 10, 64); err != nil {
			err = client.Invalidf("enter a whole number as the value")
		}
	}
	return reset, err
}

func (r *request) deleteGroup() (outcome, error) {
	id := r.form.Get("id")
	if err := r.confirm(id, "Delete group", "This permanently deletes the group and its committed offsets."); err != nil {
		return outcome{}, err
	}
	failed, err := r.groupClient().Delete(r.ctx, []string{id}, false)
	if errors.Is(failed[id], kerr.NonEmptyGroup) {
		err = client.Invalidf("the group has members; stop them first")
	}
	return outcome{Notice: "Deleted group " + id, Location: r.server.view.URL("/groups")}, cmp.Or(err, failed[id])
}
