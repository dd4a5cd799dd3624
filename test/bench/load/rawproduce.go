package load

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rawProducer sends the same batch again and again on a connection of its own.
type rawProducer struct {
	c          *config
	id         int
	partitions int
	conn       net.Conn
	req        []byte        // the request; only its correlation id and, with -partitioner rr, its partition change
	batchBytes int           // the batch is the end of req
	interval   time.Duration // from one batch to the next; 0: as fast as it goes
	ack        *hdrhistogram.Histogram
	batches    int64 // acknowledged
	err        error
}

// rawProduce sends one prebuilt batch from c.Producers connections.
func rawProduce(ctx context.Context, c *config, m *meter, res *result) error {
	batch, perBatch, err := buildBatch(c)
	if err != nil {
		return err
	}
	at, err := leaders(ctx, c)
	if err != nil {
		return err
	}
	for _, a := range at {
		if a != at[0] && c.Partitioner == "rr" {
			return errors.New("-engine raw with -partitioner rr needs all partitions on one broker")
		}
	}
	var interval time.Duration
	if c.Rate > 0 {
		interval = time.Duration(float64(time.Second) * float64(c.Producers*perBatch) / c.Rate)
	}
	var ps []*rawProducer
	for i := range c.Producers {
		req, err := rawProduceRequest(c, int32(i%len(at)), batch)
		if err != nil {
			return err
		}
		conn, err := c.dial(at[i%len(at)])
		if err != nil {
			return err
		}
		defer conn.Close()
		ps = append(ps, &rawProducer{c: c, id: i, partitions: len(at), conn: conn, req: req, batchBytes: len(batch), interval: interval, ack: newHistogram()})
	}
	total := (c.Count + int64(perBatch) - 1) / int64(perBatch)
	if err := m.start(); err != nil {
		return err
	}
	deadline := c.deadline()
	forEach(ps, func(p *rawProducer) { p.run(ctx, share(total, len(ps), p.id), deadline) })
	if err := m.stop(); err != nil {
		return err
	}
	out := &produced{Seconds: round(m.seconds(), 4), RecordsPerBatch: float64(perBatch), BatchBytes: float64(len(batch))}
	all := newHistogram()
	for _, p := range ps {
		all.Merge(p.ack)
		out.Batches += p.batches
		if p.err != nil {
			out.Errors++
			err = p.err
		}
	}
	out.Records = out.Batches * int64(perBatch)
	out.Bytes = out.Records * int64(c.RecordSize+c.KeySize)
	out.WireBytes = out.Batches * int64(len(batch))
	out.RecordsPerS = round(float64(out.Records)/m.seconds(), 1)
	out.MBPerS = round(float64(out.Bytes)/1e6/m.seconds(), 3)
	out.Ack = summarize(all) // of a batch, with -inflight of them queued
	res.Produce = out
	return err
}

func rawProduceRequest(c *config, partition int32, batch []byte) ([]byte, error) {
	r := kmsg.NewPtrProduceRequest()
	r.Version, r.TimeoutMillis = produceVersion, 30000
	switch c.Acks {
	case "all":
		r.Acks = -1
	case "1":
		r.Acks = 1
	default:
		return nil, errors.New("-engine raw needs -acks 1 or all")
	}
	t := kmsg.NewProduceRequestTopic()
	t.Topic = c.Topic
	tp := kmsg.NewProduceRequestTopicPartition()
	tp.Partition, tp.Records = partition, batch
	t.Partitions = append(t.Partitions, tp)
	r.Topics = append(r.Topics, t)
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("load")).AppendRequest(nil, r, 0), nil
}

// run sends n batches, or as many as it can until the deadline, with c.Inflight of them not acknowledged.
func (p *rawProducer) run(ctx context.Context, n int64, deadline time.Time) {
	sent := make(chan time.Time, p.c.Inflight)
	failed := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { p.receive(sent, failed) })
	defer wg.Wait()
	defer close(sent)
	start := time.Now().Add(p.interval * time.Duration(p.id) / time.Duration(p.c.Producers)) // not all at once
	for i := int64(0); p.c.Duration > 0 || i < n; i++ {
		due := time.Now()
		if p.interval > 0 {
			due = start.Add(time.Duration(i) * p.interval)
			time.Sleep(time.Until(due))
		}
		if ctx.Err() != nil || !deadline.IsZero() && due.After(deadline) {
			return
		}
		select {
		case sent <- due:
		case <-failed:
			return
		}
		binary.BigEndian.PutUint32(p.req[8:], uint32(i))
		if p.c.Partitioner == "rr" {
			partition := (i*int64(p.c.Producers) + int64(p.id)) % int64(p.partitions)
			binary.BigEndian.PutUint32(p.req[len(p.req)-p.batchBytes-8:], uint32(partition)) // before the records and their length
		}
		if _, err := p.conn.Write(p.req); err != nil {
			return
		}
	}
}

// receive reads a response for each batch that was sent. After an error it closes failed.
func (p *rawProducer) receive(sent <-chan time.Time, failed chan<- struct{}) {
	errAt := 4 + 4 + 2 + len(p.c.Topic) + 4 + 4 // of the error code in a v7 response, after its size
	buf := make([]byte, 64<<10)
	for t := range sent {
		b, err := readFrame(p.conn, buf)
		if err == nil && len(b) < errAt+2 {
			err = fmt.Errorf("a produce response of %d bytes", len(b))
		}
		if err == nil {
			err = kerr.ErrorForCode(int16(binary.BigEndian.Uint16(b[errAt:])))
		}
		if err != nil {
			p.err = err
			close(failed)
			for range sent {
			}
			return
		}
		record(p.ack, time.Since(t))
		p.batches++
	}
}
