package history

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"
)

// anomaly is a kind of violation of the guarantees of transactions or groups.
type anomaly string

const (
	abortedRead   anomaly = "aborted read"        // a record of a transaction that did not commit was returned
	prematureRead anomaly = "premature read"      // a record was returned before the commit was requested
	tornRead      anomaly = "torn transaction"    // only a part of a transaction's records and offsets is visible
	duplicate     anomaly = "duplicate"           // a record is stored twice, or an input was copied twice
	loss          anomaly = "loss"                // a committed record is missing, or an input was skipped
	hanging       anomaly = "hanging transaction" // a transaction stays open after its timeout
)

type finding struct {
	anomaly anomaly
	detail  string
}

// outcome is what the producer knows about its transaction.
type outcome int

const (
	open       outcome = iota // no end was requested; it can only be aborted
	committing                // the commit was requested, and the result is unknown
	committed
	aborted
)

type transaction struct {
	version int // of the transaction protocol
	records int // on topics that lose nothing
	outcome outcome
	since   time.Time // when the producer learned the outcome
}

// output is the value of a record that a transaction writes.
type output struct {
	txn   int   // index of the transaction
	index int   // of the record in the transaction
	input place // the record that it copies; the topic is empty if there is none
}

const outputFormat = "txn %d record %d copies %q %d %d"

func (o output) String() string {
	return fmt.Sprintf(outputFormat, o.txn, o.index, o.input.topic, o.input.partition, o.input.offset)
}

func parseOutput(value []byte) (o output, err error) {
	_, err = fmt.Sscanf(string(value), outputFormat, &o.txn, &o.index, &o.input.topic, &o.input.partition, &o.input.offset)
	return o, err
}

// read is a record that a read_committed consumer received.
type read struct {
	place
	output
	// lossy is set on a topic with write.caching, where a committed record may disappear.
	lossy bool
}

// txnHistory records what transactional producers did and what a read_committed consumer received meanwhile.
type txnHistory struct {
	mu       sync.Mutex
	txns     []transaction
	reads    []read // in the order of their arrival
	findings []finding
}

// begin adds a transaction that is going to write a number of records, and returns its index.
func (h *txnHistory) begin(version, records int) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.txns = append(h.txns, transaction{version: version, records: records})
	return len(h.txns) - 1
}

// set records an outcome. It must be called with committing before the commit is sent.
func (h *txnHistory) set(txn int, o outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.txns[txn].outcome, h.txns[txn].since = o, time.Now()
}

// observe records a read while transactions are running.
func (h *txnHistory) observe(r read) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads = append(h.reads, r)
	if h.txns[r.txn].outcome == open {
		h.findings = append(h.findings, finding{prematureRead, fmt.Sprintf("%v returned %q before the commit was requested", r.place, r.output)})
	}
}

// finalState is what a read_committed consumer finds after all producers have exited.
type finalState struct {
	reads   []read              // all records of the output topics
	offsets map[partition]int64 // the committed offsets of the input partitions
	stuck   []string            // descriptions of partitions and groups that still have an open transaction
}

// check returns the anomalies of the history.
func (h *txnHistory) check(final finalState) []finding {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := &txnCheck{txns: h.txns, findings: slices.Clone(h.findings)}
	c.uncommittedReads(slices.Concat(h.reads, final.reads))
	for _, what := range final.stuck {
		c.add(hanging, "%s", what)
	}
	if len(final.stuck) > 0 {
		return c.findings // everything behind the open transaction would look lost
	}
	lossy := func(r read) bool { return r.lossy }
	live, stored := slices.DeleteFunc(slices.Clone(h.reads), lossy), slices.DeleteFunc(slices.Clone(final.reads), lossy)
	c.atomicity(stored)
	c.exactlyOnce(stored, final.offsets)
	c.prefixes(live, stored)
	return c.findings
}

type txnCheck struct {
	txns     []transaction
	findings []finding
}

func (c *txnCheck) add(a anomaly, format string, args ...any) {
	c.findings = append(c.findings, finding{a, fmt.Sprintf(format, args...)})
}

func (c *txnCheck) name(txn int) string {
	return "transaction " + strconv.Itoa(txn) + " (version " + strconv.Itoa(c.txns[txn].version) + ")"
}

