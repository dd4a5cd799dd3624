package floor

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"sort"
	"syscall"
	"time"
)

type seg struct {
	p      *part
	pos, n int64
}

func (p *part) slice(off int64, maxB int64) (s seg, hw int64, ec int16, wait chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	hw = p.next
	if off < 0 || off > p.next {
		return s, hw, 1, nil
	}
	if off == p.next {
		if p.wait == nil {
			p.wait = make(chan struct{})
		}
		return s, hw, 0, p.wait
	}
	i := sort.Search(len(p.idx), func(i int) bool { return p.idx[i].base > off }) - 1
	lo := p.idx[i].pos
	end := p.size
	if end-lo > maxB {
		// last batch boundary at or below lo+maxB, at least one batch
		j := sort.Search(len(p.idx), func(j int) bool { return p.idx[j].pos > lo+maxB }) - 1
		if j <= i {
			j = i + 1
		}
		if j < len(p.idx) {
			end = p.idx[j].pos
		}
	}
	if *window > 0 {
		w := lo % *window
		if w+(end-lo) > *window {
			w = 0
		}
		return seg{p, w, end - lo}, hw, 0, nil
	}
	return seg{p, lo, end - lo}, hw, 0, nil
}

func (c *conn) fetch(b []byte, ver int, corr int32) error {
	maxWait := i32(b[4:])
	minBytes := i32(b[8:])
	maxBytes := int64(i32(b[12:]))
	b = b[17:]
	if ver >= 7 {
		b = b[8:]
	}
	deadline := time.Now().Add(time.Duration(maxWait) * time.Millisecond)
	body := b
	for {
		b := body
		nt := i32(b)
		b = b[4:]
		if err := c.flush(); err != nil {
			return err
		}
		type pr struct {
			id int32
			hw int64
			ec int16
			s  seg
		}
		type tr struct {
			name []byte
			ps   []pr
		}
		var ts []tr
		var total int64
		var wait chan struct{}
		anyErr := false
		for ; nt > 0; nt-- {
			l := u16(b)
			x := tr{name: b[2 : 2+l]}
			b = b[2+l:]
			t := getTopic(x.name)
			np := i32(b)
			b = b[4:]
			for ; np > 0; np-- {
				r := pr{id: int32(i32(b))}
				b = b[4:]
				if ver >= 9 {
					b = b[4:]
				}
				off := i64(b)
				b = b[8:]
				if ver >= 5 {
					b = b[8:]
				}
				pm := int64(i32(b))
				b = b[4:]
				if t == nil || int(r.id) >= len(t.parts) {
					r.ec = 3
					anyErr = true
				} else {
					if left := maxBytes - total; pm > left {
						pm = left
					}
					if pm > 0 || total == 0 {
						var w chan struct{}
						r.s, r.hw, r.ec, w = t.parts[r.id].slice(off, pm)
						if w != nil {
							wait = w
						}
						total += r.s.n
						if r.ec != 0 {
							anyErr = true
						}
					} else {
						r.hw = t.parts[r.id].next
					}
				}
				x.ps = append(x.ps, r)
			}
			ts = append(ts, x)
		}
		if total < int64(minBytes) && !anyErr && time.Now().Before(deadline) && wait != nil {
			tm := time.NewTimer(time.Until(deadline))
			select {
			case <-wait:
			case <-tm.C:
			}
			tm.Stop()
			if time.Now().Before(deadline) {
				continue
			}
		}
		// encode: header pieces between segments
		out := c.out[:0]
		out = append(out, 0, 0, 0, 0)
		out = ap32(out, corr)
		out = ap32(out, 0)
		if ver >= 7 {
			out = ap16(out, 0)
			out = ap32(out, 0)
		}
		out = ap32(out, int32(len(ts)))
		type cut struct {
			at int
			s  seg
		}
		var cuts []cut
		for _, x := range ts {
			out = ap16(out, int16(len(x.name)))
			out = append(out, x.name...)
			out = ap32(out, int32(len(x.ps)))
			for _, r := range x.ps {
				out = ap32(out, r.id)
				out = ap16(out, r.ec)
				out = ap64(out, r.hw)
				out = ap64(out, r.hw)
				if ver >= 5 {
					out = ap64(out, 0)
				}
				out = ap32(out, -1)
				if ver >= 11 {
					out = ap32(out, -1)
				}
				out = ap32(out, int32(r.s.n))
				if r.s.n > 0 {
					cuts = append(cuts, cut{len(out), r.s})
				}
			}
		}
		binary.BigEndian.PutUint32(out, uint32(int64(len(out))-4+total))
		defer func() { c.out = out[:0] }()
		prev := 0
		if *fmode == "copy" {
			if need := int64(len(out)) + total; int64(cap(c.big)) < need {
				c.big = make([]byte, 0, need)
			}
			big := c.big[:0]
			for _, k := range cuts {
				big = append(big, out[prev:k.at]...)
				n := len(big)
				big = big[:n+int(k.s.n)]
				if _, err := syscall.Pread(k.s.p.fd, big[n:], k.s.pos); err != nil {
					return err
				}
				prev = k.at
			}
			big = append(big, out[prev:]...)
			_, err := c.c.Write(big)
			return err
		}
		for _, k := range cuts {
			if *fmode == "readfrom" {
				if _, err := c.c.Write(out[prev:k.at]); err != nil {
					return err
				}
				f, err := os.Open(k.s.p.f.Name())
				if err != nil {
					return err
				}
				f.Seek(k.s.pos, 0)
				_, err = c.c.(*net.TCPConn).ReadFrom(&io.LimitedReader{R: f, N: k.s.n})
				f.Close()
				if err != nil {
					return err
				}
			} else {
				if err := c.sendMore(out[prev:k.at]); err != nil {
					return err
				}
				if err := c.sendfile(k.s); err != nil {
					return err
				}
			}
			prev = k.at
		}
		if prev < len(out) {
			_, err := c.c.Write(out[prev:])
			return err
		}
		return nil
	}
}

func (c *conn) sendMore(b []byte) error {
	var err error
	e := c.rc.Write(func(fd uintptr) bool {
		for len(b) > 0 {
			n, _, errno := syscall.Syscall6(syscall.SYS_SENDTO, fd, uintptr(ptr(b)), uintptr(len(b)), syscall.MSG_NOSIGNAL|0x8000, 0, 0)
			if errno == syscall.EAGAIN {
				return false
			}
			if errno == syscall.EINTR {
				continue
			}
			if errno != 0 {
				err = errno
				return true
			}
			b = b[n:]
		}
		return true
	})
	if e != nil {
		return e
	}
	return err
}

func (c *conn) sendfile(s seg) error {
	off, rem := s.pos, int(s.n)
	var err error
	e := c.rc.Write(func(fd uintptr) bool {
		for rem > 0 {
			n, e := syscall.Sendfile(int(fd), s.p.fd, &off, rem)
			if n > 0 {
				rem -= n
			}
			switch e {
			case nil:
				if n == 0 {
					err = io.ErrUnexpectedEOF
					return true
				}
			case syscall.EAGAIN:
				return false
			case syscall.EINTR:
			default:
				err = e
				return true
			}
		}
		return true
	})
	if e != nil {
		return e
	}
	return err
}

var keys = map[int][2]int16{0: {3, 8}, 1: {4, 11}, 2: {1, 7}, 3: {0, 12}, 18: {0, 3}, 19: {0, 7}, 20: {0, 5}, 22: {0, 4}}
