package txnrpc

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

// Handler serves a request and returns one result for each of its partitions. It must return when ctx ends.
type Handler func(ctx context.Context, req *txnv1.Request) []*txnv1.Result

// Register serves the requests of other nodes with h.
func Register(r grpc.ServiceRegistrar, h Handler) {
	txnv1.RegisterTransactionsServer(r, server{handle: h})
}

type server struct {
	txnv1.UnimplementedTransactionsServer
	handle Handler
}

// Exchange implements txnv1.TransactionsServer.
func (s server) Exchange(exchange txnv1.Transactions_ExchangeServer) error {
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

func (s server) serve(ctx context.Context, req *txnv1.Request, responses chan<- *txnv1.Response) {
	select {
	case responses <- &txnv1.Response{Id: req.GetId(), Results: s.handle(ctx, req)}:
	case <-ctx.Done():
	}
}
