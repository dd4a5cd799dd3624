// Package replay copies the results of a search to a topic, such as dead letters to their source.
package replay

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/schema"
)

// A replay holds one fetch and one chunk in memory. A chunk ends at either limit.
const (
	// ChunkRecords counts the scanned records, including those that do not match.
	ChunkRecords = 2000
	chunkBytes   = 256 << 10
)

// Replay copies the matching, committed records of fixed ranges, one partition after the other and each in order.
// Records that arrive meanwhile are outside the ranges, so a topic can be replayed to itself.
type Replay struct {
	messages.Query
	Route   Route
	Edit    Edit
	Timeout time.Duration  // for the acknowledgment of a chunk
	Report  func(Progress) // called after each chunk, unless it is nil
}

// Progress is the state of a count or a replay. Its counts cover the offsets before Rest.
type Progress struct {
	messages.Tally
	Copied  int64
	Empty   int64 // dead letters without the key and value of their source record
	Deleted int64 // offsets that were deleted after the ranges were fixed
	// KeptSchema counts the copies whose replaced key or value still has a header with a schema ID.
	KeptSchema int64
	// InDoubt counts the records within Rest that were or may have been written before a failure.
	InDoubt int64
	Rest    []messages.Range
}

// Notes explains which records were left out or may be misread, and what a resumed replay may repeat.
func (p Progress) Notes() (notes []string) {
	add := func(n int64, noun, format string, args ...any) {
		if n > 0 {
			notes = append(notes, fmt.Sprintf(format, append([]any{client.Plural(n, noun)}, args...)...))
		}
	}
	add(p.Uncommitted, "record", "skipping %s of aborted or pending transactions")
	add(p.Empty, "dead letter", "skipping %s without a key and a value; replay the offsets in their headers from the source topic")
	add(p.Deleted, "offset", "skipping %s that retention or a truncation has deleted from the source")
	add(p.Undecoded, "record", "the search may miss %s that it could not decode: %v", p.DecodeErr)
	add(p.KeptSchema, "record", "keeping the schema ID in the headers of %s, so consumers decode the replacement with that schema; "+
		"unless it has that encoding, remove the header %s or %s with --remove-header", schema.KeyHeader, schema.ValueHeader)
	add(p.InDoubt, "more record", "%s may have been written, which resuming would duplicate")
	return notes
}

// Count finds out what Run would copy, and whether the destination has the partitions for it.
func (r Replay) Count(ctx context.Context, ranges []messages.Range) (Progress, error) {
	return r.run(ctx, Progress{Rest: ranges}, func([]*pendingCopy) error { return nil })
}

// Run copies the records in from.Rest with the settings and credentials of client. After an error or a cancellation,
// another call with the returned progress continues without a gap.
func (r Replay) Run(ctx context.Context, client *kgo.Client, from Progress) (Progress, error) {
	w, err := newWriter(client, r.Timeout)
	if err != nil {
		return from, err
	}
	defer w.producer.Close()
	r.Reader, from.InDoubt = r.Reader.WithClient(client), 0
	return r.run(ctx, from, w.write)
}

func (r Replay) run(ctx context.Context, from Progress, write func([]*pendingCopy) error) (Progress, error) {
	r.Query = r.WithoutDisplay()
	p := pass{Replay: r, write: write, done: from, scanned: from}
	for len(p.done.Rest) > 0 {
		span := p.done.Rest[0]
		err := r.Reader.ReadCountingDeleted(ctx, span, &p.scanned.Deleted, func(record messages.Record) error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return p.visit(ctx, record)
		})
		if err == nil && len(p.done.Rest) > 0 && p.done.Rest[0].Partition == span.Partition {
			err = p.flush(span.End)
		}
		if err != nil {
			return p.done, cmp.Or(p.failure, ctx.Err(), err)
		}
	}
	return p.done, nil
}

// pass is one call of Count or Run.
type pass struct {
	Replay
	write func([]*pendingCopy) error

	done    Progress
	scanned Progress // includes the chunk
	decoded serde.Decoded
	chunk   []*pendingCopy
	size    int64 // of the chunk
	started bool  // whether a record has been written
	failure error // of a write
}

func (p *pass) visit(ctx context.Context, r messages.Record) error {
	before := p.scanned
	matches := p.Examine(ctx, r, &p.decoded, &p.scanned.Tally)
	switch unfiltered := p.decoded.LookupFailure(); {
	case r.Outcome != messages.Committed:
	case !matches && unfiltered != nil:
		return fmt.Errorf("cannot filter %s-%d@%d: %w", r.Topic, r.Partition, r.Offset, unfiltered)
	case !matches:
	case lacksContent(r.Record) && p.Edit.Value == nil:
		p.scanned.Empty++
	default:
		copied, err := p.Route.Copy(r.Record, p.Edit)
		if err != nil {
			return err
		}
		p.chunk = append(p.chunk, &pendingCopy{Record: copied, before: before, offset: r.Offset})
		p.size += messages.Size(copied)
		p.scanned.Copied++
		if p.Edit.keepsSchema(copied) {
			p.scanned.KeptSchema++
		}
	}
	// The first record goes alone: until the producer knows the topic, it may divide a chunk into several batches.
	if p.size >= chunkBytes || p.scanned.Records-p.done.Records >= ChunkRecords || !p.started && len(p.chunk) > 0 {
		return p.flush(r.Offset + 1)
	}
	return nil
}

// flush writes the chunk, and advances to the offset next or to the first record that has failed.
func (p *pass) flush(next int64) error {
	if p.failure = p.write(p.chunk); p.failure != nil {
		unfinished := p.chunk[slices.IndexFunc(p.chunk, func(c *pendingCopy) bool { return c.err != nil }):]
		p.scanned, next = unfinished[0].before, unfinished[0].offset
		for _, c := range unfinished {
			if c.inDoubt() {
				p.scanned.InDoubt++
			}
		}
	}
	if rest := p.done.Rest; next < rest[0].End {
		p.scanned.Rest = slices.Clone(rest) // earlier reports share the old slice
		p.scanned.Rest[0].Start = next
	} else {
		p.scanned.Rest = rest[1:]
	}
	p.started = p.started || len(p.chunk) > 0
	p.done, p.chunk, p.size = p.scanned, nil, 0
	if p.Report != nil {
		p.Report(p.done)
	}
	return p.failure
}
