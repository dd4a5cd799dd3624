package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// A point mostly consists of objects that are older than itself, and that other brokers have written. So the coordinator
// looks for them in the store before it commits the point: for all of them in a listing, if one is due, and for the new
// ones individually.

const (
	// listingPause is the time per listed object until the next listing. A small store is listed before every point.
	listingPause   = 10 * time.Millisecond
	parallelProbes = 16

	// corruptSuffix turns the key of an object into the key of a marker which records that the object is corrupt. Replicas
	// mark tiered objects, and the scrub or the operator marks backup objects.
	corruptSuffix = ".corrupt"
)

var errMarkedCorrupt = errors.New("it is marked as corrupt")

// auditor is what the coordinator knows about the content of the store.
type auditor struct {
	nextListing time.Time
	confirmed   int64 // the catalog's objects up to this sequence number were in the store

	histories map[manifest.Partition]*history
	missing   map[string]int64              // the tiered objects that the last listing lacked or showed truncated, with their sizes
	marked    map[string]bool               // the objects that had a marker in the last listing
	lenders   map[string]error              // the failures of the last listings of other clusters, by prefix
	faults    map[manifest.Partition]error  // of the tiered objects
	losses    map[manifest.Partition]string // that the leaders cannot repair
}

// audit has the partitions uploaded again whose objects are gone. logs are the states whose tiered objects it looks for.
func (c *coordinator) audit(ctx context.Context, img *metadata.Image, logs iter.Seq[*point.Log]) error {
	state := c.catalog.state
	// A first backup needs many attempts, and an operator who waits for it renews the doubt before each.
	if doubted := c.backlog == 0 && c.damage.doubt.Swap(false); !doubted && time.Now().Before(c.auditor.nextListing) {
		if state.Nonce == 0 {
			return nil
		}
		// Objects rarely disappear alone, so the last index stands in for all.
		index := point.Name{Sequence: state.Sequence, Nonce: state.Nonce}
		if err := c.probe(ctx, index.Key(state.Cluster, point.KindIndex), 1); !archive.IsFault(err) {
			return err
		}
	}
	c.auditor.nextListing = time.Time{} // if this one fails
	if err := c.loadHistories(ctx, logs); err != nil {
		return err
	}
	needed, missing := c.neededObjects(), map[string]int64{}
	for _, h := range c.auditor.histories {
		maps.Insert(missing, h.allKeys)
	}
	var listed time.Duration
	marked, found := map[string]bool{}, map[string]bool{}
	for info, err := range c.store.List(ctx, manifest.ClusterPrefix(state.Cluster)) {
		if err != nil {
			return err
		}
		if key, isMarker := strings.CutSuffix(info.Key, corruptSuffix); isMarker {
			marked[key] = true
		}
		if o, isNeeded := needed[info.Key]; isNeeded && info.Size >= o.size {
			found[info.Key] = true
		}
		if info.Size >= missing[info.Key] {
			delete(missing, info.Key)
		}
		listed++
	}
	listed += c.listLenders(ctx, missing, marked)
	c.auditor.nextListing, c.auditor.confirmed = time.Now().Add(listed*listingPause), state.Sequence
	if c.auditor.missesLender() {
		c.auditor.nextListing = time.Time{}
	}
	c.auditor.missing = maps.Collect(maps.All(missing)) // a map keeps the memory of its deleted keys
	c.auditor.marked = marked
	lost := map[point.Name]bool{}
	for key, o := range needed {
		if !found[key] || marked[key] {
			lost[o.name] = true
		}
	}
	c.replace(lost)
	return c.findTieredFaults(ctx, img)
}

// auditNewestPoint is the audit while no point is due.
func (c *coordinator) auditNewestPoint(ctx context.Context) error {
	c.damage.doubt.Store(false)
	c.auditor.nextListing = time.Time{}
	img, err := c.prepare(ctx)
	if err != nil {
		return err
	}
	err = c.audit(ctx, img, slices.Values(c.catalog.logs.index().Logs))
	if err == nil {
		c.damage.setTiered(c.firstTieredFault(img))
	}
	return err
}

