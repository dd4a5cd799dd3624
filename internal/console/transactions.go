package console

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
)

type transactionsPage struct {
	list[transaction]
	Incomplete bool
}

type transaction struct {
	kadm.DescribedTransaction
	Age, Timeout time.Duration
}

func (r *request) transactions() (any, error) {
	open, err := client.OpenTransactions(r.ctx, r.admin)
	rows := make([]transaction, len(open))
	for i, t := range open {
		rows[i] = transaction{t, max(0, time.Since(time.UnixMilli(t.StartTimestamp))), time.Duration(t.TimeoutMillis) * time.Millisecond}
	}
	return transactionsPage{paginate(r, rows), err != nil || r.lacksCoordinators(metadata.TransactionStateTopic)}, client.AllowPartial(err, "")
}

func (r *request) abortTransaction() (outcome, error) {
	id := r.form.Get("id")
	if err := r.confirm(id, "Abort transaction", "This discards the open transaction and fences its producer, which must then be restarted."); err != nil {
		return outcome{}, err
	}
	described, err := r.admin.DescribeTransactions(r.ctx, id)
	if err := cmp.Or(err, described[id].Err); err != nil {
		return outcome{}, err
	}
	if described[id].State != "Ongoing" {
		return outcome{}, client.Invalidf("the transaction has already ended")
	}
	return noticef("Aborted the transaction of %s", id), client.FenceProducer(r.ctx, r.kafka, described[id])
}
