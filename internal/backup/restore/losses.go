package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// lostRange is a half-open range of offsets in the point that cannot be read.
type lostRange struct {
	// topic and partition are zero for the records of the partition that is being restored.
	topic      string
	partition  int32
	start, end int64
}

func (r lostRange) message() *adminv1.LostRange {
	return &adminv1.LostRange{Topic: r.topic, Partition: r.partition, Start: r.start, End: r.end}
}

func (r lostRange) sameLog(other lostRange) bool {
	return r.topic == other.topic && r.partition == other.partition
}

// merged returns ranges in order, with adjacent and overlapping ones joined.
func merged(ranges []lostRange) (joined []lostRange) {
	byStart := func(a, b lostRange) int {
		return cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition), cmp.Compare(a.start, b.start))
	}
	for _, r := range slices.SortedFunc(slices.Values(ranges), byStart) {
		if last := len(joined) - 1; last >= 0 && joined[last].sameLog(r) && r.start <= joined[last].end {
			joined[last].end = max(joined[last].end, r.end)
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}

// lossError is the error of a partition that can continue only without some records.
type lossError struct {
	ranges []lostRange
	causes object.Losses // one for each range
}

func (e *lossError) Error() string { return e.causes.Error() }

// Unwrap returns the errors of the objects.
func (e *lossError) Unwrap() error { return e.causes }

// add records the losses of a log. An empty topic stands for the partition that is being restored.
func (e *lossError) add(topic string, partition int32, lost object.Losses) {
	for _, l := range lost {
		e.ranges, e.causes = append(e.ranges, lostRange{topic, partition, l.Start, l.End}), append(e.causes, l)
	}
}

func ownLosses(lost object.Losses) *lossError {
	e := &lossError{}
	e.add("", 0, lost)
	return e
}

// requireConsent returns the losses that the operator has not accepted, or nil.
func (j *job) requireConsent(all *lossError) error {
	denied := &lossError{}
	for i, r := range all.ranges {
		if !j.m.consents.cover(j.id, r) {
			denied.ranges, denied.causes = append(denied.ranges, r), append(denied.causes, all.causes[i])
		}
	}
	if len(denied.ranges) == 0 {
		return nil
	}
	return denied
}

// explain extends an error about one missing or corrupt object to all losses between two offsets, so that the
// operator can decide about them together. It returns other errors unchanged.
func (j *job) explain(ctx context.Context, cause error, ranges []archive.Range, from, end int64) error {
	first, isLoss := errors.AsType[object.Losses](cause)
	if !isLoss {
		return cause
	}
	all, err := j.survey(ctx, ranges, from, end)
	if err != nil {
		return err
	}
	return cmp.Or(j.requireConsent(ownLosses(all)), j.requireConsent(ownLosses(first)), errInterrupted)
}

// locateBorrowed adds where to find a missing object that the point's cluster had yet to copy from its own source. The
// restore does not read that store, and the operator would skip intact records.
func (j *job) locateBorrowed(err error, c *contents, l *point.Log) error {
	bad, named := errors.AsType[*archive.ObjectError](err)
	store := c.image.RestoreOrigin().GetStore()
	if !named || !archive.IsFault(err) || store == "" {
		return err
	}
	key := bad.Key
	if strings.HasPrefix(key, manifest.ClusterPrefix(j.source.name.Cluster)) {
		if !l.Borrows || !errors.Is(err, manifest.ErrCorrupt) { // a lost manifest may have listed borrowed objects
			return err
		}
		key = manifest.ClusterPrefix(c.image.RestoreOrigin().GetClusterId())
	}
	directory, _, _ := strings.Cut(key, "/")
	return fmt.Errorf("%w; cluster %s was restored from %s, which may still have these records; before you skip them, copy its "+
		"directory %s/ into the store of the point", err, j.source.name.Cluster, store, directory)
}

// survey returns the losses between two offsets. It reads an intact range only once during a job.
func (j *job) survey(ctx context.Context, ranges []archive.Range, from, end int64) (all object.Losses, err error) {
	j.setState(stateSurvey)
	for _, r := range above(ranges, from) {
		if j.conditions[r] != intact {
			lost, err := j.examine(ctx, r, from, end)
			if err != nil {
				return nil, err
			}
			all = append(all, lost...)
		}
		from = max(from, r.End)
	}
	return all, nil
}

// condition is what a job knows about a range of the store.
type condition uint8

const (
	unexamined condition = iota
	present              // its last byte exists
	intact
	faulty
)

// examine reads a range, and records its condition.
func (j *job) examine(ctx context.Context, r archive.Range, from, end int64) (lost object.Losses, _ error) {
	for _, err := range j.source.archive.Salvage(ctx, []archive.Range{r}, from, end) {
		if loss, isLoss := errors.AsType[object.Loss](err); isLoss {
			lost = append(lost, loss)
		} else if err != nil {
			return nil, err
		}
	}
	if len(lost) == 0 {
		j.conditions[r] = intact
		return nil, nil
	}
	if j.conditions[r] != faulty {
		j.logger.Error("cannot restore a missing or corrupt object",
			"first_offset", lost[0].Start, "last_offset", lost[len(lost)-1].End-1, "error", lost)
	}
	j.conditions[r] = faulty
	return lost, nil
}
