//go:build migration && linux

package migration

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	batches "github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/kafka"
)

// These topics are written while the destination's nodes are killed.
const (
	events = "events"
	table  = "table" // compacted
)

func TestMirrorCopy(t *testing.T) {
	forEachSource(t, func(t *testing.T, m *mirrored) {
		w := m.source.workload("")
		w.create(events, 3)
		w.create(table, 1, "cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0")
		m.source.workload("").start()
		m.create("--acls", "--quotas")
		stop := m.source.writeEvents()
		for i, n := range m.destination.nodes {
			m.awaitMoreEvents(n)
			n.Kill9()
			copied := m.awaitMoreEvents(m.destination.nodes[(i+1)%3])
			for p, o := range copied[events] {
				o.At--
				copied[events][p] = o
			}
			if i == 0 { // the later nodes are compared without a deletion, which could hide a difference
				deleted, err := w.adm.DeleteRecords(w.ctx, copied)
				check(t, errors.Join(err, deleted.Error()))
			}
			m.destination.startChronikNode(n, m.flags...)
			m.destination.awaitReplicas()
		}
		stop()

		m.expectSameBatches(events, orders, trimmed, recreated, ledger, prepared)
		m.expectSameTables(table, compacted)
		m.awaitOffsetsHeldByTransaction()
		w.finishTransaction()
		m.expectSameMetadata()
		if described := m.run("describe"); !strings.Contains(described, "alice") {
			t.Errorf("the missing SCRAM user is not listed:\n%s", described)
		}
		m.run("verify")
	})
}

// awaitOffsetsHeldByTransaction waits until the mirror reports that the workload's open transaction holds the group
// offsets back.
func (m *mirrored) awaitOffsetsHeldByTransaction() {
	m.t.Helper()
	wait.For(m.t, "the note about the open transaction", func() error {
		described := m.run("describe")
		if !strings.Contains(described, "offsets-held: topic "+ledger) || !strings.Contains(described, "open transaction") {
			return errors.New(described)
		}
		return nil
	})
}

// writeEvents starts a transactional producer for each codec. They abort every third transaction.
func (c *cluster) writeEvents() (stop func()) {
	var producers []*kgo.Client
	for i, codec := range codecs {
		producers = append(producers, c.client(kgo.TransactionalID(fmt.Sprint("events-", i)), kgo.ProducerBatchCompression(codec), kgo.ManualFlushing()))
	}
	n := 0
	return repeat(c.t, func() {
		n++
		k, value := producers[n%len(producers)], fmt.Appendf(nil, "%0300d", n)
		row := &kgo.Record{Topic: table, Key: fmt.Append(nil, n%17), Value: value}
		if n%7 == 0 {
			row.Value = nil
		}
		err := k.BeginTransaction()
		produced := kgo.AbortingFirstErrPromise(k)
		k.Produce(c.ctx, row, produced.Promise())
		for i := range int32(9) {
			k.Produce(c.ctx, &kgo.Record{Topic: events, Partition: i % 3, Value: value}, produced.Promise())
		}
		if err = errors.Join(err, k.Flush(c.ctx), produced.Err(), k.EndTransaction(c.ctx, n%3 != 0)); err != nil && c.ctx.Err() == nil {
			c.t.Errorf("transaction %d: %v", n, err)
		}
	})
}

// awaitMoreEvents waits until the copy has events that are not yet written, and returns its end offsets.
func (m *mirrored) awaitMoreEvents(through *kafka.Node) (copied kadm.Offsets) {
	m.t.Helper()
	source, destination := kadm.NewClient(m.source.client()), kadm.NewClient(m.destination.client(kgo.SeedBrokers(through.Addr)))
	defer source.Close()
	defer destination.Close()
	before, err := source.ListEndOffsets(m.source.ctx, events)
	check(m.t, errors.Join(err, before.Error()))
	wait.For(m.t, "more events", func() error {
		ends, err := destination.ListEndOffsets(m.source.ctx, events)
		for p, b := range before[events] {
			if end := ends[events][p]; end.Offset < b.Offset+100 {
				return fmt.Errorf("%+v, error %v", end, err)
			}
		}
		copied = ends.Offsets()
		return nil
	})
	return copied
}

// replica is what a consumer can fetch from one node's replica of a partition.
type replica struct {
	start, stable, end int64
	batches            []batches.Batch
}

// fetchReplicas reads a partition from each node, starting at an offset.
func (c *cluster) fetchReplicas(topic string, partition int32, from int64) (replicas []replica, _ error) {
	k := c.client(kgo.MaxVersions(kversion.V2_8_0())) // topics by name
	defer k.Close()
	for _, n := range c.nodes {
		var r replica
		for next, first := from, true; first || next < r.end; first = false {
			req, wanted := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
			wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = partition, next, 1<<20
			req.Rack = rack
			req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
			resp, err := req.RequestWith(c.ctx, k.Broker(n.ID))
			if err != nil {
				return nil, err
			}
			p := resp.Topics[0].Partitions[0]
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("node %d: %w", n.ID, err)
			}
			r.start, r.stable, r.end = p.LogStartOffset, p.LastStableOffset, p.HighWatermark
			for b, rest, err := batches.Next(p.RecordBatches); err == nil; b, rest, err = batches.Next(rest) {
				r.batches, next = append(r.batches, b), b.LastOffset()+1
			}
		}
		replicas = append(replicas, r)
	}
	return replicas, nil
}

