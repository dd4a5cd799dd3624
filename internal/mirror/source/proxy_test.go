package source

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRequestsSkipAProxyWhoseBrokerIsDown(t *testing.T) {
	onRedirected(t, "source", func(t *testing.T, r *redirected) {
		r.target.Store(r.start("source", 9003, 9004, 9005))
		dial := r.o.Dial
		r.o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if !strings.HasSuffix(address, ":9004") {
				return dial(ctx, network, address)
			}
			conn, proxy := net.Pipe()
			go func() {
				_, _ = proxy.Read(make([]byte, 1024))
				proxy.Close()
			}()
			return conn, nil
		}
		r.wantCluster(r.client(), "source")
		for range 12 {
			if _, err := r.client().Request(t.Context(), kmsg.NewPtrDescribeClientQuotasRequest()); err != nil {
				t.Fatal(err)
			}
		}
		_, err := r.client().Broker(1).Request(t.Context(), kmsg.NewPtrDescribeClusterRequest())
		if !NotConnected(err) || !strings.Contains(Explain(err).Error(), "if a proxy has that address") {
			t.Errorf("the broker behind the proxy fails with %v", Explain(err))
		}
	})
}

// droppingConn loses its connection in place of one request.
type droppingConn struct {
	net.Conn
	remaining *atomic.Int32 // the requests until then, on all connections
	dropped   atomic.Bool
}

func (c *droppingConn) Write(p []byte) (int, error) {
	if c.remaining.Add(-1) == 0 {
		c.dropped.Store(true)
		return len(p), c.Close()
	}
	return c.Conn.Write(p)
}

func (c *droppingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.dropped.Load() {
		return 0, io.EOF
	}
	return n, err
}

func (c *droppingConn) SetReadDeadline(t time.Time) error {
	if c.dropped.Load() {
		return nil
	}
	return c.Conn.SetReadDeadline(t)
}

func TestRequestsOutlastTheLossOfAnyConnection(t *testing.T) {
	var remaining atomic.Int32
	for at := int32(1); remaining.Load() <= 0; at++ {
		onRedirected(t, "source", func(t *testing.T, r *redirected) {
			remaining.Store(at)
			dial := r.o.Dial
			r.o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				return &droppingConn{Conn: conn, remaining: &remaining}, err
			}
			c := r.client()
			_, identifyErr := c.ClusterID(t.Context())
			_, pinnedErr := c.Retrying(0).Request(t.Context(), kmsg.NewPtrDescribeClusterRequest())
			_, shardedErr := kadm.NewClient(c.Client).ListGroups(t.Context())
			if err := errors.Join(identifyErr, pinnedErr, shardedErr); err != nil {
				t.Errorf("without request %d: %v", at, err)
			}
		})
	}
}
