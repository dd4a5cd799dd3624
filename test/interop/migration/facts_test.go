//go:build migration && linux

package migration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// facts is what clients can observe of a cluster, apart from leaders and their epochs.
type facts map[string]string

// observer collects facts, and the errors that make them incomplete.
type observer struct {
	*workload
	facts facts
	err   error
}

// observe returns the facts once two complete observations agree.
func (c *cluster) observe() (last facts) {
	c.t.Helper()
	wait.For(c.t, "stable facts", func() error {
		o := &observer{workload: c.workload(""), facts: facts{}}
		defer o.k.Close()
		o.topics()
		o.configs(kmsg.ConfigResourceTypeBroker, "")
		o.configs(kmsg.ConfigResourceTypeBroker, "1")
		o.groups()
		o.transactions()
		o.aclsAndQuotas()
		o.users()
		if o.err == nil && !maps.Equal(last, o.facts) {
			o.err = fmt.Errorf("still changing: %v", last.differences(o.facts))
		}
		last = o.facts
		return o.err
	})
	return last
}

// differences returns the names of the facts that differ.
func (f facts) differences(other facts) []string {
	all := maps.Clone(other)
	maps.Copy(all, f)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return f[name] == other[name] })
}

// expect compares the cluster with earlier facts. A configuration may differ if the report names it.
func (c *cluster) expect(want facts, report string) {
	c.t.Helper()
	got := c.observe()
	for _, name := range want.differences(got) {
		switch path := strings.Split(name, "/"); {
		case path[0] == "default" && (got[name] == "" || want[name] == ""): // only one of the brokers has the property
		case c.explains != nil && c.explains(name, got[name], want[name]):
		case path[0] == "default" && reports(report, "changed", path[1]), path[0] == "config" && reports(report, path[2], path[3]):
			c.t.Logf("as reported, %s is %s, was %s", name, got[name], want[name])
		default:
			c.t.Errorf("%s is %s, was %s", name, got[name], want[name])
		}
	}
	c.t.Logf("compared %d facts", len(want))
}

// reports returns whether a line of a report has both texts, and is not about something that was kept.
func reports(report, a, b string) bool {
	return slices.ContainsFunc(strings.Split(report, "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "kept") && strings.Contains(line, a) && strings.Contains(line, b)
	})
}

func (o *observer) ok(errs ...error) bool {
	err := errors.Join(errs...)
	o.err = errors.Join(o.err, err)
	return err == nil
}

func (o *observer) add(value any, format string, args ...any) {
	text, err := json.Marshal(value)
	o.ok(err)
	o.facts[fmt.Sprintf(format, args...)] = string(text)
}

// addFields adds each field of a value as a separate fact. The order of lists is ignored.
func (o *observer) addFields(value any, name string) {
	text, err := json.Marshal(value)
	var tree any
	o.ok(err, json.Unmarshal(text, &tree))
	switch tree := tree.(type) {
	case nil:
	case map[string]any:
		for key, field := range tree {
			o.addFields(field, name+"/"+key)
		}
	case []any:
		slices.SortFunc(tree, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		if strings.ContainsRune(string(text), '{') {
			for i, item := range tree {
				o.addFields(item, fmt.Sprint(name, "/", i))
			}
		} else if len(tree) > 0 {
			o.add(tree, "%s", name)
		}
	default:
		o.add(tree, "%s", name)
	}
}

func (o *observer) topics() {
	m, err := o.adm.Metadata(o.ctx)
	o.ok(err, m.Topics.Error())
	o.add(m.Cluster, "cluster/id")
	o.add(m.Brokers.NodeIDs(), "cluster/brokers")
	for name, topic := range m.Topics {
		if name == "__raft_metadata" {
			continue
		}
		o.add(topic.ID, "topic/%s/id", name)
		for _, p := range topic.Partitions {
			o.add(p.Replicas, "topic/%s/%d/replicas", name, p.Partition)
		}
		o.configs(kmsg.ConfigResourceTypeTopic, name)
		if !topic.IsInternal {
			o.offsets(name)
			o.records(name)
		}
	}
}

func (o *observer) offsets(topic string) {
	queries := map[string]func(context.Context, ...string) (kadm.ListedOffsets, error){
		"start": o.adm.ListStartOffsets, "end": o.adm.ListEndOffsets, "stable": o.adm.ListCommittedOffsets,
	}
	for _, after := range []time.Duration{0, 61 * time.Second, 182 * time.Second, 6 * time.Minute, time.Hour} {
		if strings.HasSuffix(topic, trimmed) && after < 3*time.Minute {
			continue // Kafka finds no offset for a deleted record's time until it has removed the segment
		}
		queries[after.String()] = func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return o.adm.ListOffsetsAfterMilli(ctx, origin.Add(after).UnixMilli(), topics...)
		}
	}
	for name, query := range queries {
		listed, err := query(o.ctx, topic)
		o.ok(err, listed.Error())
		listed.Each(func(l kadm.ListedOffset) {
			o.add([]int64{l.Offset, l.Timestamp}, "offset/%s/%d/%s", topic, l.Partition, name)
		})
	}
}

