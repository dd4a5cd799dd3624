package restore

import (
	"context"
	"fmt"
	"math"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/objectstore"
)

const (
	parallelProbes = 16
	// maxNamedFaults bounds the status of a partition. The log names all objects.
	maxNamedFaults = 20
)

// faults is the error of a partition with missing or corrupt objects. Each element names one.
type faults []error

func (f faults) Error() string {
	var names []string
	for _, err := range f[:min(len(f), maxNamedFaults)] {
		names = append(names, err.Error())
	}
	if len(f) > len(names) {
		names = append(names, fmt.Sprintf("and %d more, which the leader's log and 'chronik-server backup verify' list", len(f)-len(names)))
	}
	return strings.Join(names, "; ")
}

// Unwrap returns the error of each object.
func (f faults) Unwrap() []error { return f }

// survey extends an error about one missing or corrupt object to all such objects in ranges, so that the operator can
// replace them together. It returns other errors unchanged.
func (j *job) survey(ctx context.Context, cause error, ranges []archive.Range) error {
	if !archive.IsFault(cause) {
		return cause
	}
	// While known faults remain, a retry does not read the intact objects again.
	found := j.verify(ctx, j.faulty)
	if len(found) == 0 {
		found = j.verify(ctx, ranges)
		for _, err := range found {
			j.logger.Error("cannot restore a missing or corrupt object", "error", err)
		}
	}
	if len(found) == 0 {
		return cause
	}
	return found
}

// verify reads ranges, and keeps those with faults in j.faulty.
func (j *job) verify(ctx context.Context, ranges []archive.Range) (found faults) {
	var faulty []archive.Range
	for _, r := range ranges {
		for _, err := range j.source.archive.Read(ctx, []archive.Range{r}, 0, math.MaxInt64) {
			if archive.IsFault(err) {
				found, faulty = append(found, err), append(faulty, r)
			}
		}
	}
	j.faulty = faulty
	return found
}

// probe returns an error if a range is missing or truncated. It reads one byte of each.
func (j *job) probe(ctx context.Context, ranges []archive.Range) error {
	probes, ctx := errgroup.WithContext(ctx)
	probes.SetLimit(parallelProbes)
	for _, r := range ranges {
		probes.Go(func() error {
			if err := objectstore.ReadAt(ctx, j.m.o.Store, r.Key, make([]byte, 1), r.Pos+r.Size-1); err != nil {
				return &archive.ObjectError{Key: r.Key, Err: err}
			}
			return nil
		})
	}
	return probes.Wait()
}
