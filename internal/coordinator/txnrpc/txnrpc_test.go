package txnrpc

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/chronik-stream/chronik/internal/rpc/exchange"
	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

// Requests of these producers get no response, and one with too few results. Others get their producer id back.
const stalled, short = -1, -2

func echo(ctx context.Context, req *txnv1.Request) []*txnv1.Result {
	switch req.GetProducerId() {
	case stalled:
		<-ctx.Done()
	case short:
		return nil
	}
	return []*txnv1.Result{{Status: txnv1.Status(req.GetProducerId())}}
}

// withClient runs a test with a client whose nodes are all one server.
func withClient(t *testing.T, test func(t *testing.T, c *Client)) {
	synctest.Test(t, func(t *testing.T) {
		ln, server := bufconn.Listen(1<<16), grpc.NewServer(grpc.WaitForHandlers(true))
		Register(server, echo)
		go func() { _ = server.Serve(ln) }() // it returns at Stop
		defer server.Stop()
		conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return ln.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		c := NewClient(func(int32) grpc.ClientConnInterface { return conn })
		defer c.Close()
		test(t, c)
	})
}

func call(ctx context.Context, c *Client, node int32, producer int64) error {
	results, err := c.Call(ctx, node, &txnv1.Request{ProducerId: producer, Partitions: []*txnv1.Partition{{}}})
	if err == nil && int64(results[0].GetStatus()) != producer {
		return errors.New("got the response to another request")
	}
	return err
}

func callStalled(ctx context.Context, c *Client, node int32) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call(ctx, c, node, stalled) }()
	synctest.Wait()
	return result
}

func TestAStalledRequestDelaysNoOther(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		result := callStalled(ctx, c, 1)
		var wg sync.WaitGroup
		for producer := range int64(2048) { // more than a queue holds
			wg.Go(func() {
				if err := call(ctx, c, 1, producer); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if err := <-result; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the stalled request: %v", err)
		}
	})
}

func TestRetainAndCloseFailCalls(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client) {
		first, second := callStalled(t.Context(), c, 1), callStalled(t.Context(), c, 2)
		c.Retain(func(node int32) bool { return node == 2 })
		if err := <-first; !errors.Is(err, exchange.ErrDisconnected) {
			t.Errorf("after Retain: %v", err)
		}
		if err := call(t.Context(), c, 1, 7); err != nil {
			t.Errorf("on a new stream: %v", err)
		}
		c.Close()
		for _, err := range []error{<-second, call(t.Context(), c, 1, 7)} {
			if !errors.Is(err, exchange.ErrClosed) {
				t.Errorf("after Close: %v", err)
			}
		}
	})
}

func TestALaterStreamFencesAnEarlierOne(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client) {
		for range 2 {
			c.Retain(func(int32) bool { return false })
			if err := call(t.Context(), c, 1, 7); err != nil {
				t.Fatal(err)
			}
		}
		// The first stream of this client looks like the late arrival of the first one above.
		late := NewClient(c.conn)
		defer late.Close()
		if err := call(t.Context(), late, 1, 7); !errors.Is(err, exchange.ErrFencedStream) {
			t.Errorf("on the earlier stream: %v", err)
		}
		if err := call(t.Context(), c, 1, 7); err != nil {
			t.Errorf("on the later stream: %v", err)
		}
	})
}

func TestMissingResultsAreAnError(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client) {
		if err := call(t.Context(), c, 1, short); err == nil {
			t.Error("a response without results was accepted")
		}
	})
}
