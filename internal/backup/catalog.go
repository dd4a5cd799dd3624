package backup

import (
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// catalog is the coordinator's working copy of the index.
type catalog struct {
	state metadata.BackupState // the committed one
	next  int64                // the sequence number of the next commit
	logs  entries
	// started is when the first upload started, or unknownTime if the catalog was loaded from the store.
	started int64

	base   *point.Base
	listed int // the extents that indexes have listed since the base was written

	dirty       bool // extents were added since the last commit
	saved       time.Time
	marked      bool          // the cluster's marker exists in the store
	origin      *point.Origin // nil until the first root is published
	unpublished *point.Root   // committed, but not in the store yet
}

type entries map[manifest.Partition]*entry

// entry is a log of the catalog. Its Start, End and Tier change only when a point is committed, so until then it can
// serve as the partition's previous state.
type entry struct {
	point.Log
	compactedBytes int64 // the size on the leader's disk, if the log is compacted
	cleanPoint     int64 // of the leader's log
	oldLeader      bool  // the leader runs release 0.4.0, and does not report its clean point

	turnsLeft int  // until a due rewrite starts
	trimming  bool // the current turn rewrites the first extent
	packNext  bool // the rewrite in Next may share an object
}

func newCatalog(state metadata.BackupState, x *point.Index, base *point.Base) *catalog {
	c := &catalog{state: state, next: state.Sequence + 1, logs: entries{}, started: unknownTime, base: base, saved: time.Now()}
	for _, l := range x.Logs {
		c.logs[manifest.Partition{Topic: l.Topic, Index: l.Index}] = &entry{Log: *l}
	}
	return c
}

// follow adds and removes entries to match an image.
func (c *catalog) follow(img *metadata.Image) {
	maps.DeleteFunc(c.logs, func(id manifest.Partition, _ *entry) bool { return img.Partition(id.Topic, id.Index) == nil })
	for p := range partitions(img) {
		if c.logs[p.id] == nil {
			c.logs[p.id] = &entry{Log: point.Log{Topic: p.id.Topic, Index: p.Index, LastEpoch: p.LeaderEpoch, Stale: true}}
		}
	}
}

// current returns the chain that the next point will have.
func (e *entry) current() *point.Chain {
	if e.Next != nil && (e.Outdated || e.Next.End >= e.Chain.End) {
		return e.Next
	}
	return &e.Chain
}

// rewriting reports whether Next has yet to catch up with a chain that is still usable.
func (e *entry) rewriting() bool { return e.Next != nil && e.current() != e.Next }

// extend adds the result of a task to its chain.
func (c *catalog) extend(e *entry, chain *point.Chain, r *backupv1.Result) {
	if r.GetRestarted() {
		invariant.Sometimes(len(chain.Extents) > 0 && r.GetPosition().GetStart() < chain.End, "a log is uploaded again, because it does not continue its backup")
		e.Outdated = e.Outdated || chain == e.current()
		e.Next = &point.Chain{Tracked: r.CleanPoint != nil}
		chain = e.Next
	}
	chain.Position = point.PositionOf(r.GetPosition())
	e.compactedBytes, e.cleanPoint, e.oldLeader = r.GetCompactedBytes(), r.GetCleanPoint(), r.CleanPoint == nil
	for _, extent := range r.GetExtents() {
		chain.Extents, c.dirty = append(chain.Extents, point.ExtentOf(extent)), true
	}
}

// advance gives an entry the state of a cut that its current chain has reached.
func (e *entry) advance(to *point.Log) {
	if !to.Excluded {
		if to.Chain = *e.current(); e.rewriting() {
			to.Next = new(*e.Next) // the catalog's entry keeps its chain until the commit
			to.Next.Trim(to.Floor())
		}
		to.Chain.Trim(to.Floor())
	}
	e.Log = *to
}

// forget has the logs uploaded again whose chains need lost objects.
func (c *catalog) forget(lost map[point.Name]bool) {
	needsLost := func(chain *point.Chain) bool {
		return chain != nil && slices.ContainsFunc(chain.Extents, func(e point.Extent) bool { return lost[e.Object] })
	}
	for _, e := range c.logs {
		if needsLost(e.Next) {
			e.Next = &point.Chain{}
		}
		if needsLost(&e.Chain) && !e.Outdated {
			e.Next, e.Outdated = &point.Chain{}, true
		}
	}
	if lost[c.base.Name] {
		c.base = &point.Base{}
	}
}

// index returns an index without metadata, which shares the logs.
func (logs entries) index() *point.Index {
	x := &point.Index{}
	for _, e := range logs {
		x.Logs = append(x.Logs, &e.Log)
	}
	slices.SortFunc(x.Logs, point.CompareLogs)
	return x
}
