package load

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rawConsumer reads one partition on a connection of its own.
type rawConsumer struct {
	c                *config
	partition        int32
	conn             net.Conn
	start, next, end int64 // offsets
	records          int64
	bytes            int64
	pause            time.Duration           // for each record, before the next fetch
	latency          *hdrhistogram.Histogram // of a fetch
	buf              []byte
	err              error
}

// rawConsume reads each partition, walking batch headers and never looking inside. Values' bytes are counted as
// records × -size.
func rawConsume(ctx context.Context, c *config, m *meter, res *result) error {
	at, err := leaders(ctx, c)
	if err != nil {
		return err
	}
	starts, ends, err := offsets(ctx, c)
	if err != nil {
		return err
	}
	var rs []*rawConsumer
	for range c.Consumers {
		for p, addr := range at {
			lo, _ := starts.Lookup(c.Topic, int32(p))
			hi, _ := ends.Lookup(c.Topic, int32(p))
			conn, err := c.dial(addr)
			if err != nil {
				return err
			}
			defer conn.Close()
			rs = append(rs, &rawConsumer{
				c: c, partition: int32(p), conn: conn, start: lo.Offset, next: lo.Offset, end: hi.Offset, latency: newHistogram(),
				buf: touched(c.FetchBytes + 4<<20),
			})
		}
	}
	if err := m.start(); err != nil {
		return err
	}
	if c.Rate > 0 {
		for _, r := range rs {
			r.pause = time.Duration(float64(time.Second) * float64(len(rs)) / c.Rate)
		}
	}
	deadline := c.deadline()
	var left atomic.Int64
	left.Store(c.Count * int64(c.Consumers))
	forEach(rs, func(r *rawConsumer) { r.run(ctx, deadline, &left) })
	if err := m.stop(); err != nil {
		return err
	}
	out, all := &consumed{Seconds: round(m.seconds(), 4)}, newHistogram()
	for _, r := range rs {
		all.Merge(r.latency)
		out.Records += r.records
		out.WireBytes += r.bytes
		if r.err != nil {
			out.Errors++
			err = r.err
		}
	}
	out.Bytes = out.Records * int64(c.RecordSize+c.KeySize)
	out.RecordsPerS = round(float64(out.Records)/m.seconds(), 1)
	out.MBPerS = round(float64(out.Bytes)/1e6/m.seconds(), 3)
	out.Fetch = summarize(all)
	res.Consume = out
	return err
}

// touched returns n bytes of memory that the system has given already, so that the first answers do not wait for it.
func touched(n int) []byte {
	p := make([]byte, n)
	for i := 0; i < n; i += 4096 {
		p[i] = 1
	}
	return p
}

// offsets returns where the partitions of the topic begin and end.
func offsets(ctx context.Context, c *config) (starts, ends kadm.ListedOffsets, err error) {
	cl, err := c.client()
	if err != nil {
		return nil, nil, err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	if starts, err = adm.ListStartOffsets(ctx, c.Topic); err == nil {
		err = starts.Error()
	}
	if err != nil {
		return nil, nil, err
	}
	ends, err = adm.ListEndOffsets(ctx, c.Topic)
	return starts, ends, err
}

// run fetches until the deadline, again and again from the start of the partition. Without a deadline it ends at the end of the
// partition, or when all consumers together have read left records.
func (r *rawConsumer) run(ctx context.Context, deadline time.Time, left *atomic.Int64) {
	req := r.request()
	f := kmsg.NewRequestFormatter(kmsg.FormatterClientID("load"))
	var out []byte
	due := time.Now()
	for corr := int32(0); ctx.Err() == nil; corr++ {
		if !deadline.IsZero() {
			if time.Now().After(deadline) {
				return
			}
			if r.next >= r.end {
				r.next = r.start
			}
		} else if r.next >= r.end || r.c.Count > 0 && left.Load() <= 0 {
			return
		}
		req.Topics[0].Partitions[0].FetchOffset = r.next
		out = f.AppendRequest(out[:0], req, corr)
		asked := time.Now()
		switch {
		case r.pause == 0:
		case asked.Before(due):
			time.Sleep(due.Sub(asked))
			asked = time.Now() // the sleep's own delay is not the broker's
		default:
			asked = due
		}
		if _, r.err = r.conn.Write(out); r.err != nil {
			return
		}
		var b []byte
		if b, r.err = readFrame(r.conn, r.buf); r.err != nil {
			return
		}
		record(r.latency, time.Since(asked))
		var n, size int64
		if r.next, n, size, r.err = walk(b, len(r.c.Topic), r.next); r.err != nil {
			return
		}
		r.records += n
		r.bytes += size
		due = due.Add(time.Duration(n) * r.pause)
		left.Add(-n)
	}
}

func (r *rawConsumer) request() *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes = fetchVersion, int32(r.c.FetchWait.Milliseconds()), int32(r.c.FetchMin), int32(r.c.FetchBytes)
	req.SessionEpoch = -1
	t := kmsg.NewFetchRequestTopic()
	t.Topic = r.c.Topic
	tp := kmsg.NewFetchRequestTopicPartition()
	tp.Partition, tp.PartitionMaxBytes, tp.CurrentLeaderEpoch = r.partition, int32(r.c.FetchBytes), -1
	t.Partitions = append(t.Partitions, tp)
	req.Topics = append(req.Topics, t)
	return req
}

var errShort = errors.New("a fetch response is too short")

// walk finds the records of a Fetch 11 response for one partition and steps over its
// whole batches; a batch that was cut off at the end is not counted.
func walk(b []byte, topic int, off int64) (next, records, size int64, err error) {
	i := 4 + 4 // correlation id, throttle
	if len(b) < i+2+4+4 {
		return off, 0, 0, errShort
	}
	if err := kerr.ErrorForCode(int16(binary.BigEndian.Uint16(b[i:]))); err != nil {
		return off, 0, 0, err
	}
	i += 2 + 4 // error, session
	if binary.BigEndian.Uint32(b[i:]) == 0 {
		return off, 0, 0, nil
	}
	i += 4 + 2 + topic + 4 + 4 // topics, name, partitions, partition
	if len(b) < i+2+8+8+8+4 {
		return off, 0, 0, errShort
	}
	if err := kerr.ErrorForCode(int16(binary.BigEndian.Uint16(b[i:]))); err != nil {
		return off, 0, 0, err
	}
	i += 2 + 8 + 8 + 8
	if n := int32(binary.BigEndian.Uint32(b[i:])); n > 0 {
		i += int(n) * 16
	}
	i += 4 + 4 // aborted, preferred replica
	if len(b) < i+4 {
		return off, 0, 0, errShort
	}
	n := int32(binary.BigEndian.Uint32(b[i:]))
	i += 4
	if n <= 0 {
		return off, 0, 0, nil
	}
	rec := b[i:min(len(b), i+int(n))]
	for len(rec) >= headerBytes {
		l := 12 + int(binary.BigEndian.Uint32(rec[8:]))
		if l > len(rec) {
			break
		}
		base := int64(binary.BigEndian.Uint64(rec))
		last := int64(int32(binary.BigEndian.Uint32(rec[23:])))
		records += base + last + 1 - max(off, base)
		off = base + last + 1
		size += int64(l)
		rec = rec[l:]
	}
	return off, records, size, nil
}
