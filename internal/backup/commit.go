package backup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/lineage"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// progressInterval bounds the uploads that a failover of the coordinator repeats.
	progressInterval = 10 * time.Second
	// minBaseExtents is the number of extents that indexes list before a base is worth a request.
	minBaseExtents = 4096
	submitTimeout  = 30 * time.Second
)

func newName(sequence int64) point.Name {
	return point.Name{Sequence: sequence, Nonce: rand.Uint64() | 1}
}

// loadCatalog reads the catalog from the store, unless it already belongs to a state.
func (c *coordinator) loadCatalog(ctx context.Context, state metadata.BackupState) error {
	if c.catalog != nil && c.catalog.state == state {
		return nil
	}
	c.catalog = nil
	a := archive.New(c.store, state.Cluster)
	points, err := a.Points(ctx)
	if err != nil {
		return err
	}
	cat := newCatalog(state, &point.Index{}, &point.Base{})
	cat.started = c.o.Clock.NowMillis()
	if state.Nonce != 0 {
		switch x, base, err := a.LoadIndex(ctx, point.Name{Sequence: state.Sequence, Nonce: state.Nonce}); {
		case archive.IsFault(err):
			c.o.Logger.Warn("cannot continue the backup; uploading all records again", "error", err)
		case err != nil:
			return err
		default:
			cat = newCatalog(state, x, base)
			if p := state.Latest; p.ID == state.Sequence && !slices.Contains(points, p) {
				cat.unpublished = new(x.Root(p))
			}
		}
	}
	if len(points) > 0 { // after an adoption, the store may have points that the metadata does not know
		cat.next = max(cat.next, points[len(points)-1].ID+1)
	}
	c.catalog = cat
	return nil
}

// saveProgress commits the uploads so far, without a point, if they are worth it.
func (c *coordinator) saveProgress(ctx context.Context) error {
	cat := c.catalog
	if !cat.dirty || c.backlog == 0 && !c.upkeep || time.Since(cat.saved) < progressInterval {
		return nil
	}
	name, err := c.putIndex(ctx, cat.logs.index())
	if err != nil {
		return err
	}
	next := cat.state
	next.Sequence, next.Nonce = name.Sequence, name.Nonce
	return c.commit(ctx, next, nil)
}

// commitPoint makes a cut the newest point. Its root remains to be published.
func (c *coordinator) commitPoint(ctx context.Context, cut *cut) (p metadata.BackupPoint, err error) {
	var snapshot bytes.Buffer
	if err := metadata.WriteSnapshot(&snapshot, cut.img); err != nil {
		return p, err
	}
	// The entries change in a copy, because only a committed state is safe from the sweeper.
	cat, logs := c.catalog, entries{}
	for p := range partitions(cut.img) {
		e := *cat.logs[p.id]
		switch excluded := c.excluded(p.topic); {
		case cut.held[p.id] != nil:
			checked := cat.lastCheck(&e)
			e.advance(cut.log(p, excluded))
			e.recordRemovals(checked)
		case excluded: // only its end offset is out of date, so the point can be complete
			end := max(e.End, p.Tier().End)
			e.advance(&point.Log{Topic: e.Topic, Index: e.Index, Start: end, End: end, LastEpoch: p.LeaderEpoch, Stale: true, Excluded: true})
		case c.tierIsAhead(p, &e):
			l := &point.Log{Topic: e.Topic, Index: e.Index, End: p.Tier().End, LastEpoch: p.LeaderEpoch, Tier: p.Tier(), Stale: true}
			l.Start, l.Borrows = l.Tier.Start, l.Tier.Borrows(cut.img.ClusterID())
			e.advance(l)
		default:
			e.Stale = true
		}
		if h := c.auditor.histories[p.id]; h != nil && !e.Tier.Empty() && h.pointer == e.Tier && len(h.epochs) > 0 {
			e.TierEpochs, e.TierLenders = h.epochs, h.lenders
		} else if old := cat.logs[p.id]; !e.Tier.Empty() && old.Tier.Manifest == e.Tier.Manifest { // the root is lost since
			e.TierEpochs, e.TierLenders = old.TierEpochs, old.TierLenders
		}
		logs[p.id] = &e
	}
	x := logs.index()
	x.Metadata = snapshot.Bytes()
	name, err := c.putIndex(ctx, x)
	if err != nil {
		return p, err
	}
	p = metadata.BackupPoint{Cluster: cat.state.Cluster, ID: name.Sequence, Nonce: name.Nonce, Time: cut.time, Partial: cut.first != nil}
	next := metadata.BackupState{Cluster: p.Cluster, Sequence: p.ID, Nonce: p.Nonce, Latest: p, Complete: p}
	if p.Partial {
		next.Complete = cat.state.Complete
	}
	if err := c.commit(ctx, next, ownerCondition(cut, c.o.Cluster.Image())); err != nil {
		return p, err
	}
	cat.logs, cat.unpublished = logs, new(x.Root(p))
	return p, nil
}

// tierIsAhead reports whether the intact tiered records of a partition are a later state than its entry. That happens if
// the partition was tiered while no points were written.
func (c *coordinator) tierIsAhead(p partition, e *entry) bool {
	pointer := p.Tier()
	return !pointer.Empty() && !pointer.Adopting && pointer.End > e.End && c.auditor.fault(p.id) == nil
}

