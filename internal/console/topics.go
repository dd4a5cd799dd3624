package console

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/console/monitor"
)

func isInternal(t *monitor.Topic) bool { return t.Internal }

func (r *request) topics() (any, error) {
	sample, err := r.monitor.Topics.Get(r.ctx)
	if err != nil {
		return nil, err
	}
	rows := sample.Select(r.get("q"), r.get("sort"))
	if !r.form.Has("internal") {
		rows = slices.DeleteFunc(rows, isInternal)
	}
	return paginate(r, rows), nil
}

// topicPage is what the tabs of a topic share.
type topicPage struct {
	Tab     string
	Detail  kadm.TopicDetail
	Summary *monitor.Topic // nil until the topic has been sampled
}

func (r *request) topicPage(tab string) (p topicPage, err error) {
	p.Tab = tab
	if p.Detail, err = client.DescribeTopic(r.ctx, r.kafka, r.topic); err != nil {
		return p, err
	}
	sample := optional(r, r.monitor.Topics)
	if sample != nil && sample.Find(r.topic).Name == "" { // it has just been created
		r.monitor.Invalidate()
		sample = optional(r, r.monitor.Topics)
	}
	if sample != nil && sample.Find(r.topic).Name != "" {
		p.Summary = sample.Find(r.topic)
	}
	return p, nil
}

type partitionsPage struct {
	topicPage
	list[partitionRow]
	Groups []*monitor.Group
	Tiered bool
}

type partitionRow struct {
	kadm.PartitionDetail
	Offsets client.Offsets
	Tier    *client.TierUsage // nil if it is not known
}

// InSync reports whether a replica is in the ISR.
func (p partitionRow) InSync(node int32) bool { return slices.Contains(p.ISR, node) }

func (r *request) partitions() (any, error) {
	t, err := r.topicPage("partitions")
	if err != nil {
		return nil, err
	}
	p := partitionsPage{topicPage: t}
	if sample := optional(r, r.monitor.Groups); sample != nil {
		p.Groups = head(sample.Of(r.topic), 10)
	}
	cl := client.Topics{Admin: r.admin, AllowPartial: client.IgnoreFailures, SkipSizes: t.Summary == nil || t.Summary.Size < 0}
	offsets, err := cl.Offsets(r.ctx, kadm.TopicDetails{r.topic: t.Detail}, []string{r.topic}, nil, -1)
	rows := make([]partitionRow, len(offsets))
	usage, tiered := r.tierUsage(t.Detail)
	for i, o := range offsets {
		rows[i] = partitionRow{PartitionDetail: t.Detail.Partitions[o.Partition], Offsets: o}
		if u, ok := usage[o.Partition]; ok {
			rows[i].Tier = &u
		}
	}
	p.list, p.Tiered = paginate(r, rows), tiered
	return p, err
}

func (r *request) tierUsage(t kadm.TopicDetail) (usage map[int32]client.TierUsage, tiered bool) {
	ctx, cancel := context.WithTimeout(r.ctx, optionalPatience)
	defer cancel()
	if tiered = client.IsTiered(ctx, r.admin, t.Topic); tiered {
		usage, _ = client.DescribeTier(ctx, r.kafka, t) // the page shows missing partitions as unknown
	}
	return usage, tiered
}

func (r *request) createTopic() (outcome, error) {
	partitions, errPartitions := r.number("partitions", 1, math.MaxInt32)
	replicas, errReplicas := r.number("replicas", 1, math.MaxInt16)
	if err := cmp.Or(errPartitions, errReplicas); err != nil {
		return outcome{}, err
	}
	settings, err := r.pairs("settings")
	if err != nil {
		return outcome{}, err
	}
	configs := map[string]*string{}
	for _, s := range settings {
		value, err := client.WithoutUnit(s.name, strings.TrimSpace(s.value))
		if err != nil {
			return outcome{}, err
		}
		configs[s.name] = &value
	}
	name := r.get("name")
	created, err := r.admin.CreateTopic(r.ctx, int32(partitions), int16(replicas), configs, name)
	return outcome{Notice: "Created topic " + name, Location: r.server.view.URL("/topics/" + name)}, client.WithMessage(err, created.ErrMessage)
}

func (r *request) addPartitions() (outcome, error) {
	total, err := r.number("total", 1, math.MaxInt32)
	if err != nil {
		return outcome{}, err
	}
	if err := r.confirm(r.topic, "Add partitions", "Keys will map to different partitions, and partitions cannot be removed."); err != nil {
		return outcome{}, err
	}
	results, err := r.admin.UpdatePartitions(r.ctx, int(total), r.topic)
	return noticef("%s now has %d partitions", r.topic, total), cmp.Or(err, client.WithMessage(results[r.topic].Err, results[r.topic].ErrMessage))
}

func (r *request) truncateTopic() (outcome, error) {
	plan, err := confirmPlan(r, r.topic, r.previewTruncation)
	if err != nil {
		return outcome{}, err
	}
	results, err := client.Topics{Admin: r.admin}.Truncate(r.ctx, plan)
	return noticef("Truncated %s", r.topic), cmp.Or(err, results.Error())
}

func (r *request) previewTruncation(c *confirmation) ([]client.Truncation, error) {
	before, errBefore := r.position("before", "")
	partitions, errPartitions := r.partitionList()
	detail, errTopic := client.DescribeTopic(r.ctx, r.kafka, r.topic)
	if err := cmp.Or(errBefore, errPartitions, errTopic); err != nil {
		return nil, err
	}
	cl := client.Topics{Admin: r.admin, AllowPartial: client.AllowPartial, SkipSizes: true}
	plan, err := cl.PlanTruncation(r.ctx, kadm.TopicDetails{r.topic: detail}, []string{r.topic}, partitions, before)
	if len(plan) == 0 {
		return nil, cmp.Or(err, client.Invalidf("these partitions have no records before that position"))
	}
	var records int64
	for _, p := range plan {
		records += p.NewStart - p.Start
		c.Changes = append(c.Changes, offsetChange{p.Topic, p.Partition, &p.Start, p.NewStart})
	}
	c.Button, c.Warning = "Delete records", fmt.Sprintf("This permanently deletes %s.", client.Plural(records, "record"))
	return plan, nil
}

func (r *request) deleteTopic() (outcome, error) {
	if err := r.confirm(r.topic, "Delete topic", "This permanently deletes the topic and all its records."); err != nil {
		return outcome{}, err
	}
	deleted, err := r.admin.DeleteTopic(r.ctx, r.topic)
	return outcome{Notice: "Deleted topic " + r.topic, Location: r.server.view.URL("/topics")}, client.WithMessage(err, deleted.ErrMessage)
}
