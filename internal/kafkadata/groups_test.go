package kafkadata

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

func TestOffsetsThatKafkaKeptPastTheRetentionAreReported(t *testing.T) {
	const day = 24 * time.Hour
	f, id := newFixture(t), kraft.UUID{8}
	f.metadataSegment(2, kraft.Topic{Name: metadata.OffsetsTopic, TopicID: id}, kraft.Partition{TopicID: id, Replicas: []int32{1}})
	b := record.NewBuilder()
	b.LeaderEpoch = 1
	for name, age := range map[string]time.Duration{"idle": 10 * day, "recent": day, "modern": 10 * day} {
		r := group.OffsetRecord(name, group.Committed{CommitMillis: firstTime - age.Milliseconds(), ExpireMillis: -1})
		b.Add(firstTime, r.Key, r.Value)
	}
	b.Add(firstTime, []byte("\x00\x03\x00\x06modern"), []byte{0})
	f.write("__consumer_offsets-0/"+offsetName(0, logSuffix), string(must(b.Build())))
	f.write("__consumer_offsets-0/partition.metadata", "version: 0\ntopic_id: "+id.String())
	for retention, want := range map[time.Duration]bool{7 * day: true, 10 * day: false} {
		plan := f.check(Thorough)
		plan.CheckGroups(retention, time.Minute)
		if strings.Contains(fmt.Sprint(plan.Findings), "of the groups idle;") != want {
			t.Errorf("with a retention of %v: findings %v", retention, plan.Findings)
		}
	}
}

func TestOffsetsOfAnEarlierPartitionCountAreReported(t *testing.T) {
	f, id := newFixture(t), kraft.UUID{8}
	f.metadataSegment(2, kraft.Topic{Name: metadata.OffsetsTopic, TopicID: id},
		kraft.Partition{TopicID: id, Replicas: []int32{1}}, kraft.Partition{TopicID: id, PartitionID: 1, Replicas: []int32{2}})
	b := record.NewBuilder()
	b.LeaderEpoch = 1
	for _, name := range []string{"a", "b", "c"} { // only the hash of "b" is even
		r := group.OffsetRecord(name, group.Committed{CommitMillis: firstTime, ExpireMillis: -1})
		b.Add(firstTime, r.Key, r.Value)
	}
	b.Add(firstTime, group.OffsetRecord("c", group.Committed{}).Key, nil)
	f.write("__consumer_offsets-0/"+offsetName(0, logSuffix), string(must(b.Build())))
	f.write("__consumer_offsets-0/partition.metadata", "version: 0\ntopic_id: "+id.String())
	plan := f.check(Thorough)
	plan.CheckGroups(time.Hour, time.Minute)
	if !strings.Contains(fmt.Sprint(plan.Findings), "the groups a committed under an earlier partition count") {
		t.Errorf("findings %v", plan.Findings)
	}
}
