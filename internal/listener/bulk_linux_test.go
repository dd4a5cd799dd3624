package listener

import (
	"bytes"
	"io"
	"sync"
	"testing"
)

// The reader flushes the writer's buffer whenever it has read all requests, so both directions run at once.
func TestTLSInBothDirectionsWithAndWithoutBulkBuffers(t *testing.T) {
	for name, taken := range map[string]int{"available": 0, "exhausted": maxBulk} {
		t.Run(name, func(t *testing.T) {
			for range taken {
				if b := bulk.get(); b != nil {
					defer bulk.put(b)
				}
			}
			p, want := implementations["TLS"](t), pattern(2<<20)
			defer p.conn.Close()
			defer p.client.Close()
			var peers sync.WaitGroup
			defer peers.Wait()
			peers.Go(func() {
				for rest := want; len(rest) > 0; rest = rest[min(len(rest), 50_000):] {
					_, _ = p.client.Write(rest[:min(len(rest), 50_000)])
				}
			})
			peers.Go(func() {
				in := &buffer{size: len(want), until: len(want)}
				if err := p.conn.Serve(in); err != errEnough || !bytes.Equal(in.b[:in.n], want) {
					t.Errorf("the server has read %d other bytes, and then got %v", in.n, err)
				}
			})
			peers.Go(func() {
				got := make([]byte, len(want))
				if n, err := io.ReadFull(p.client, got); !bytes.Equal(got, want) {
					t.Errorf("the client has read %d other bytes, and then got %v", n, err)
				}
			})
			if _, err := p.conn.Write(want[:sealedHeld], true, true); err != nil {
				t.Error(err)
			}
			if _, err := p.conn.Write(want[sealedHeld:], false, true); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAClosedConnectionReturnsItsBulkBuffer(t *testing.T) {
	p := implementations["TLS"](t)
	defer p.client.Close()
	if _, err := p.conn.Write(make([]byte, 16<<20), false, false); err != nil {
		t.Fatal(err)
	}
	if lent := bulk.lent.Load(); lent != 1 {
		t.Errorf("a client that does not read holds %d buffers, want 1", lent)
	}
	p.conn.Close()
	if lent := bulk.lent.Load(); lent != 0 {
		t.Errorf("%d buffers are still lent", lent)
	}
}