// uncommittedReads finds records of transactions that cannot have committed.
func (c *txnCheck) uncommittedReads(reads []read) {
	reported := map[place]bool{}
	for _, r := range reads {
		if o := c.txns[r.txn].outcome; (o == open || o == aborted) && !reported[r.place] {
			reported[r.place] = true
			c.add(abortedRead, "%v returned record %d of %s", r.place, r.index, c.name(r.txn))
		}
	}
}

// atomicity checks that each transaction is visible completely or not at all, and completely if its commit
// was acknowledged.
func (c *txnCheck) atomicity(stored []read) {
	at := map[output]place{}
	visible := make([]int, len(c.txns))
	for _, r := range stored {
		if first, ok := at[r.output]; ok {
			c.add(duplicate, "record %d of %s is at %v and at %v", r.index, c.name(r.txn), first, r.place)
			continue
		}
		at[r.output] = r.place
		visible[r.txn]++
	}
	for i, txn := range c.txns {
		switch n := visible[i]; {
		case n > 0 && n < txn.records:
			c.add(tornRead, "%d of the %d records of %s are visible", n, txn.records, c.name(i))
		case n == 0 && txn.records > 0 && txn.outcome == committed:
			c.add(loss, "the commit of %s was acknowledged, and none of its records is visible", c.name(i))
		}
	}
}

// exactlyOnce checks that each input below the committed offset has one copy, and that no other input has any.
func (c *txnCheck) exactlyOnce(stored []read, offsets map[partition]int64) {
	copies := map[place]int{} // by input, the transaction that copied it
	for _, r := range stored {
		if r.input.topic == "" {
			continue
		}
		if first, ok := copies[r.input]; ok && first != r.txn {
			c.add(duplicate, "input %v was copied by %s and by %s", r.input, c.name(first), c.name(r.txn))
		}
		copies[r.input] = r.txn
		if offset := offsets[partition{r.input.topic, r.input.partition}]; r.input.offset >= offset {
			c.add(tornRead, "%s copied input %v, and the committed offset is %d", c.name(r.txn), r.input, offset)
		}
	}
	for p, offset := range offsets {
		for input := (place{p.topic, p.index, 0}); input.offset < offset; input.offset++ {
			if _, ok := copies[input]; !ok {
				c.add(loss, "input %v has no copy, and the committed offset is %d", input, offset)
			}
		}
	}
}

// prefixes checks that what the consumer received from each partition is a prefix of its final content.
func (c *txnCheck) prefixes(live, stored []read) {
	rest := map[partition][]read{}
	for _, r := range stored {
		p := partition{r.topic, r.partition}
		rest[p] = append(rest[p], r)
	}
	last := map[partition]int64{}
	for _, r := range live {
		p := partition{r.topic, r.partition}
		if before, ok := last[p]; ok && r.offset <= before {
			c.add(duplicate, "the consumer received %v after offset %d", r.place, before)
			continue
		}
		last[p] = r.offset
		for ; len(rest[p]) > 0 && rest[p][0].offset < r.offset; rest[p] = rest[p][1:] {
			c.add(loss, "the consumer skipped %v, a record of %s", rest[p][0].place, c.name(rest[p][0].txn))
		}
		if len(rest[p]) > 0 && rest[p][0] == r {
			rest[p] = rest[p][1:]
		} else if o := c.txns[r.txn].outcome; o == committing || o == committed {
			c.add(loss, "the consumer received %v, a record of %s, which is no longer visible", r.place, c.name(r.txn))
		}
	}
}

// Events of the transactional workload. A run without one of them has not tested that case.
const (
	commitV1    = "commits of version 1"
	commitV2    = "commits of version 2"
	abort       = "aborts"
	fenced      = "fenced producers"
	abandoned   = "abandoned transactions"
	lateEndTxn  = "late EndTxn requests"
	lateProduce = "late Produce requests"
)

// TxnEvents counts the events of the transactional workload by name.
type TxnEvents map[string]int

// Missing returns the events that never happened.
func (e TxnEvents) Missing() []string {
	all := []string{commitV1, commitV2, abort, fenced, abandoned, lateEndTxn, lateProduce}
	return slices.DeleteFunc(all, func(name string) bool { return e[name] > 0 })
}

// String is one line.
func (e TxnEvents) String() string { return formatEvents("transactions", e) }

func formatEvents(title string, e map[string]int) string {
	s := title
	for _, name := range slices.Sorted(maps.Keys(e)) {
		s += fmt.Sprintf(", %d %s", e[name], name)
	}
	return s
}
