package txnrpc

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/rpc"
	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

// Handler serves a request and returns one result for each of its partitions. It must return when ctx ends.
type Handler func(ctx context.Context, req *txnv1.Request) []*txnv1.Result

// Register serves the requests of other nodes with h.
func Register(r grpc.ServiceRegistrar, h Handler) {
	txnv1.RegisterTransactionsServer(r, &server{handle: h, latest: map[process]uint64{}})
}

type server struct {
	txnv1.UnimplementedTransactionsServer
	handle Handler

	mu     sync.Mutex
	latest map[process]uint64 // the highest stream number
}

// process is one run of a node. The markers of an earlier run are fenced by their coordinator epoch.
type process struct {
	node        int32
	incarnation [16]byte
}

var errFencedStream = status.Error(codes.Aborted, "the caller has opened a newer stream")

// admit returns an error if the caller has used a later stream.
func (s *server) admit(ctx context.Context, stream uint64) error {
	caller, _ := rpc.CallerFrom(ctx)
	from := process{caller.NodeID, caller.Incarnation}
	s.mu.Lock()
	defer s.mu.Unlock()
	if stream < s.latest[from] {
		return errFencedStream
	}
	s.latest[from] = stream
	return nil
}

// Exchange implements txnv1.TransactionsServer.
func (s *server) Exchange(exchange txnv1.Transactions_ExchangeServer) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, fail := context.WithCancelCause(exchange.Context())
	defer fail(nil)
	responses := make(chan *txnv1.Response, queueLength)
	wg.Go(func() {
		fail(sendBatches(ctx, responses, func(batch []*txnv1.Response) error {
			return exchange.Send(&txnv1.Responses{Responses: batch})
		}))
	})
	// Recv does not notice that the node shuts down. It returns when this handler does.
	received := make(chan *txnv1.Requests)
	go func() { fail(receive(ctx, exchange, received)) }()
	for {
		select {
		case batch := <-received:
			if err := s.admit(ctx, batch.GetStream()); err != nil {
				return err
			}
			for _, req := range batch.GetRequests() {
				wg.Go(func() { s.serve(ctx, req, responses) })
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func receive(ctx context.Context, exchange txnv1.Transactions_ExchangeServer, to chan<- *txnv1.Requests) error {
	for {
		batch, err := exchange.Recv()
		if err != nil {
			return err
		}
		select {
		case to <- batch:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *server) serve(ctx context.Context, req *txnv1.Request, responses chan<- *txnv1.Response) {
	select {
	case responses <- &txnv1.Response{Id: req.GetId(), Results: s.handle(ctx, req)}:
	case <-ctx.Done():
	}
}
