package replay

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/schema"
)

// Partitionings are the ways to select the partition of a copy. The first is the default.
var Partitionings = []string{"auto", "keep", "key"}

// Route assigns the records of one topic to the partitions of another.
type Route struct {
	To         string
	partitions int32 // of To
	toOrigin   bool  // dead letters return to the partition that their headers name
	keep       bool  // other records keep their partition number
}

// NewRoute checks the destination. With "auto", records keep their partition unless the topics differ in their number of
// partitions, in which case the same number would separate a copy from the other records of its key.
func NewRoute(ctx context.Context, cl *kgo.Client, from, to, partitioning string) (Route, error) {
	if partitioning = cmp.Or(partitioning, "auto"); !slices.Contains(Partitionings, partitioning) {
		return Route{}, client.Invalidf("unknown partitioning %q; expected one of %s", partitioning, strings.Join(Partitionings, ", "))
	}
	if to == "" {
		return Route{}, client.Invalidf("enter the destination topic")
	}
	source, errSource := client.DescribeTopic(ctx, cl, from)
	destination, errDestination := client.DescribeTopic(ctx, cl, to)
	if err := cmp.Or(errSource, errDestination); err != nil {
		return Route{}, err
	}
	if destination.IsInternal {
		return Route{}, client.Invalidf("%s is an internal topic; select another destination", to)
	}
	auto, n := partitioning == "auto", len(destination.Partitions)
	return Route{To: to, partitions: int32(n), toOrigin: auto, keep: partitioning == "keep" || auto && n == len(source.Partitions)}, nil
}

// String explains the route in a sentence.
func (rt Route) String() string {
	rule := "Records are partitioned by key, as by the Java client"
	if rt.keep {
		rule = "Records keep their partition"
	}
	if rt.toOrigin {
		return fmt.Sprintf("%s; dead letters that name a partition of %s return to it.", rule, rt.To)
	}
	return rule + "."
}

// Copy returns a record for the destination that shares no memory with r. It has no timestamp, so the producer sets
// the current time: with the old one, retention could delete the copy immediately.
func (rt Route) Copy(r *kgo.Record, edit Edit) (*kgo.Record, error) {
	c := &kgo.Record{Topic: rt.To, Key: slices.Clone(r.Key), Value: slices.Clone(r.Value)}
	for _, h := range r.Headers {
		c.Headers = append(c.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: slices.Clone(h.Value)})
	}
	edit.apply(c)
	switch topic, partition := Origin(r.Headers); {
	case rt.toOrigin && topic == rt.To && r.Topic != rt.To:
		c.Partition = partition
	case rt.keep:
		c.Partition = r.Partition
	case c.Key == nil: // preserves the order of the source partition
		c.Partition = r.Partition % rt.partitions
	default:
		c.Partition = int32(kgo.StickyKeyPartitioner(nil).ForTopic(rt.To).Partition(c, int(rt.partitions)))
	}
	if c.Partition >= rt.partitions {
		return nil, client.Invalidf("topic %s has no partition %d; it has %s, so partition the records by key", rt.To, c.Partition, client.Plural(rt.partitions, "partition"))
	}
	return c, nil
}

// shareOrigin starts the names of the headers in a share group's dead letters.
const shareOrigin = "__dlq.errors."

// Origin returns the source of a dead letter from a share group, Kafka Connect or Spring for Apache Kafka. The topic
// is empty for other records.
func Origin(headers []kgo.RecordHeader) (topic string, partition int32) {
	for _, prefix := range []string{shareOrigin, "__connect.errors."} {
		if n, err := strconv.ParseUint(string(lastHeader(headers, prefix+"partition")), 10, 31); err == nil {
			return string(lastHeader(headers, prefix+"topic")), int32(n)
		}
	}
	if n := lastHeader(headers, "kafka_dlt-original-partition"); len(n) == 4 && n[0] < 0x80 {
		return string(lastHeader(headers, "kafka_dlt-original-topic")), int32(binary.BigEndian.Uint32(n))
	}
	return "", 0
}

// lacksContent reports whether a record is a dead letter into which the broker did not copy the key and the value.
func lacksContent(r *kgo.Record) bool {
	return r.Key == nil && r.Value == nil && lastHeader(r.Headers, shareOrigin+"topic") != nil
}

func lastHeader(headers []kgo.RecordHeader, name string) []byte {
	for _, h := range slices.Backward(headers) {
		if h.Key == name {
			return h.Value
		}
	}
	return nil
}

// Edit changes a copy. The zero value changes nothing.
type Edit struct {
	Key, Value    *[]byte
	SetHeaders    []kgo.RecordHeader // replace all headers of the same names
	RemoveHeaders []string
	RemoveIndexes []int // of single headers
}

// keepsSchema reports whether a header of an edited copy selects a schema for a part that was replaced. The header stays, because
// the replacement may have that encoding, as any JSON document has for a JSON schema.
func (e Edit) keepsSchema(copied *kgo.Record) bool {
	return e.Key != nil && lastHeader(copied.Headers, schema.KeyHeader) != nil ||
		e.Value != nil && lastHeader(copied.Headers, schema.ValueHeader) != nil
}

func (e Edit) apply(r *kgo.Record) {
	if e.Key != nil {
		r.Key = *e.Key
	}
	if e.Value != nil {
		r.Value = *e.Value
	}
	kept := r.Headers[:0]
	for i, h := range r.Headers {
		replaced := slices.ContainsFunc(e.SetHeaders, func(set kgo.RecordHeader) bool { return set.Key == h.Key })
		if !replaced && !slices.Contains(e.RemoveHeaders, h.Key) && !slices.Contains(e.RemoveIndexes, i) {
			kept = append(kept, h)
		}
	}
	r.Headers = append(kept, e.SetHeaders...)
}
