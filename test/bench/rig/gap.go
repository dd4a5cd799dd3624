package rig

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/record"
)

const (
	// ProbeEvery is how often a probe writes.
	ProbeEvery = 10 * time.Millisecond
	// quiet is after how long without an answer a probe asks the other nodes too, as a client does that has lost its leader.
	quiet = 50 * time.Millisecond
)

// probe writes to one partition, one request every 10 ms, and follows the hints of where its leader is.
type probe struct {
	topic     kadm.TopicDetail
	partition int32
	batch     []byte
	client    *kgo.Client // with connections of its own: on a shared one, answers wait for those before them

	mu      sync.Mutex
	leader  int32
	last    time.Time // when a write was acknowledged last
	longest time.Duration
}

// Client returns a client that notices soon what happens to nodes.
func Client(bootstrap []string) (*kgo.Client, error) {
	return kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.MetadataMinAge(20*time.Millisecond), kgo.DialTimeout(time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))
}

// LongestGap returns the longest time in which any of the partitions in topic acknowledged no write while do ran.
func LongestGap(ctx context.Context, bootstrap []string, topic kadm.TopicDetail, do func() error) (longest time.Duration, err error) {
	batch, err := OneRecord()
	if err != nil {
		return 0, err
	}
	probing, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var probes []*probe
	for i, at := range topic.Partitions {
		k, err := Client(bootstrap)
		if err != nil {
			return 0, err
		}
		defer k.Close()
		p := &probe{topic: topic, partition: i, batch: batch, client: k, leader: at.Leader}
		probes = append(probes, p)
		running.Go(func() { p.run(probing) })
	}
	for _, p := range probes { // before anything happens, every partition is written to
		for !p.begin() {
			if err := Sleep(ctx, ProbeEvery); err != nil {
				return 0, err
			}
		}
	}
	if err := Sleep(ctx, 10*ProbeEvery); err != nil {
		return 0, err
	}
	for _, p := range probes {
		p.begin()
	}
	if err := do(); err != nil {
		return 0, err
	}
	for _, p := range probes {
		longest = max(longest, p.end())
	}
	return longest, nil
}

// begin forgets the gaps so far, and reports whether there was a write.
func (p *probe) begin() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.longest = 0
	return !p.last.IsZero()
}

// end returns the longest gap, which may still last.
func (p *probe) end() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.longest, time.Since(p.last))
}

func (p *probe) run(ctx context.Context) {
	var asked sync.WaitGroup
	defer asked.Wait()
	tick := time.NewTicker(ProbeEvery)
	defer tick.Stop()
	replicas := p.topic.Partitions[p.partition].Replicas
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		p.mu.Lock()
		at := p.leader
		if !p.last.IsZero() && time.Since(p.last) > quiet {
			at = replicas[i%len(replicas)]
		}
		p.mu.Unlock()
		asked.Go(func() { p.write(ctx, at) })
	}
}

func (p *probe) write(ctx context.Context, at int32) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	send := func() (kmsg.Response, error) {
		return p.client.Broker(int(at)).Request(ctx, ProduceRequest(p.topic.Topic, p.topic.ID, []int32{p.partition}, p.batch))
	}
	resp, err := send()
	if errors.Is(err, io.EOF) { // kgo notices only now that the connection was one to an earlier process: the node has not been asked yet
		resp, err = send()
	}
	if err != nil {
		return
	}
	r := &resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case r.ErrorCode == 0:
		if !p.last.IsZero() {
			p.longest = max(p.longest, time.Since(p.last))
		}
		p.last, p.leader = time.Now(), at
	case r.CurrentLeader.LeaderID > 0:
		p.leader = r.CurrentLeader.LeaderID
	}
}

// OneRecord returns a batch with a record of a byte.
func OneRecord() ([]byte, error) {
	b := record.NewBuilder()
	b.Add(time.Now().UnixMilli(), nil, []byte("x"))
	return b.Build()
}

// ProduceRequest writes the batch to each of the partitions, with acks=all.
func ProduceRequest(topic string, id [16]byte, partitions []int32, batch []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 1000
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.TopicID = topic, id
	for _, i := range partitions {
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = i, slices.Clone(batch)
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}
