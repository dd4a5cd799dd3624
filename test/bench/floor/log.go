package floor

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"log"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

type (
	batchAt struct{ base, pos int64 }
	part    struct {
		mu    sync.Mutex
		f     *os.File
		fd    int
		next  int64
		size  int64
		idx   []batchAt
		wait  chan struct{}
		ch    chan handreq
		pre   int64
		dirty bool
	}
)

type topic struct {
	name  string
	id    [16]byte
	parts []*part
}

var (
	tmu    sync.RWMutex
	topics = map[string]*topic{}
)

func getTopic(name []byte) *topic {
	tmu.RLock()
	t := topics[string(name)]
	tmu.RUnlock()
	return t
}

func mkTopic(name string, n int) *topic {
	tmu.Lock()
	defer tmu.Unlock()
	if t := topics[name]; t != nil {
		return t
	}
	if n <= 0 {
		n = 1
	}
	t := &topic{name: name}
	copy(t.id[:], name)
	for i := 0; i < n; i++ {
		f, err := os.OpenFile(filepath.Join(*dir, fmt.Sprintf("%s-%d.log", name, i)), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
		if err != nil {
			log.Fatal(err)
		}
		p := &part{f: f, fd: int(f.Fd())}
		if *handoff {
			p.ch = make(chan handreq, 64)
			go p.loop()
		}
		t.parts = append(t.parts, p)
	}
	topics[name] = t
	return t
}

// group commit
type committer struct {
	mu      sync.Mutex
	cond    *sync.Cond
	seq     int64 // appended
	durable int64
	kick    chan struct{}
	dirty   map[*part]struct{}
}

var gc = &committer{kick: make(chan struct{}, 1), dirty: map[*part]struct{}{}}

func (g *committer) appended(p *part) int64 {
	g.mu.Lock()
	g.seq++
	s := g.seq
	g.dirty[p] = struct{}{}
	g.mu.Unlock()
	select {
	case g.kick <- struct{}{}:
	default:
	}
	return s
}

func (g *committer) run() {
	g.cond = sync.NewCond(&g.mu)
	for range g.kick {
		g.mu.Lock()
		s := g.seq
		d := g.dirty
		g.dirty = map[*part]struct{}{}
		g.mu.Unlock()
		var wg sync.WaitGroup
		for p := range d {
			wg.Go(func() { syscall.Fdatasync(p.fd) })
		}
		wg.Wait()
		g.mu.Lock()
		g.durable = s
		g.mu.Unlock()
		g.cond.Broadcast()
	}
}

func (g *committer) waitFor(s int64) {
	g.mu.Lock()
	for g.durable < s {
		g.cond.Wait()
	}
	g.mu.Unlock()
}

func (p *part) append(b []byte) (int64, int16) {
	// b: one or more v2 batches
	for q := b; len(q) > 0; {
		if len(q) < 61 || q[16] != 2 {
			return -1, 2
		}
		l := 12 + int(binary.BigEndian.Uint32(q[8:]))
		if l > len(q) {
			return -1, 2
		}
		if !*nocrc && crc32.Checksum(q[21:l], castagnoli) != binary.BigEndian.Uint32(q[17:]) {
			return -1, 2
		}
		q = q[l:]
	}
	p.mu.Lock()
	base := p.next
	pos := p.size
	for q := b; len(q) > 0; {
		l := 12 + int(binary.BigEndian.Uint32(q[8:]))
		binary.BigEndian.PutUint64(q, uint64(p.next))
		binary.BigEndian.PutUint32(q[12:], 0)
		p.idx = append(p.idx, batchAt{p.next, pos})
		p.next += int64(int32(binary.BigEndian.Uint32(q[23:]))) + 1
		pos += int64(l)
		q = q[l:]
	}
	if *prealloc > 0 && pos > p.pre {
		syscall.Fallocate(p.fd, 1, p.pre, *prealloc)
		p.pre += *prealloc
	}
	if !*nowrite {
		at := p.size
		if *window > 0 {
			at %= *window
		}
		if _, err := syscall.Pwrite(p.fd, b, at); err != nil {
			p.mu.Unlock()
			return -1, 56
		}
	}
	p.size = pos
	w := p.wait
	p.wait = nil
	p.mu.Unlock()
	if w != nil {
		close(w)
	}
	return base, 0
}

type handreq struct {
	b    []byte
	resp chan handres
}
type handres struct {
	base int64
	ec   int16
}

var hpool = sync.Pool{New: func() any { return make(chan handres, 1) }}

func (p *part) loop() {
	for r := range p.ch {
		b, e := p.append(r.b)
		r.resp <- handres{b, e}
	}
}

func (p *part) viaGoroutine(b []byte) (int64, int16) {
	c := hpool.Get().(chan handres)
	p.ch <- handreq{b, c}
	r := <-c
	hpool.Put(c)
	return r.base, r.ec
}
