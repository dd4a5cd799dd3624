package records

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
)

// joinEvery is how often a reader that follows topics without a group looks for partitions that it does not read yet.
const joinEvery = 2 * time.Second

// joinPartitions also reads the partitions that the topics have got since the command began, and those that nobody served then. If it fails, the next
// time is soon enough: the client library looks after what is read already.
func (c *connection) joinPartitions(ctx context.Context, s *consuming) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	topics, err := c.Admin.ListTopics(ctx, s.topics...)
	if err != nil {
		return
	}
	missing := s.notRead(topics)
	if len(missing) == 0 {
		return
	}
	starts, _ := c.Admin.ListStartOffsets(ctx, s.topics...)
	ends, _ := c.endOffsets(ctx, s)
	since := s.began.UnixMilli() // where the end was then
	if s.from.Kind == client.AtTime {
		since = s.from.N
	}
	timed, _ := c.Admin.ListOffsetsAfterMilli(ctx, since, s.topics...)
	found := map[string]map[int32]kgo.Offset{}
	for _, m := range missing {
		start, haveStart := starts.Lookup(m.Topic, m.Partition)
		end, haveEnd := ends.Lookup(m.Topic, m.Partition)
		first, haveFirst := timed.Lookup(m.Topic, m.Partition)
		if !haveStart || !haveEnd || !haveFirst || errors.Join(start.Err, end.Err, first.Err) != nil {
			continue
		}
		at := start.Offset // all of a new partition came after the command had begun
		if s.unserved[m] {
			if s.from.Kind != client.AtTime {
				end = first
			}
			at = s.from.Resolve(start.Offset, end.Offset, first.Offset)
			delete(s.unserved, m)
		}
		s.begin[m.Topic][m.Partition] = at
		s.progress.Begin(m.Topic, m.Partition, at)
		if found[m.Topic] == nil {
			found[m.Topic] = map[int32]kgo.Offset{}
		}
		found[m.Topic][m.Partition] = kgo.NewOffset().At(at)
	}
	c.Kafka.AddConsumePartitions(found)
}

// partition names a partition of a topic.
type partition struct {
	Topic     string
	Partition int32
}

// notRead returns the partitions that should be read and are not.
func (s *consuming) notRead(topics kadm.TopicDetails) (missing []partition) {
	for topic, read := range s.begin {
		for p := range topics[topic].Partitions {
			if _, ok := read[p]; !ok && (len(s.partitions) == 0 || slices.Contains(s.partitions, p)) {
				missing = append(missing, partition{topic, p})
			}
		}
	}
	return missing
}
