package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// OpenTransactions describes the open transactions, the oldest first. With an error, the list may be incomplete.
func OpenTransactions(ctx context.Context, adm *kadm.Client) ([]kadm.DescribedTransaction, error) {
	listed, incomplete := adm.ListTransactions(ctx, nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
	if len(listed) == 0 {
		return nil, incomplete
	}
	described, err := adm.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	open := slices.DeleteFunc(described.Sorted(), func(t kadm.DescribedTransaction) bool { return !IsOpenTransaction(t.State) })
	slices.SortStableFunc(open, func(a, b kadm.DescribedTransaction) int { return cmp.Compare(a.StartTimestamp, b.StartTimestamp) })
	return open, cmp.Or(incomplete, err)
}

// IsOpenTransaction reports whether a transaction in the given state still blocks read_committed consumers.
func IsOpenTransaction(state string) bool {
	return state == "Ongoing" || strings.HasPrefix(state, "Prepare")
}

// CheckCoordinators returns an error if some transactions have no coordinator. Requests go to live brokers only, so a
// list would omit those transactions silently.
func CheckCoordinators(ctx context.Context, adm *kadm.Client) error {
	topics, err := adm.ListTopicsWithInternal(ctx, metadata.TransactionStateTopic)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil // describing transactions needs no permission on that topic
	}
	if err != nil {
		return err
	}
	partitions, offline := topics[metadata.TransactionStateTopic].Partitions, 0
	for _, p := range partitions {
		if p.Leader < 0 {
			offline++
		}
	}
	if offline > 0 {
		return fmt.Errorf("%d of %d partitions of %s have no leader, so their transactions are unknown; check 'chronik-server cluster status'",
			offline, len(partitions), metadata.TransactionStateTopic)
	}
	return nil
}

// FenceProducer starts a new producer epoch, which makes the coordinator abort the open transaction.
func FenceProducer(ctx context.Context, cl *kgo.Client, t kadm.DescribedTransaction) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &t.TxnID, t.TimeoutMillis
	for {
		resp, err := req.RequestWith(ctx, cl)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) { // the markers are still being written
			return err
		}
		if err := clock.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}
