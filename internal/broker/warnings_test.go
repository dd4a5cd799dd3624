package broker

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/logging"
)

// A producer that asks again and again with its transactional id does not fill the log.
func TestTransactionalProducersAreLoggedSeldom(t *testing.T) {
	var out bytes.Buffer
	level0 := &boxController{}
	level0.img.Store(metadata.Empty())
	b := &Broker{log: slog.New(slog.NewTextHandler(&out, nil)), ctl: level0}
	id := "payments"
	for range 100 {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID = &id
		b.initProducerID(&call{session: &session{broker: b, client: new(listener.Client)}}, req)
	}
	if n := strings.Count(out.String(), "\n"); n != 1 || !strings.Contains(out.String(), id) {
		t.Errorf("%d lines:\n%s", n, &out)
	}
	// Most give up before that: when they look for the coordinator of their transactions.
	out.Reset()
	b.warnings = logging.Limiter{}
	for range 100 {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorType, req.CoordinatorKey = coordinatorOfTransactions, id
		b.findCoordinator(&call{ctx: t.Context(), clientID: "till", session: &session{broker: b, client: new(listener.Client)}}, req)
	}
	if n := strings.Count(out.String(), "\n"); n != 1 || !strings.Contains(out.String(), id) || !strings.Contains(out.String(), "client_id=till") {
		t.Errorf("%d lines:\n%s", n, &out)
	}
}