// ownerCondition returns the sequence number that the store's owner must have at the commit of a cut, or nil. The
// sweeper does not know of the cut until then, and deletes tiered objects that two sweeps have found unreferenced.
func ownerCondition(cut *cut, now *metadata.Image) (sequence *int64) {
	for p := range partitions(cut.img) {
		if p.Tier().Empty() {
			continue
		}
		if current := now.Partition(p.id.Topic, p.Index); current == nil || current.Tier() != p.Tier() {
			return new(cut.img.StoreOwner().Sequence)
		}
		sequence = new(now.StoreOwner().Sequence)
	}
	return sequence
}

// putIndex writes an index. It first writes a new base if the indexes since the last one were as large as that.
func (c *coordinator) putIndex(ctx context.Context, x *point.Index) (point.Name, error) {
	cat, total := c.catalog, 0
	for _, l := range x.Logs {
		total += len(l.Chain.Extents)
	}
	if cat.listed >= max(total, minBaseExtents) {
		base := point.NewBase(newName(cat.next), x)
		content, err := base.Encode()
		if err == nil {
			err = c.putWithCopy(ctx, base.Name, point.KindBase, content)
		}
		if err != nil {
			return point.Name{}, err
		}
		cat.base, cat.listed = base, 0
	}
	content, listed, err := x.Encode(cat.base)
	if err != nil {
		return point.Name{}, err
	}
	cat.listed += listed
	name := newName(cat.next)
	return name, c.putWithCopy(ctx, name, point.KindIndex, content)
}

// putWithCopy writes an index or a base. It omits the copy while release 0.4.0 may return, which would never delete it.
func (c *coordinator) putWithCopy(ctx context.Context, name point.Name, kind point.Kind, content []byte) error {
	cluster := c.catalog.state.Cluster
	err := c.putBytes(ctx, name.Key(cluster, kind), content)
	if err != nil || c.o.Cluster.Image().FeatureLevel(metadata.BackupVersion) < metadata.LevelKeptPoints {
		return err
	}
	return c.putBytes(ctx, name.Key(cluster, kind.Copy()), content)
}

// commit replaces the catalog's state. If the outcome is unknown, the next attempt finds it in the metadata.
func (c *coordinator) commit(ctx context.Context, next metadata.BackupState, ownerSequence *int64) error {
	cat := c.catalog
	if err := c.submit(ctx, cat.state, next, ownerSequence); err != nil {
		return fmt.Errorf("cannot commit the backup state: %w", err)
	}
	cat.state, cat.next, cat.dirty, cat.saved = next, next.Sequence+1, false, time.Now()
	return nil
}

func (m *Manager) submit(ctx context.Context, old, next metadata.BackupState, ownerSequence *int64) error {
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	answer, err := m.o.Cluster.Submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_CommitBackup{CommitBackup: &clusterv1.CommitBackup{
		BrokerId: m.o.NodeID, Sequence: old.Sequence, OwnerSequence: ownerSequence, State: next.Message(),
	}}})
	return cmp.Or(err, metadata.AnswerError(answer))
}

// putMarker creates a cluster's marker, unless it exists. A bucket with a retention lock denies overwrites, or keeps a
// version for each.
func (m *Manager) putMarker(ctx context.Context, cluster string) error {
	key := point.ClusterKey(cluster)
	for info, err := range m.store.List(ctx, point.ClustersPrefix) {
		if err != nil || info.Key == key {
			return err
		}
	}
	return m.putBytes(ctx, key, nil)
}

// origin returns the point that this cluster was restored from. An export to Kafka removes it from the metadata, so an
// imported cluster takes it from its earlier points. Without it, a restore of the source would overlook this cluster's records.
func (m *Manager) origin(ctx context.Context) (point.Origin, error) {
	img := m.o.Cluster.Image()
	if img.RestoreOrigin() != nil || img.KafkaOrigin() == nil {
		return point.OriginOf(img), nil
	}
	return lineage.StoredOrigin(ctx, archive.New(m.store, img.ClusterID()))
}

func (m *Manager) writer(origin point.Origin) *point.Writer {
	return &point.Writer{Origin: origin, Scheduled: m.Enabled(), Defaults: point.RetentionOf(m.o.Resolve(nil))}
}

// publishPending writes the root of the newest point, if the store lacks it. That must precede the next commit: the
// sweeper knows earlier points only by their roots.
func (c *coordinator) publishPending(ctx context.Context) error {
	cat := c.catalog
	if cat == nil || cat.unpublished == nil {
		return nil
	}
	if !cat.marked {
		if err := c.putMarker(ctx, cat.state.Cluster); err != nil {
			return err
		}
		cat.marked = true
	}
	if cat.origin == nil {
		origin, err := c.origin(ctx)
		if err != nil {
			return err
		}
		cat.origin = &origin
	}
	if cat.unpublished.Writer == nil { // a retry must have the same content
		cat.unpublished.Writer = c.writer(*cat.origin)
	}
	content, err := cat.unpublished.Encode()
	if err == nil {
		err = c.putBytes(ctx, point.RootKey(cat.unpublished.BackupPoint), content)
	}
	if err == nil {
		cat.unpublished = nil
	}
	return err
}
