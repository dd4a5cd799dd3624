package purge

import (
	"context"
	"errors"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// A restored cluster, a fork and a mirror have the topic IDs of their source. If the caller has lost a tiered object, the
// source may have the last copy of its records. The caller's last audit can be an hour old, so a plan needs a new listing.

const parallelListings = 16

// checkCopies finds a lost object in the caller's partitions that the cluster has tiered too.
func (p *Plan) checkCopies(ctx context.Context) error {
	if p.o.Image == nil {
		return nil
	}
	ids := slices.Collect(maps.Keys(p.partitions))
	faults := make([]error, len(ids))
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(parallelListings)
	for i, id := range ids {
		own := p.o.Image.Partition(id.Topic, id.Index)
		if own == nil || own.Tier().Empty() {
			continue
		}
		workers.Go(func() error {
			err := p.findLoss(ctx, id, &point.Log{Topic: id.Topic, Index: id.Index, Tier: own.Tier()})
			if archive.IsFault(err) || errors.Is(err, errMarked) {
				faults[i], err = err, nil
			}
			return err
		})
	}
	if err := workers.Wait(); err != nil {
		return err
	}
	if i := slices.IndexFunc(faults, func(err error) bool { return err != nil }); i >= 0 {
		p.obstruct("it may have the last copy of tiered records of %s-%d (%v); replace that object of this cluster, wait until a "+
			"replica has uploaded it again, or give up its records with 'chronik-server topic truncate'; delete a read-only mirrored "+
			"topic instead, if its source still has them",
			p.o.Image.TopicByID(ids[i].Topic).Name, ids[i].Index, faults[i])
	}
	return nil
}

var errMarked = errors.New("it is marked as corrupt")

// findLoss returns an error for the first tiered object of a log that is missing, truncated or known to be corrupt.
func (p *Plan) findLoss(ctx context.Context, id manifest.Partition, l *point.Log) error {
	tiered, err := archive.New(p.o.Store, p.o.Caller).Tiered(ctx, l)
	if err != nil {
		return err
	}
	sizes := map[string]int64{}
	for info, err := range p.o.Store.List(ctx, id.Prefix(p.o.Caller)) {
		if err != nil {
			return err
		}
		sizes[info.Key] = info.Size
	}
	for _, r := range tiered.Ranges {
		size, listed := sizes[r.Key]
		switch _, marked := sizes[r.Key+manifest.CorruptSuffix]; {
		case !listed:
			return &archive.ObjectError{Key: r.Key, Err: objectstore.ErrNotFound}
		case size < r.Size:
			return &archive.ObjectError{Key: r.Key, Err: objectstore.ErrTruncated}
		case marked:
			return &archive.ObjectError{Key: r.Key, Err: errMarked}
		}
	}
	return nil
}