func (r replica) String() string {
	return fmt.Sprintf("%d batches from %d to %d, stable at %d", len(r.batches), r.start, r.end, r.stable)
}

// expectSameBatches compares the offsets and the bytes of each replica with the source.
func (m *mirrored) expectSameBatches(topics ...string) {
	m.t.Helper()
	starts, err := m.source.workload("").adm.ListStartOffsets(m.source.ctx, topics...)
	check(m.t, errors.Join(err, starts.Error()))
	seen := map[batches.Codec]int{}
	starts.Each(func(start kadm.ListedOffset) {
		var want []replica
		wait.For(m.t, fmt.Sprintf("a copy of %s-%d", start.Topic, start.Partition), func() error {
			got, err := m.destination.fetchReplicas(start.Topic, start.Partition, start.Offset)
			if err != nil {
				return err
			}
			want, err = m.source.fetchReplicas(start.Topic, start.Partition, start.Offset)
			check(m.t, err)
			for i, r := range got {
				if r.String() != want[0].String() || !bytes.Equal(slices.Concat(r.batches...), slices.Concat(want[0].batches...)) {
					return fmt.Errorf("node %d has %v, which differ from the source's %v", i+1, r, want[0])
				}
			}
			return nil
		})
		for _, b := range want[0].batches {
			seen[b.Codec()]++
		}
	})
	if m.t.Logf("identical batches on every replica, by codec: %v", seen); len(seen) != len(codecs) {
		m.t.Error("a codec was not compared")
	}
}

// expectSameTables compares the last committed value of each key.
func (m *mirrored) expectSameTables(topics ...string) {
	m.t.Helper()
	live := func(c *cluster, topic string) (map[string]string, error) {
		w := c.workload("")
		defer w.k.Close()
		records, err := w.read(topic, kgo.ReadCommitted())
		values := map[string]string{}
		for _, r := range records {
			if r.Value == nil {
				delete(values, string(r.Key))
			} else if !r.Attrs.IsControl() {
				values[string(r.Key)] = fmt.Sprintf("%s at %d", bytes.TrimLeft(r.Value, "0"), r.Offset)
			}
		}
		return values, err
	}
	for _, topic := range topics {
		wait.For(m.t, "the live records of "+topic, func() error {
			want, sourceErr := live(m.source, topic)
			got, err := live(m.destination, topic)
			if err = cmp.Or(sourceErr, err); err != nil || len(want) == 0 || !maps.Equal(got, want) {
				return fmt.Errorf("%v, want %v; error %v", got, want, err)
			}
			return nil
		})
	}
}

// expectSameMetadata compares configurations, group offsets, ACLs and quotas.
func (m *mirrored) expectSameMetadata() {
	m.t.Helper()
	want, err := m.source.mirroredFacts(m.source.release)
	check(m.t, err)
	for _, name := range []string{
		"config/orders/max.message.bytes", "group/manual/offset/orders/0", "group/" + classicGroup + "/offset/orders/1", "quota/{user=alice}",
	} {
		if want[name] == "" {
			m.t.Fatalf("the source has no fact %s: %v", name, want)
		}
	}
	wait.For(m.t, "the metadata", func() error {
		got, err := m.destination.mirroredFacts(m.source.release)
		for _, name := range want.differences(got) {
			err = errors.Join(err, fmt.Errorf("%s is %s, want %s", name, got[name], want[name]))
		}
		return err
	})
	m.t.Logf("compared %d facts", len(want))
}

// mirroredFacts returns the metadata that a mirror copies from a release.
func (c *cluster) mirroredFacts(source release) (facts, error) {
	o := &observer{workload: c.workload(""), facts: facts{}}
	defer o.k.Close()
	configs, err := o.adm.DescribeTopicConfigs(o.ctx, orders, compacted, recreated, table)
	o.ok(err)
	compared := []string{"cleanup.policy", "compression.type", "max.message.bytes", "message.timestamp.type", "retention.ms", "segment.ms"}
	for _, topic := range configs {
		o.ok(topic.Err)
		for _, config := range topic.Configs {
			if slices.Contains(compared, config.Key) {
				o.add(config.Value, "config/%s/%s", topic.Name, config.Key)
			}
		}
	}
	for _, group := range []string{classicGroup, consumerGroup, pendingGroup, "manual", "deleted"} {
		o.groupOffsets(group)
	}
	if source.hasNewGroups() {
		o.configs(kmsg.ConfigResourceTypeGroupConfig, shareGroup)
		o.shareOffsets(shareGroup)
		// Only the start offset is copied, so the lag differs.
		name := fmt.Sprintf("group/%s/offset/%s/0", shareGroup, jobs)
		o.facts[name], _, _ = strings.Cut(o.facts[name], ",")
	}
	o.aclsAndQuotas()
	return o.facts, o.err
}
