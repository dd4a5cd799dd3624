package history

import (
	"slices"
	"testing"
)

// madeUp is a history of transactions that copy the partition "in" to the two partitions of "out".
type madeUp struct {
	txnHistory
	final finalState
	ends  [2]int64
}

// write appends a transaction that copies the given inputs, alternating between the output partitions.
func (m *madeUp) write(o outcome, inputs ...int64) (records []read) {
	txn := m.begin(2, len(inputs))
	for i, input := range inputs {
		records = append(records, read{place: place{"out", int32(i % 2), m.ends[i%2]}, output: output{txn, i, place{"in", 0, input}}})
		m.ends[i%2] += 2 // leaves a gap, as markers do
	}
	m.set(txn, o)
	return records
}

// ended sets the committed offset and the records that are visible at the end.
func (m *madeUp) ended(offset int64, visible ...[]read) {
	m.final.offsets, m.final.reads = map[partition]int64{{"in", 0}: offset}, slices.Concat(visible...)
}

func (m *madeUp) consume(records ...read) {
	for _, r := range records {
		m.observe(r)
	}
}

func TestTransactionAnomalies(t *testing.T) {
	for _, c := range []struct {
		name string
		want []anomaly
		run  func(m *madeUp)
	}{
		{"commits, an abort and an abandoned transaction", nil, func(m *madeUp) {
			first := m.write(committed, 0, 1)
			m.write(aborted, 2, 3)
			m.write(open, 2)
			second := m.write(committed, 2, 3)
			m.consume(first...)
			m.consume(second[0])
			m.ended(4, first, second)
		}},
		{"a commit without a response took effect", nil, func(m *madeUp) { m.ended(2, m.write(committing, 0, 1)) }},
		{"a commit without a response had no effect", nil, func(m *madeUp) { m.write(committing, 0, 1); m.ended(0) }},
		{"write.caching loses a committed record", nil, func(m *madeUp) {
			records := m.write(committed, 0)
			m.consume(read{place{"cached", 0, 0}, output{index: 1}, true})
			m.ended(1, records)
		}},

		{"an aborted transaction is visible", []anomaly{abortedRead}, func(m *madeUp) { m.ended(1, m.write(aborted, 0)) }},
		{"an abandoned transaction is visible", []anomaly{abortedRead}, func(m *madeUp) { m.ended(1, m.write(open, 0)) }},
		{"an aborted record was visible once", []anomaly{abortedRead}, func(m *madeUp) { m.consume(m.write(aborted, 0)...) }},
		{"an aborted record is visible with write.caching", []anomaly{abortedRead}, func(m *madeUp) {
			m.write(aborted, 0)
			m.ended(0, []read{{place{"cached", 0, 0}, output{index: 1}, true}})
		}},
		{"a record is read before the commit", []anomaly{prematureRead}, func(m *madeUp) {
			records := m.write(open, 0)
			m.consume(records...)
			m.set(records[0].txn, committed)
			m.ended(1, records)
		}},
		{"one partition lacks its records", []anomaly{tornRead}, func(m *madeUp) { m.ended(1, m.write(committing, 0, 1)[:1]) }},
		{"records are committed without their offsets", []anomaly{tornRead}, func(m *madeUp) { m.ended(0, m.write(committed, 0)) }},
		{"an input is copied twice", []anomaly{duplicate}, func(m *madeUp) { m.ended(1, m.write(committing, 0), m.write(committed, 0)) }},
		{"a retried batch is stored twice", []anomaly{duplicate}, func(m *madeUp) {
			records := m.write(committed, 0)
			again := records[0]
			again.offset++
			m.ended(1, records, []read{again})
		}},
		{"the consumer receives a record twice", []anomaly{duplicate}, func(m *madeUp) {
			records := m.write(committed, 0)
			m.consume(records[0], records[0])
			m.ended(1, records)
		}},
		{"an acknowledged commit is undone", []anomaly{loss}, func(m *madeUp) { m.write(committed, 0); m.ended(0) }},
		{"offsets are committed without their records", []anomaly{loss}, func(m *madeUp) { m.write(committing, 0); m.ended(1) }},
		{"a record disappears after it was read", []anomaly{loss}, func(m *madeUp) { m.consume(m.write(committing, 0)...) }},
		{"the consumer skips a committed record", []anomaly{loss}, func(m *madeUp) {
			first, second := m.write(committed, 0), m.write(committed, 1)
			m.consume(second...)
			m.ended(2, first, second)
		}},
		{"a transaction stays open", []anomaly{hanging}, func(m *madeUp) {
			m.write(open, 0)
			m.write(committed, 0)
			m.final.stuck = []string{"out-0"}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := new(madeUp)
			c.run(m)
			findings := m.check(m.final)
			var got []anomaly
			for _, f := range findings {
				got = append(got, f.anomaly)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("found %q, want %q", findings, c.want)
			}
		})
	}
}
