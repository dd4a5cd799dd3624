package replay

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRemovingAHeaderKeepsOthersOfItsName(t *testing.T) {
	r := &kgo.Record{Headers: []kgo.RecordHeader{{Key: "hop", Value: []byte("a")}, {Key: "hop", Value: []byte("b")}}}
	copied, err := Route{partitions: 1}.Copy(r, Edit{RemoveIndexes: []int{0}})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprintf("%s", copied.Headers); got != "[{hop b}]" {
		t.Errorf("got %s", got)
	}
}

func TestRoutes(t *testing.T) {
	origin := func(prefix, topic, partition string) []kgo.RecordHeader {
		return []kgo.RecordHeader{{Key: prefix + "topic", Value: []byte(topic)}, {Key: prefix + "partition", Value: []byte(partition)}}
	}
	const rejected = -1
	for name, c := range map[string]struct {
		record kgo.Record
		keep   bool
		want   int32
	}{
		"same number":        {kgo.Record{Partition: 3, Key: []byte("foobar")}, true, 3},
		"missing partition":  {kgo.Record{Partition: 13}, true, rejected},
		"murmur2":            {kgo.Record{Partition: 3, Key: []byte("foobar")}, false, (-790332482 & 0x7fffffff) % 10},
		"no key":             {kgo.Record{Partition: 13}, false, 3},
		"share group":        {kgo.Record{Headers: origin("__dlq.errors.", "jobs", "7")}, true, 7},
		"Connect":            {kgo.Record{Headers: origin("__connect.errors.", "jobs", "7")}, false, 7},
		"Spring":             {kgo.Record{Headers: origin("kafka_dlt-original-", "jobs", "\x00\x00\x00\x07")}, false, 7},
		"from another topic": {kgo.Record{Headers: origin("__dlq.errors.", "mail", "7")}, true, 0},
	} {
		got := int32(rejected)
		if copied, err := (Route{To: "jobs", partitions: 10, toOrigin: true, keep: c.keep}).Copy(&c.record, Edit{}); err == nil {
			got = copied.Partition
		}
		if got != c.want {
			t.Errorf("%s: partition %d, want %d", name, got, c.want)
		}
	}
}
