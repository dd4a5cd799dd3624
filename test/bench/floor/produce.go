package floor

import (
	"encoding/binary"
	"syscall"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (c *conn) produce(b []byte, ver int, corr int32) error {
	// v3..v8: transactional_id, acks, timeout, topics
	if l := u16(b); l > 0 {
		b = b[2+l:]
	} else {
		b = b[2:]
	}
	acks := u16(b)
	b = b[6:]
	start := len(c.out)
	c.out = append(c.out, 0, 0, 0, 0)
	c.out = ap32(c.out, corr)
	nt := i32(b)
	b = b[4:]
	c.out = ap32(c.out, int32(nt))
	var seq int64
	for ; nt > 0; nt-- {
		l := u16(b)
		name := b[2 : 2+l]
		c.out = append(c.out, b[:2+l]...)
		b = b[2+l:]
		t := getTopic(name)
		np := i32(b)
		b = b[4:]
		c.out = ap32(c.out, int32(np))
		for ; np > 0; np-- {
			pi := i32(b)
			l := i32(b[4:])
			recs := b[8 : 8+l]
			b = b[8+l:]
			base, ec := int64(-1), int16(3)
			if t != nil && pi < len(t.parts) {
				p := t.parts[pi]
				if *handoff {
					base, ec = p.viaGoroutine(recs)
				} else {
					base, ec = p.append(recs)
				}
				switch *syncMode {
				case "each":
					syscall.Fdatasync(p.fd)
				case "group":
					if acks != 0 {
						seq = gc.appended(p)
					}
				}
			}
			c.out = ap32(c.out, int32(pi))
			c.out = ap16(c.out, ec)
			c.out = ap64(c.out, base)
			c.out = ap64(c.out, -1)
			if ver >= 5 {
				c.out = ap64(c.out, 0)
			}
			if ver >= 8 {
				c.out = ap32(c.out, 0)
				c.out = ap16(c.out, -1)
			}
		}
	}
	c.out = ap32(c.out, 0) // throttle
	if acks == 0 {
		c.out = c.out[:start]
		return nil
	}
	binary.BigEndian.PutUint32(c.out[start:], uint32(len(c.out)-start-4))
	if *syncMode == "group" {
		c.pend <- pending{seq, append([]byte(nil), c.out[start:]...)}
		c.out = c.out[:start]
	}
	return nil
}

func (c *conn) produceKmsg(b []byte, ver int, corr int32) error {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(int16(ver))
	if err := req.ReadFrom(b); err != nil {
		return err
	}
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	for _, t := range req.Topics {
		x := kmsg.NewProduceResponseTopic()
		x.Topic = t.Topic
		tt := getTopic([]byte(t.Topic))
		for _, p := range t.Partitions {
			y := kmsg.NewProduceResponseTopicPartition()
			y.Partition = p.Partition
			if tt == nil || int(p.Partition) >= len(tt.parts) {
				y.ErrorCode = 3
			} else {
				y.BaseOffset, y.ErrorCode = tt.parts[p.Partition].append(p.Records)
			}
			x.Partitions = append(x.Partitions, y)
		}
		resp.Topics = append(resp.Topics, x)
	}
	return c.reply(corr, resp)
}
