package stores

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// tiered are the settings of a topic that keeps only its active segment on disk.
const tiered = "remote.storage.enable=true segment.bytes=1048576 local.retention.bytes=1"

// payload is so large that every record has its own segment.
var payload = random(600 << 10)

// client uses topics with one partition on broker 1, which may be Chronik or Kafka.
type client struct {
	t     *testing.T
	addr  string
	kafka *kgo.Client
	admin *kadm.Client
	epoch time.Time // the record at offset n has a timestamp n seconds later
}

func newClient(t *testing.T, addr string) *client {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(50*time.Millisecond))
	must(t, err)
	t.Cleanup(cl.Close)
	return &client{t, addr, cl, kadm.NewClient(cl), time.Now().Add(-time.Hour)}
}

// code returns the name of Kafka's error code.
func code(err error) string {
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return e.Message
	} else if err != nil {
		return err.Error()
	}
	return "ok"
}

// parse reads name=value pairs. A name alone has a nil value.
func parse(settings string) map[string]*string {
	all := map[string]*string{}
	for setting := range strings.FieldsSeq(settings) {
		if name, value, ok := strings.Cut(setting, "="); ok {
			all[name] = &value
		} else {
			all[name] = nil
		}
	}
	return all
}

func (c *client) create(topic, settings string) error {
	_, err := c.admin.CreateTopic(c.t.Context(), 1, 1, parse(settings), topic)
	return err
}

// alter changes the settings of a topic, or with an empty topic those of all brokers.
func (c *client) alter(topic, settings string) error {
	var changes []kadm.AlterConfig
	for name, value := range parse(settings) {
		change := kadm.AlterConfig{Name: name, Value: value}
		if value == nil {
			change.Op = kadm.DeleteConfig
		}
		changes = append(changes, change)
	}
	var results kadm.AlterConfigsResponses
	var err error
	if topic == "" {
		results, err = c.admin.AlterBrokerConfigs(c.t.Context(), changes)
	} else {
		results, err = c.admin.AlterTopicConfigs(c.t.Context(), changes, topic)
	}
	must(c.t, err)
	return results[0].Err
}

func (c *client) timeOf(offset int) time.Time {
	return c.epoch.Add(time.Duration(offset) * time.Second)
}

// produce writes the offsets [from, to).
func (c *client) produce(topic string, from, to int) {
	for offset := from; offset < to; offset++ {
		must(c.t, c.kafka.ProduceSync(c.t.Context(), &kgo.Record{Topic: topic, Value: payload, Timestamp: c.timeOf(offset)}).FirstErr())
	}
}

func (c *client) deleteRecords(topic string, before int64) string {
	results, err := c.admin.DeleteRecords(c.t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: before}}})
	must(c.t, err)
	return fmt.Sprint(code(results[topic][0].Err), " ", results[topic][0].LowWatermark)
}

// offset returns the result of ListOffsets as offset/leader epoch.
func (c *client) offset(topic string, timestamp int64) string {
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	resp, err := req.RequestWith(c.t.Context(), c.kafka)
	if err != nil {
		return code(err)
	}
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return code(kerr.ErrorForCode(p.ErrorCode))
	}
	return fmt.Sprintf("%d/%d", p.Offset, p.LeaderEpoch)
}

// read consumes the offsets [from, to) and checks their content.
func (c *client) read(ctx context.Context, topic string, from, to int64) error {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}))
	if err != nil {
		return err
	}
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(ctx, proctest.Patience)
	defer cancel()
	for from < to {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for _, r := range fetches.Records() {
			if r.Offset != from || !bytes.Equal(r.Value, payload) {
				return fmt.Errorf("offset %d has changed, or was read in place of %d", r.Offset, from)
			}
			from++
		}
	}
	return nil
}

func (c *client) awaitLocalStart(topic string, offset int) {
	const earliestLocal = -4
	wait.For(c.t, "uploads and local retention", func() error {
		if got := c.offset(topic, earliestLocal); !strings.HasPrefix(got, fmt.Sprint(offset, "/")) {
			return fmt.Errorf("the local start is %s, want %d", got, offset)
		}
		return nil
	})
}
