package copier

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/memory"
)

// lastNamedFetch is the last version of Fetch that identifies topics by name.
const lastNamedFetch = 12

// namedFetch is for a source that supports later versions, but has not assigned topic IDs.
type namedFetch struct{ *kmsg.FetchRequest }

func (namedFetch) MaxVersion() int16 { return lastNamedFetch }

// fetchRequest is a fetch without a session. It names the source's leader epochs, so that any election fails it.
type fetchRequest struct {
	*kmsg.FetchRequest
	names map[metadata.ID]string
}

func newFetchRequest(wait time.Duration) *fetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(wait.Milliseconds()), 1, 0
	return &fetchRequest{req, map[metadata.ID]string{}}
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
}

// send calls use with the response, for which it has reserved memory.
func (w *worker) send(r *fetchRequest, use func(*fetchResponse) error) error {
	account, reserved := w.l.m.o.Memory, int64(r.MaxBytes)
	if err := account.Take(w.l.ctx, reserved, 0, memory.Large); err != nil {
		return err
	}
	defer func() { account.Give(reserved) }()
	var req kmsg.Request = r.FetchRequest
	if _, unnamed := r.names[metadata.ID{}]; unnamed {
		req = namedFetch{r.FetchRequest}
	}
	resp, err := w.requestUnthrottled(req)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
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
		}
	}
	if excess := int64(result.bytes) - reserved; excess > 0 { // an oversized batch
		account.Force(excess)
		reserved += excess
	}
	w.l.throttle.Charge(result.bytes)
	return use(result)
}

// requestUnthrottled repeats a fetch that exceeds a quota, to which Kafka responds without any partition. The client
// waits for the throttle time.
func (w *worker) requestUnthrottled(req kmsg.Request) (*kmsg.FetchResponse, error) {
	for began := time.Now(); time.Since(began) < requestTimeout; {
		if resp, err := request[*kmsg.FetchResponse](w, req); err != nil || resp.ThrottleMillis <= 0 || len(resp.Topics) > 0 {
			return resp, err
		}
	}
	return nil, errors.New("the source throttles every fetch; raise its quotas for the mirror's user")
}

// request sends a request to the worker's broker, without retries.
func request[R kmsg.Response](w *worker, req kmsg.Request) (R, error) {
	ctx, cancel := context.WithTimeout(w.l.ctx, requestTimeout)
	defer cancel()
	resp, err := w.client.Broker(int(w.broker)).Request(ctx, req)
	typed, _ := resp.(R)
	return typed, err
}
