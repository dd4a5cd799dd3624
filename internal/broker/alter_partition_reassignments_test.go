package broker

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// setLevel gives the cluster another level of metadata.version.
func (c *boxController) setLevel(level int32) {
	c.apply(metadata.FeatureRecord(metadata.MetadataVersion, level))
}

// TestPartitionReassignments begins, lists and cancels moves to a broker that does not answer, in each version.
func TestPartitionReassignments(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		c := b.dial()
		b.topic("t", 3)
		b.ctl.addBroker(2)
		ask := func(version int16, mayGrow bool, replicas ...[]int32) []any { // of the partitions from 0 on
			req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
			req.TimeoutMillis, req.AllowReplicationFactorChange = 5000, mayGrow
			rt := kmsg.NewAlterPartitionAssignmentsRequestTopic()
			rt.Topic = "t"
			for i, list := range replicas {
				rp := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
				rp.Partition, rp.Replicas = int32(i), list
				rt.Partitions = append(rt.Partitions, rp)
			}
			req.Topics = append(req.Topics, rt)
			resp := do[*kmsg.AlterPartitionAssignmentsResponse](c, req, version)
			wantEqual(t, "may the factor change", resp.AllowReplicationFactorChange, version == 0 || mayGrow)
			codes := []any{resp.ErrorCode}
			for _, p := range one(t, resp.Topics).Partitions {
				wantEqual(t, "a message beside a code", p.ErrorMessage != nil, p.ErrorCode != codeNone)
				codes = append(codes, p.ErrorCode)
			}
			return codes
		}
		list := func(topics ...string) (moves []string) {
			req := kmsg.NewPtrListPartitionReassignmentsRequest()
			for _, name := range topics {
				rt := kmsg.NewListPartitionReassignmentsRequestTopic()
				rt.Topic, rt.Partitions = name, []int32{7, 1}
				req.Topics = append(req.Topics, rt)
			}
			for _, rt := range do[*kmsg.ListPartitionReassignmentsResponse](c, req, 0).Topics {
				for _, p := range rt.Partitions {
					moves = append(moves, fmt.Sprintf("%s-%d %v %v %v", rt.Topic, p.Partition, p.Replicas, p.AddingReplicas, p.RemovingReplicas))
				}
			}
			return moves
		}
		advertised := func() bool {
			return slices.ContainsFunc(askVersions(c, 5).ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == 45 })
		}
		b.ctl.setLevel(metadata.LevelQuotas)
		wantEqual(t, "advertised before the upgrade", advertised(), false)
		wantEqual(t, "before the upgrade", ask(1, true, []int32{2}), []any{codeUnsupportedVersion, codeUnsupportedVersion})
		b.ctl.setLevel(metadata.LevelReplication)
		wantEqual(t, "advertised", advertised(), true)
		for version := range int16(2) {
			what := fmt.Sprint("version ", version)
			wantEqual(t, what, ask(version, true, []int32{2}, []int32{1, 2}, []int32{}, []int32{1}), []any{codeNone, codeNone, codeNone, metadata.CodeInvalidReplicaAssignment, codeUnknownTopicOrPartition})
			wantEqual(t, what+": all", list(), []string{"t-0 [2 1] [2] [1]", "t-1 [1 2] [2] []"})
			wantEqual(t, what+": some", list("nobody", "t"), []string{"t-1 [1 2] [2] []"})
			wantEqual(t, what+": cancelled", ask(version, true, nil, nil, nil), []any{codeNone, codeNone, codeNone, metadata.CodeNoReassignmentInProgress})
			wantEqual(t, what+": after that", len(list()), 0)
		}
		wantEqual(t, "another factor", ask(1, false, []int32{1, 2}), []any{codeNone, codeInvalidReplicationFactor})
		b.ctl.setLost(errors.New("no leader"))
		wantEqual(t, "no controller", ask(1, true, []int32{2}), []any{codeRequestTimedOut, codeRequestTimedOut})
	})
}

