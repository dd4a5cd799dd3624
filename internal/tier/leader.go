package tier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// leader is the state of a tiered partition during one leader epoch.
type leader struct {
	m     *Manager
	id    manifest.Partition
	topic string
	epoch int32

	ctx    context.Context // canceled after the leadership
	cancel context.CancelFunc

	scheduled atomic.Bool // a step is queued or running
	mendDue   atomic.Bool // an audit has left faults
	summary   atomic.Pointer[summary]
	usage     atomic.Pointer[Usage]
	failure   failure
	inquiry   inquiry
	// gaps has the offsets without an object, if mend may not replace an unreadable root or page because of them.
	gaps atomic.Pointer[[]manifest.Extent]

	// uploaded has the objects of an unfinished upload, so that a retry continues after them. Only steps use it.
	uploaded []manifest.Object
	// prepared means that prepareUpload has marked the objects of earlier leaders. Only steps use it.
	prepared bool
	// described has the unreferenced data objects whose footers mend has read, by key. Only steps use it.
	described map[string]unlistedObject
}

// view is what a leader knows at one moment. It is outdated after a commit.
type view struct {
	*leader
	cluster  string
	adoption int64 // that the next commit confirms
	owner    metadata.StoreOwner
	pointer  metadata.TierPointer
	version  int64 // of the next commit, and of its objects
	// replicated means that the partition has other replicas.
	replicated bool
	// skipsGap is the result of checkGap during an upload.
	skipsGap bool

	settings   *config.Topic
	log        *storage.Log
	lastStable int64
}

// pointerView returns a view without the log and its settings, which are unavailable until the partition opens.
func (l *leader) pointerView() (*view, *replica.Partition, error) {
	img := l.m.o.Cluster.Image()
	state, owner := img.Partition(l.id.Topic, l.id.Index), img.StoreOwner()
	if state == nil || state.LeaderEpoch != l.epoch || !img.TopicByID(l.id.Topic).Tiered() {
		return nil, nil, interrupted(replica.ErrNotLeader)
	}
	p, err := l.m.o.Replicas.ByID(l.id.Topic, l.id.Index)
	return &view{
		leader: l, cluster: img.ClusterID(), adoption: state.Tier().Adoption, owner: owner,
		pointer: state.Tier(), version: state.Tier().Version + 1, replicated: len(state.Replicas) > 1,
	}, p, interrupted(err)
}

func (l *leader) view() (*view, error) {
	v, p, err := l.pointerView()
	if err != nil {
		return nil, err
	}
	if v.log, v.lastStable, err = p.LeaderLog(l.epoch); err != nil {
		return nil, interrupted(err)
	}
	// The log learns of a high watermark after the partition, and its snapshots omit the markers above its own.
	v.lastStable = min(v.lastStable, v.log.LastStable(v.log.RetentionBound()))
	// The partition follows the image with a delay. Its earlier retention settings must not apply to the store.
	if v.settings = p.Config(); !v.settings.RemoteStorageEnable {
		return nil, interrupted(replica.ErrOpening)
	}
	return v, nil
}

// runStep runs a step, and reports whether another one is due after a pause.
func (l *leader) runStep() (pause time.Duration, more bool) {
	if l.ctx.Err() != nil || !l.m.owned.Load() {
		l.failure.record(nil)
		return 0, false
	}
	more, err := l.step(l.ctx)
	if l.ctx.Err() == nil && l.failure.record(err) {
		l.m.o.Logger.Warn("cannot update the partition in the object store; retrying", "topic", l.topic, "partition", l.id.Index, "error", err)
	}
	if err != nil {
		return l.failure.backoff(l.m.o.Settings()), true
	}
	return 0, more
}

// step performs a bounded amount of work, and reports whether there was any.
func (l *leader) step(ctx context.Context) (worked bool, err error) {
	if worked, err := l.cutForFailback(ctx); worked || err != nil {
		return worked, err
	}
	if worked, err := l.replaceSweptRoot(ctx); worked || err != nil {
		return worked, err
	}
	for _, task := range []func(*view, context.Context) (bool, error){
		(*view).resume, (*view).mend, (*view).refreshSummary, (*view).upload, (*view).copyBorrowed,
	} {
		v, err := l.view()
		if err != nil {
			return false, err
		}
		did, err := task(v, ctx)
		if isFault(err) && !v.pointer.Adopting && v.pointer.Borrows(v.cluster) && !l.awaitsConsent(err) {
			if l.m.readsRestoreSource() {
				return true, v.rebuildBorrowed(ctx, err)
			}
			if errors.Is(err, objectstore.ErrNotFound) {
				return true, v.recoverFork(ctx, err)
			}
		}
		if isFault(err) {
			l.m.Suspect(l.id, "")
		}
		if err != nil {
			return false, err
		}
		worked = worked || did
	}
	return worked, nil
}

func (v *view) newName() metadata.ObjectName {
	return metadata.ObjectName{Cluster: v.cluster, Version: v.version, Epoch: v.epoch, Nonce: v.m.newNonce(v.id)}
}

func (v *view) putPage(ctx context.Context, objects []manifest.Object) (manifest.Page, error) {
	page := manifest.NewPage(v.newName(), objects)
	return page, v.m.put(ctx, v.id.Key(page.Name, manifest.KindPage), manifest.EncodePage(objects))
}

// commit writes a manifest, and makes it the current one.
func (v *view) commit(ctx context.Context, root *manifest.Root) error {
	for len(root.Tail) > manifest.PageObjects {
		page, err := v.putPage(ctx, root.Tail[:manifest.PageObjects])
		if err != nil {
			return err
		}
		root.Pages, root.Tail = append(root.Pages, page), root.Tail[manifest.PageObjects:]
	}
	s, err := summarize(root, v.newName(), v.m.pages(ctx, v.id))
	if err != nil && !isFault(err) { // an adopted manifest may have a lost page, which an audit rebuilds after the commit
		return err
	}
	encoded := root.Encode()
	if len(encoded) > manifest.MaxSize {
		return fmt.Errorf("the producer state has %d bytes, too many for a manifest; lower producer.id.expiration.ms", len(root.Producers))
	}
	if err := v.m.put(ctx, v.id.Key(s.manifest, manifest.KindRoot), encoded); err != nil {
		return err
	}
	all, borrowedEnd := root.Extent(), int64(0)
	if root.Borrows() {
		borrowedEnd = root.BorrowedEnd
	}
	err = v.replacePointer(ctx, metadata.TierPointer{
		Manifest: s.manifest, Start: root.Start, End: all.End, UploadedEnd: all.End, LastEpoch: root.LastEpoch(),
		Bytes: s.bytes, MaxTimestamp: all.MaxTimestamp, RetainFrom: root.RetainFrom, BorrowedEnd: borrowedEnd,
	})
	if err == nil {
		v.summary.Store(s)
	}
	return err
}

func (v *view) replacePointer(ctx context.Context, next metadata.TierPointer) error {
	if !v.m.owned.Load() {
		return errOwnerChanged
	}
	next.Version, next.Adoption, next.Adopting = v.version, v.adoption, false
	return v.m.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_CommitTier{CommitTier: &clusterv1.CommitTier{
		Leader: v.m.leadership(v.id, v.epoch), Version: v.pointer.Version, Pointer: next.Message(),
	}}})
}