// tieredLogs yields the tier pointers that a point of an image would have.
func (c *coordinator) tieredLogs(img *metadata.Image) iter.Seq[*point.Log] {
	return func(yield func(*point.Log) bool) {
		for p := range partitions(img) {
			if !p.Tier().Empty() && !c.excluded(p.topic) && !yield(&point.Log{Topic: p.id.Topic, Index: p.Index, Tier: p.Tier()}) {
				return
			}
		}
	}
}

// neededObject is a backup object, and the size that it must have at least.
type neededObject struct {
	name point.Name
	size int64
}

// neededObjects returns the objects of the next point and of the newest complete one, by key.
func (c *coordinator) neededObjects() map[string]neededObject {
	state, needed := c.catalog.state, c.dataObjects(0)
	if base := c.catalog.base.Name; base != (point.Name{}) {
		needed[base.Key(state.Cluster, point.KindBase)] = neededObject{base, 1}
	}
	if p := state.Complete; p.ID > 0 && p.Cluster == state.Cluster && !c.damage.affects(p) {
		index := neededObject{point.IndexOf(p), 1}
		needed[index.name.Key(p.Cluster, point.KindIndex)], needed[point.RootKey(p)] = index, index
	}
	return needed
}

// dataObjects returns the data objects above a sequence number that later points may use, by key.
func (c *coordinator) dataObjects(above int64) map[string]neededObject {
	sizes := map[point.Name]int64{}
	for _, e := range c.catalog.logs {
		for _, chain := range []*point.Chain{&e.Chain, e.Next} {
			if chain == nil || chain == &e.Chain && e.Outdated {
				continue
			}
			for _, x := range chain.Extents {
				if x.Object.Sequence > above {
					sizes[x.Object] = max(sizes[x.Object], x.Pos+x.Size)
				}
			}
		}
	}
	objects := map[string]neededObject{}
	for name, size := range sizes {
		objects[name.Key(c.catalog.state.Cluster, point.KindData)] = neededObject{name, size}
	}
	return objects
}

// replace makes a point due that does without some objects.
func (c *coordinator) replace(lost map[point.Name]bool) {
	if len(lost) == 0 {
		return
	}
	c.o.Logger.Warn("objects of the backup are missing or corrupt; uploading their partitions again", "objects", len(lost))
	c.catalog.forget(lost)
	c.lastPoint = time.Time{}
	if p := c.catalog.state.Complete; p.ID > 0 {
		c.damage.point.Store(&p)
	}
}

// probe reads the last byte of an object's first size bytes.
func (m *Manager) probe(ctx context.Context, key string, size int64) error {
	return objectstore.ReadAt(ctx, m.store, key, make([]byte, 1), size-1)
}

// confirm looks for the objects that a cut adds, and removes the partitions from it whose tiered objects are being
// repaired. A partition with an unrepairable loss stays, so that its new records have a backup; see cut.loss.
func (c *coordinator) confirm(ctx context.Context, cut *cut) error {
	if err := c.confirmUploads(ctx); err != nil {
		return err
	}
	if err := c.loadHistories(ctx, c.tieredLogs(cut.img)); err != nil {
		return err
	}
	if err := c.findTieredFaults(ctx, cut.img); err != nil {
		return err
	}
	c.damage.setTiered(c.firstTieredFault(cut.img))
	for p := range partitions(cut.img) {
		switch err := c.auditor.fault(p.id); {
		case err == nil || cut.held[p.id] == nil || c.excluded(p.topic):
		case c.auditor.losses[p.id] != "" || errors.Is(err, errMarkedCorrupt) || errors.Is(err, errBorrowed):
			cut.loss = cmp.Or(cut.loss, fmt.Errorf("partition %s-%d: %w", p.topic.Name, p.Index, err))
		default:
			cut.add(p, err)
			delete(cut.held, p.id)
		}
	}
	return nil
}