// topicElsewhere creates a topic whose partitions other brokers have.
func (c *boxController) topicElsewhere(number byte, partitions int, leader int32, replicas ...int32) string {
	id, name := metadata.ID{0: number, 15: 250}, fmt.Sprint("elsewhere-", number)
	recs := []*metadatav1.Record{metadata.TopicRecord(id, name)}
	for p := range partitions {
		recs = append(recs, metadata.PartitionRecord(id, &metadata.Partition{
			Index: int32(p), Leader: leader, Replicas: replicas, ISR: replicas, Directories: make([]metadata.ID, len(replicas)),
		}))
	}
	c.apply(recs...)
	return name
}

// vanishing is a controller that is lost with its next image.
type vanishing struct{ *boxController }

func (v vanishing) OnImage(*metadata.Image, *metadata.Delta) { v.lost = errors.New("no leader") }

// loseAfterNext has the controller vanish after the next command that changes something.
func (c *boxController) loseAfterNext() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subs = append(c.subs, vanishing{c})
}

// ofLargeTopic returns how many partitions a large topic has: a few of them need more than an entry of the metadata log holds. Short tests are content with
// several commands.
func ofLargeTopic() int {
	if testing.Short() {
		return 1000
	}
	return 10_000
}

// TestManyReassignments: a request moves more partitions than an entry of the metadata log can hold, and another takes that back. Each partition has its own
// result, also if the controller vanishes in between.
func TestManyReassignments(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		partitions := ofLargeTopic()
		c := b.dial()
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.TimeoutMillis = 5000
		b.ctl.addBroker(2)
		b.ctl.addBroker(3)
		for _, name := range []string{b.ctl.topicElsewhere(1, partitions, 2, 2), "nobody", b.ctl.topicElsewhere(2, partitions, 2, 2)} {
			rt := kmsg.NewAlterPartitionAssignmentsRequestTopic()
			rt.Topic = name
			for p := range int32(partitions + 3) { // the last ones do not exist
				rp := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
				rp.Partition = p
				rt.Partitions = append(rt.Partitions, rp)
			}
			req.Topics = append(req.Topics, rt)
		}
		ask := func(replicas []int32) (codes map[int16]int) {
			for _, rt := range req.Topics {
				for i := range rt.Partitions {
					rt.Partitions[i].Replicas = replicas
				}
			}
			resp := do[*kmsg.AlterPartitionAssignmentsResponse](c, req, 1)
			wantEqual(t, "the code of the answer", resp.ErrorCode, codeNone)
			wantEqual(t, "topics", len(resp.Topics), len(req.Topics))
			codes = map[int16]int{}
			for i, rt := range resp.Topics {
				wantEqual(t, "a topic", []any{rt.Topic, len(rt.Partitions)}, []any{req.Topics[i].Topic, len(req.Topics[i].Partitions)})
				for p, rp := range rt.Partitions {
					if rp.Partition != int32(p) {
						t.Fatalf("partition %d in the place of %d", rp.Partition, p)
					}
					codes[rp.ErrorCode]++
				}
			}
			return codes
		}
		moving := func() (n int) {
			for topic := range b.ctl.Image().Topics() {
				for _, p := range topic.Partitions {
					n += len(p.Adding)
				}
			}
			return n
		}
		unknown := partitions + 9
		wantEqual(t, "moved", ask([]int32{3}), map[int16]int{codeNone: 2 * partitions, codeUnknownTopicOrPartition: unknown})
		wantEqual(t, "on their way", moving(), 2*partitions)
		wantEqual(t, "cancelled", ask(nil), map[int16]int{codeNone: 2 * partitions, codeUnknownTopicOrPartition: unknown})
		wantEqual(t, "on their way after that", moving(), 0)
		b.ctl.loseAfterNext()
		wantEqual(t, "half way", ask([]int32{3}), map[int16]int{codeNone: partitionsPerCommand, codeRequestTimedOut: 2*partitions + unknown - partitionsPerCommand})
		wantEqual(t, "on their way after half", moving(), partitionsPerCommand)
	})
}
