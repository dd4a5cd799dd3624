package messages

import (
	"cmp"
	"context"

	"github.com/chronik-stream/chronik/internal/client/serde"
)

// Query selects the records of a search, an export or a replay.
type Query struct {
	Reader  *Reader
	Decoder *serde.Decoder
	Filter  *Filter
}

// WithoutDisplay returns a query for a caller that uses the original bytes. It decodes records only to filter them.
func (q *Query) WithoutDisplay() Query {
	if q.Filter == nil {
		return Query{Reader: q.Reader, Decoder: &serde.Decoder{}}
	}
	return *q
}

// Tally counts the records that a query has scanned.
type Tally struct {
	Records, Bytes int64
	Matches        int64
	Uncommitted    int64 // matches that are aborted or pending
	Undecoded      int64 // records that could not be decoded completely
	DecodeErr      error // of one of them
}

func (t *Tally) add(other Tally) {
	t.Records += other.Records
	t.Bytes += other.Bytes
	t.Matches += other.Matches
	t.Uncommitted += other.Uncommitted
	t.Undecoded += other.Undecoded
	t.DecodeErr = cmp.Or(t.DecodeErr, other.DecodeErr)
}

// Examine decodes a record into d, counts it, and reports whether it matches.
func (q *Query) Examine(ctx context.Context, r Record, d *serde.Decoded, t *Tally) bool {
	*d = q.Decoder.Decode(ctx, r.Record)
	t.Records++
	t.Bytes += Size(r.Record)
	if err := d.Problem(); err != nil {
		t.Undecoded++
		t.DecodeErr = err
	}
	if !q.Filter.Match(d) {
		return false
	}
	t.Matches++
	if r.Outcome != Committed {
		t.Uncommitted++
	}
	return true
}

// scan calls visit for the matching records of a range. Its second argument is valid only during the call.
func (q *Query) scan(ctx context.Context, span Range, t *Tally, visit func(Record, *serde.Decoded) error) error {
	var d serde.Decoded
	return q.Reader.Read(ctx, span, func(r Record) error {
		if !q.Examine(ctx, r, &d, t) {
			return nil
		}
		return visit(r, &d)
	})
}