func (o *observer) records(topic string) {
	for name, level := range map[string]kgo.IsolationLevel{"committed": kgo.ReadCommitted(), "uncommitted": kgo.ReadUncommitted()} {
		records, err := o.read(topic, level)
		o.ok(err)
		for _, r := range records {
			o.add([]any{r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli(), fmt.Sprint(r.Attrs), r.ProducerID, r.ProducerEpoch, r.LeaderEpoch},
				"record/%s/%d/%d/%s", topic, r.Partition, r.Offset, name)
		}
	}
}

// read returns the records and markers of a topic that are visible at an isolation level.
func (w *workload) read(topic string, level kgo.IsolationLevel) (records []*kgo.Record, err error) {
	ctx, cancel := context.WithTimeout(w.ctx, 30*time.Second)
	defer cancel()
	listEnds := w.adm.ListEndOffsets
	if level == kgo.ReadCommitted() {
		listEnds = w.adm.ListCommittedOffsets
	}
	starts, startErr := w.adm.ListStartOffsets(ctx, topic)
	ends, endErr := listEnds(ctx, topic)
	if err := errors.Join(startErr, endErr, starts.Error(), ends.Error()); err != nil {
		return nil, err
	}
	unread := ends[topic]
	maps.DeleteFunc(unread, func(p int32, end kadm.ListedOffset) bool { return end.Offset == starts[topic][p].Offset })
	k := w.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level), kgo.KeepControlRecords())
	defer k.Close()
	for len(unread) > 0 {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("read %s: %w", topic, err)
		}
		for r := range fetches.RecordsAll() {
			if records = append(records, r); r.Offset+1 >= unread[r.Partition].Offset {
				delete(unread, r.Partition)
			}
		}
	}
	return records, nil
}

// configs adds the dynamic configuration of a resource, and the defaults that apply to one topic.
func (o *observer) configs(kind kmsg.ConfigResourceType, resource string) {
	req := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: resource}}}
	resp, err := req.RequestWith(o.ctx, o.k)
	if !o.ok(err) || !o.ok(kerr.ErrorForCode(resp.Resources[0].ErrorCode)) {
		return
	}
	for _, c := range resp.Resources[0].Configs {
		if c.Source != kmsg.ConfigSourceDefaultConfig && c.Source != kmsg.ConfigSourceStaticBrokerConfig {
			if kind != kmsg.ConfigResourceTypeTopic || c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				o.add(c.Value, "config/%s/%s/%s", kind, resource, c.Name)
			}
		}
		if resource == orders {
			o.add(c.Value, "default/%s", c.Name)
		}
	}
}

