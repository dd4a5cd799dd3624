package backup

import (
	"errors"
	"io"
	"sort"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

const (
	// objectBytes is the size at which a data object ends.
	objectBytes = 64 << 20
	// packBelow is the size below which a partition's new records share an object with those of others.
	packBelow = 8 << 20
)

// run is the content of an extent. Its batches are read from their segment files during the upload.
type run struct {
	content *io.SectionReader
	info    object.Info
}

// rangeReader verifies the batches of a job's snapshot, and divides them into runs.
type rangeReader struct {
	job      *job
	pacer    *pacer
	segments []storage.SnapshotSegment // the first is being read
	batches  *segment.Verifier
}

func newRangeReader(j *job, p *pacer) *rangeReader {
	return &rangeReader{job: j, pacer: p, segments: j.snapshot.Segments}
}

// next returns the run that starts at an offset, or nil after the last batch.
func (r *rangeReader) next(start int64) (*run, error) {
	b, batches := object.NewBuilder(start), &concatenation{}
	for len(r.segments) > 0 && b.Size() < objectBytes {
		if r.batches == nil {
			r.batches = r.job.snapshot.Verify(r.segments[0])
		}
		before := b.Size()
		done, err := r.fill(b)
		if bad, corrupt := errors.AsType[*segment.RangeError](err); corrupt {
			r.job.log.Suspect(max(bad.From, start)) // starts the repair from another replica
		}
		if err != nil {
			return nil, err
		}
		if size := b.Size() - before; size > 0 {
			batches.append(io.NewSectionReader(r.segments[0].File, r.batches.Pos()-size, size))
		}
		if done {
			r.close()
			r.segments = r.segments[1:]
		}
	}
	if b.Size() == 0 {
		return nil, nil
	}
	// A restore rebuilds the transaction index from the markers, so the footer lists no aborted transactions.
	footer, info := b.Finish(nil)
	return &run{b.Content(batches, footer), info}, nil
}

// fill adds batches until the run is full or the segment is done.
func (r *rangeReader) fill(b *object.Builder) (done bool, err error) {
	for b.Size() < objectBytes {
		next, err := r.batches.Next()
		if _, corrupt := errors.AsType[*segment.RangeError](err); !corrupt && errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		before := b.Size()
		batch, err := r.batches.Whole(&next)
		if err == nil {
			err = b.Add(batch)
		}
		if err != nil {
			return false, err
		}
		r.pacer.advance(b.Size() - before)
	}
	return false, nil
}

func (r *rangeReader) close() {
	if r.batches != nil {
		r.batches.Close()
		r.batches = nil
	}
}

// dataObject is a sequence of runs.
type dataObject struct {
	name point.Name
	concatenation
}

func (o *dataObject) add(r *run) point.Extent {
	e := point.Extent{Object: o.name, Pos: o.size, Size: r.info.Size, FooterSize: int32(r.info.FooterSize), Start: r.info.Base, End: r.info.End}
	o.append(r.content)
	return e
}

// concatenation reads a sequence of parts as one.
type concatenation struct {
	parts []*io.SectionReader
	ends  []int64 // the position after each part
	size  int64
}

func (c *concatenation) append(part *io.SectionReader) {
	c.size += part.Size()
	c.parts, c.ends = append(c.parts, part), append(c.ends, c.size)
}

// ReadAt implements io.ReaderAt.
func (c *concatenation) ReadAt(p []byte, pos int64) (n int, err error) {
	for i := sort.Search(len(c.ends), func(i int) bool { return c.ends[i] > pos }); n < len(p); i++ {
		if i == len(c.parts) {
			return n, io.EOF
		}
		part, rest := c.parts[i], c.ends[i]-pos-int64(n)
		want := int(min(rest, int64(len(p)-n)))
		got, err := part.ReadAt(p[n:n+want], part.Size()-rest)
		n += got
		if got < want {
			return n, err
		}
	}
	return n, nil
}
