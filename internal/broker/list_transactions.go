package broker

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// ListTransactions (66), versions 0 to 2: the transactional ids that this broker coordinates and the client may
// describe. Clients ask every broker.
//
//	1  a filter by duration (KIP-994)
//	2  a filter by an RE2 pattern, which must match the whole id (KIP-1152)

// maxPatternBytes is the maximum length of a transactional id pattern. It bounds the cost of compiling and
// matching the pattern.
const maxPatternBytes = 4 << 10

func (b *Broker) listTransactions(c *call, req *kmsg.ListTransactionsRequest) kmsg.Response {
	if !c.awaitPlace() {
		return nil
	}
	defer b.largeResponses.Give(1)
	resp := kmsg.NewPtrListTransactionsResponse()
	match, unknownStates := b.transactionFilter(req)
	list, err := b.matchingTransactions(c, match, req.TransactionalIDPattern)
	resp.ErrorCode, resp.UnknownStateFilters = code(err), unknownStates
	for _, l := range list {
		resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
			TransactionalID: l.ID, ProducerID: l.ProducerID, TransactionState: l.State.String(),
		})
	}
	return resp
}

// transactionFilter returns a predicate for the request's state, producer id and duration filters. It also
// returns the state names in the request that are not valid.
func (b *Broker) transactionFilter(req *kmsg.ListTransactionsRequest) (match func(*txn.Metadata) bool, unknownStates []string) {
	states := map[txn.State]bool{}
	for _, name := range req.StateFilters {
		if state, ok := txn.ParseState(name); ok {
			states[state] = true
		} else {
			unknownStates = append(unknownStates, name)
		}
	}
	producers := slices.Sorted(slices.Values(req.ProducerIDFilters))
	now := b.opts.Clock.NowMillis()
	return func(md *txn.Metadata) bool {
		_, listed := slices.BinarySearch(producers, md.Producer.ID)
		return (len(req.StateFilters) == 0 || states[md.State]) && (len(producers) == 0 || listed) &&
			(req.Version < 1 || req.DurationFilterMillis < 0 || now-md.StartMillis > req.DurationFilterMillis)
	}, unknownStates
}

// matchingTransactions returns the ids that pass the filters and that the client may describe, in order.
func (b *Broker) matchingTransactions(c *call, match func(*txn.Metadata) bool, pattern *string) ([]txn.Listed, error) {
	if err := b.requireTransactions(); err != nil {
		return nil, err
	}
	re, err := idPattern(pattern)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	list, err := b.opts.TxnCoordinator.List(c.ctx, match)
	c.awaited(began)
	list = slices.DeleteFunc(list, func(l txn.Listed) bool {
		return c.ctx.Err() != nil || !c.session.allowed(acl.Describe, acl.TransactionalID, l.ID) || re != nil && !matchesWhole(re, l.ID)
	})
	if c.ctx.Err() != nil {
		return nil, c.ctx.Err()
	}
	slices.SortFunc(list, func(x, y txn.Listed) int { return strings.Compare(x.ID, y.ID) })
	return list, err
}

// idPattern compiles the pattern of a request. It returns nil if there is none.
func idPattern(pattern *string) (*regexp.Regexp, error) {
	if pattern == nil || *pattern == "" {
		return nil, nil
	}
	if len(*pattern) > maxPatternBytes {
		return nil, metadata.Errorf(codeInvalidRegularExpression, "the pattern is longer than %d bytes", maxPatternBytes)
	}
	re, err := regexp.Compile(*pattern)
	if err != nil {
		return nil, metadata.Errorf(codeInvalidRegularExpression, "%v", err)
	}
	re.Longest()
	return re, nil
}

func matchesWhole(longest *regexp.Regexp, s string) bool {
	at := longest.FindStringIndex(s)
	return at != nil && at[0] == 0 && at[1] == len(s)
}
