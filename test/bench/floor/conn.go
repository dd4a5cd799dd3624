package floor

import (
	"encoding/binary"
	"io"
	"log"
	"net"
	"syscall"
)

type conn struct {
	c    net.Conn
	rc   syscall.RawConn
	in   []byte
	r, w int
	out  []byte
	pend chan pending
	big  []byte
}
type pending struct {
	seq int64
	b   []byte
}

func (c *conn) fill(need int) error {
	if len(c.in)-c.r < need {
		if need > len(c.in) {
			nb := make([]byte, need+64<<10)
			copy(nb, c.in[c.r:c.w])
			c.in = nb
		} else {
			copy(c.in, c.in[c.r:c.w])
		}
		c.w -= c.r
		c.r = 0
	}
	for c.w-c.r < need {
		n, err := c.c.Read(c.in[c.w:])
		c.w += n
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *conn) more() bool {
	if c.w-c.r < 4 {
		return false
	}
	return c.w-c.r-4 >= int(binary.BigEndian.Uint32(c.in[c.r:]))
}

func (c *conn) flush() error {
	if len(c.out) == 0 {
		return nil
	}
	_, err := c.c.Write(c.out)
	c.out = c.out[:0]
	return err
}

func (c *conn) serve() {
	defer c.c.Close()
	if *syncMode == "group" {
		c.pend = make(chan pending, 1024)
		defer close(c.pend)
		go func() {
			for p := range c.pend {
				gc.waitFor(p.seq)
				// coalesce whatever else is already durable
				b := p.b
			more:
				for {
					select {
					case q, ok := <-c.pend:
						if !ok {
							break more
						}
						gc.mu.Lock()
						ok = gc.durable >= q.seq
						gc.mu.Unlock()
						if !ok {
							c.c.Write(b)
							gc.waitFor(q.seq)
							b = q.b
						} else {
							b = append(b, q.b...)
						}
					default:
						break more
					}
				}
				c.c.Write(b)
			}
		}()
	}
	for {
		if err := c.fill(4); err != nil {
			return
		}
		n := int(binary.BigEndian.Uint32(c.in[c.r:]))
		if n > 128<<20 {
			return
		}
		if err := c.fill(4 + n); err != nil {
			return
		}
		req := c.in[c.r+4 : c.r+4+n]
		if *alloc {
			req = append(make([]byte, 0, n), req...)
		}
		c.r += 4 + n
		if err := c.handle(req); err != nil {
			if err != io.EOF {
				log.Print(err)
			}
			return
		}
		if !*coalesce || !c.more() || len(c.out) > 64<<10 {
			if err := c.flush(); err != nil {
				return
			}
		}
	}
}

func u16(b []byte) int              { return int(int16(binary.BigEndian.Uint16(b))) }
func i32(b []byte) int              { return int(int32(binary.BigEndian.Uint32(b))) }
func i64(b []byte) int64            { return int64(binary.BigEndian.Uint64(b)) }
func ap16(b []byte, v int16) []byte { return binary.BigEndian.AppendUint16(b, uint16(v)) }
func ap32(b []byte, v int32) []byte { return binary.BigEndian.AppendUint32(b, uint32(v)) }
func ap64(b []byte, v int64) []byte { return binary.BigEndian.AppendUint64(b, uint64(v)) }

func (c *conn) handle(req []byte) error {
	key, ver := u16(req), u16(req[2:])
	corr := int32(i32(req[4:]))
	o := 8
	if l := u16(req[8:]); l > 0 {
		o += l
	}
	o += 2
	body := req[o:]
	switch key {
	case 0:
		if *useKmsg {
			return c.produceKmsg(body, ver, corr)
		}
		return c.produce(body, ver, corr)
	case 1:
		return c.fetch(body, ver, corr)
	}
	return c.slow(key, ver, corr, body)
}