func (o *observer) groups() {
	listed, err := o.adm.ListGroups(o.ctx)
	o.ok(err)
	for name, g := range listed {
		o.add([]string{g.State, g.ProtocolType}, "group/%s", name)
		var describe kmsg.Request = &kmsg.DescribeGroupsRequest{Groups: []string{name}}
		switch strings.ToLower(g.GroupType) {
		case "consumer":
			describe = &kmsg.ConsumerGroupDescribeRequest{Groups: []string{name}}
		case "streams":
			describe = &kmsg.StreamsGroupDescribeRequest{Groups: []string{name}}
		case "share":
			describe = &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{name}}
		}
		described, err := o.coordinator(name).Request(o.ctx, describe)
		if o.ok(err) {
			described.SetVersion(0)
			o.addFields(described, "group/"+name)
		}
		if strings.EqualFold(g.GroupType, "share") {
			o.configs(kmsg.ConfigResourceTypeGroupConfig, name)
			o.shareOffsets(name)
			continue
		}
		o.groupOffsets(name)
	}
}

func (o *observer) groupOffsets(group string) {
	offsets, err := o.adm.FetchOffsets(o.ctx, group)
	o.ok(err, offsets.Error())
	offsets.Each(func(r kadm.OffsetResponse) {
		o.add([]any{r.At, r.LeaderEpoch, r.Metadata}, "group/%s/offset/%s/%d", group, r.Topic, r.Partition)
	})
}

func (o *observer) shareOffsets(group string) {
	req := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	resp, err := req.RequestWith(o.ctx, o.coordinator(group))
	if !o.ok(err) || !o.ok(kerr.ErrorForCode(resp.Groups[0].ErrorCode)) {
		return
	}
	for _, topic := range resp.Groups[0].Topics {
		for _, p := range topic.Partitions {
			o.ok(kerr.ErrorForCode(p.ErrorCode))
			o.add([]int64{p.StartOffset, p.Lag}, "group/%s/offset/%s/%d", group, topic.Topic, p.Partition)
		}
	}
}

func (o *observer) transactions() {
	described, err := o.adm.DescribeTransactions(o.ctx)
	o.ok(err)
	for id, txn := range described {
		o.ok(txn.Err)
		o.add([]any{txn.State, txn.TimeoutMillis, txn.StartTimestamp, txn.ProducerID, txn.ProducerEpoch, txn.Topics.Sorted()}, "transaction/%s", id)
	}
	producers, err := o.adm.DescribeProducers(o.ctx, kadm.TopicsSet{ledger: {0: {}}})
	o.ok(err)
	producers.EachProducer(func(p kadm.DescribedProducer) {
		p.Leader = 0
		o.add(p, "producer/%d", p.ProducerID)
	})
}

func (o *observer) aclsAndQuotas() {
	filter := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations(kadm.OpAny).Allow().AllowHosts().Deny().DenyHosts()
	results, err := o.adm.DescribeACLs(o.ctx, filter)
	o.ok(err)
	for _, result := range results {
		o.ok(result.Err)
		for _, acl := range result.Described {
			o.add(true, "acl/%v", acl)
		}
	}
	quotas, err := o.adm.DescribeClientQuotas(o.ctx, false, nil)
	o.ok(err)
	for _, q := range quotas {
		slices.SortFunc(q.Entity, func(a, b kadm.ClientQuotaEntityComponent) int { return strings.Compare(a.Type, b.Type) })
		o.add(q.Values, "quota/%s", q.Entity)
	}
}

func (o *observer) users() {
	if !o.release.hasSCRAM() {
		return
	}
	users, err := o.adm.DescribeUserSCRAMs(o.ctx)
	o.ok(err)
	for name, user := range users {
		o.add(user.CredInfos, "user/%s", name)
		auth := scram.Auth{User: name, Pass: password}
		mechanism := auth.AsSha256Mechanism()
		if user.CredInfos[0].Mechanism == kadm.ScramSha512 {
			mechanism = auth.AsSha512Mechanism()
		}
		k := o.client(kgo.SeedBrokers(o.nodes[0].SpareAddr), kgo.SASL(mechanism))
		visible, err := kadm.NewClient(k).ListTopics(o.ctx)
		k.Close()
		o.ok(err)
		o.add(visible.Names(), "user/%s/topics", name)
	}
}