func (c *coordinator) confirmUploads(ctx context.Context) error {
	var mu sync.Mutex
	var example error
	lost := map[point.Name]bool{}
	probes, ctx := errgroup.WithContext(ctx)
	probes.SetLimit(parallelProbes)
	for key, o := range c.dataObjects(c.auditor.confirmed) {
		probes.Go(func() error {
			err := c.probe(ctx, key, o.size)
			if !archive.IsFault(err) {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			lost[o.name], example = true, err
			return nil
		})
	}
	if err := probes.Wait(); err != nil {
		return err
	}
	if len(lost) > 0 {
		c.catalog.forget(lost)
		c.auditor.nextListing = time.Time{}
		return fmt.Errorf("broker %d cannot read an object that was just uploaded; check that all brokers share one store: %w", c.o.NodeID, example)
	}
	c.auditor.confirmed = c.catalog.state.Sequence
	return nil
}

// loadHistories reads the manifests that have changed. It records those that are missing or corrupt as faults.
func (c *coordinator) loadHistories(ctx context.Context, logs iter.Seq[*point.Log]) error {
	cluster := c.catalog.state.Cluster
	histories, err := loadHistories(ctx, archive.New(c.store, cluster), cluster, logs, c.auditor.histories)
	if err == nil {
		c.auditor.histories = histories
	}
	return err
}

// findTieredFaults updates auditor.faults. A replica may have uploaded an object again since the listing.
func (c *coordinator) findTieredFaults(ctx context.Context, img *metadata.Image) error {
	a, faults, own := &c.auditor, map[manifest.Partition]error{}, manifest.ClusterPrefix(c.catalog.state.Cluster)
	for id, h := range a.histories {
		p := img.Partition(id.Topic, id.Index)
		borrows := p != nil && p.Tier().Borrows(img.ClusterID())
		if h.fault != nil && !borrows && h.pointer.Borrows(img.ClusterID()) {
			continue // after the copy, the node no longer reads the source's store
		}
		if h.fault != nil {
			faults[id] = h.fault
			continue
		}
		for key := range h.allKeys {
			var err error
			if strings.HasPrefix(key, own) {
				err = c.recheck(ctx, key)
			} else if borrows {
				err = c.recheckBorrowed(ctx, key)
			}
			if archive.IsFault(err) || errors.Is(err, errMarkedCorrupt) || errors.Is(err, errBorrowed) {
				faults[id] = &archive.ObjectError{Key: key, Err: err}
				break
			}
			if err != nil {
				return err
			}
		}
	}
	a.faults = faults
	return nil
}

// recheck returns nil unless the last listing showed a fault of a tiered object, and the fault persists.
func (c *coordinator) recheck(ctx context.Context, key string) error {
	a := &c.auditor
	if size, missed := a.missing[key]; missed {
		if err := c.probe(ctx, key, size); err != nil {
			return err
		}
		delete(a.missing, key)
	}
	if !a.marked[key] {
		return nil
	}
	// A probe succeeds on a corrupt object. The replica that finds the object intact again deletes the marker.
	_, err := objectstore.ReadAll(ctx, c.store, key+corruptSuffix, manifest.MaxSize)
	if !errors.Is(err, objectstore.ErrNotFound) {
		return cmp.Or(err, errMarkedCorrupt)
	}
	delete(a.marked, key)
	return nil
}

// reportLoss records what a leader has reported about its tiered records.
func (a *auditor) reportLoss(id manifest.Partition, loss string) {
	if loss == "" {
		delete(a.losses, id)
		return
	}
	if a.losses == nil {
		a.losses = map[manifest.Partition]string{}
	}
	a.losses[id] = loss
}

// fault returns why a partition's tiered records cannot be restored, or nil. Only the leader knows the lost offsets.
func (a *auditor) fault(id manifest.Partition) error {
	if loss := a.losses[id]; loss != "" {
		return errors.New(loss)
	}
	return a.faults[id]
}

func (c *coordinator) firstTieredFault(img *metadata.Image) error {
	maps.DeleteFunc(c.auditor.losses, func(id manifest.Partition, _ string) bool { return img.Partition(id.Topic, id.Index) == nil })
	for p := range partitions(img) {
		if err := c.auditor.fault(p.id); err != nil && !c.excluded(p.topic) {
			return fmt.Errorf("partition %s-%d: %w", p.topic.Name, p.Index, err)
		}
	}
	return nil
}
