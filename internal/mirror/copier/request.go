package copier

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
)

const (
	// lastNamedFetch is the last version of Fetch that identifies topics by name.
	lastNamedFetch = 12
	// lastLeaderFetch is the last version of Fetch that a leader cannot redirect to a follower (KIP-392).
	lastLeaderFetch = 10
)

// olderFetch limits the version of a fetch.
type olderFetch struct {
	*kmsg.FetchRequest
	maxVersion int16
}

func (f olderFetch) MaxVersion() int16 { return f.maxVersion }

// fetchRequest is a fetch without a session. It names the source's leader epochs, so that any election fails it.
type fetchRequest struct {
	*kmsg.FetchRequest
	names map[metadata.ID]string
	// unmetered exempts a comparison from the rate limit. A connection closes during a long wait for that limit, and its
	// successor needs another comparison, so the copy would never continue.
	unmetered bool
}

func newFetchRequest(wait time.Duration) *fetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(wait.Milliseconds()), 1, 0
	return &fetchRequest{FetchRequest: req, names: map[metadata.ID]string{}}
}

func (r *fetchRequest) add(p *partition, offset int64, maxBytes int) {
	if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != p.name {
		r.Topics, r.names[p.sourceID] = append(r.Topics, kmsg.FetchRequestTopic{Topic: p.name, TopicID: p.sourceID}), p.name
	}
	entry := kmsg.NewFetchRequestTopicPartition()
	entry.Partition, entry.CurrentLeaderEpoch, entry.FetchOffset, entry.PartitionMaxBytes = p.index, p.sourceEpoch, offset, int32(maxBytes)
	t := &r.Topics[len(r.Topics)-1]
	t.Partitions = append(t.Partitions, entry)
}

type fetchResponse struct {
	partitions map[sourcePartition]*kmsg.FetchResponseTopicPartition
	first      *kmsg.FetchResponseTopicPartition // with records
	bytes      int
	named      bool // the source has not checked the topic IDs
	redirected bool // the leader has named a follower instead of returning a partition's records
}

// parse indexes the partitions of a response.
func (r *fetchRequest) parse(resp *kmsg.FetchResponse) *fetchResponse {
	result := &fetchResponse{partitions: map[sourcePartition]*kmsg.FetchResponseTopicPartition{}, named: resp.Version <= lastNamedFetch}
	for _, t := range resp.Topics {
		if !result.named {
			t.Topic = r.names[t.TopicID]
		}
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if result.bytes == 0 {
				result.first = p
			}
			result.partitions[sourcePartition{t.Topic, p.Partition}] = p
			result.bytes += len(p.RecordBatches)
			result.redirected = result.redirected || p.ErrorCode == 0 && p.PreferredReadReplica >= 0 && resp.Version > lastLeaderFetch
		}
	}
	return result
}
