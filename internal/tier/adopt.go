package tier

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Adopt makes this cluster the undisputed owner of the store, and reports whether anything has changed. submit sends
// a command to the controller on behalf of the operator. The leaders then resume in the background.
func (m *Manager) Adopt(ctx context.Context, prefer metadata.Preference, deleteUnknown bool,
	submit func(context.Context, *clusterv1.Command) (*clusterv1.Answer, error),
) (adopted bool, err error) {
	if err := prefer.Check(); err != nil {
		return false, err
	}
	if err := m.o.Cluster.Image().RequireTiering(); err != nil {
		return false, err
	}
	err = m.claim(ctx, 0)
	moved := errors.Is(err, errOtherPlace)
	if moved { // the other brokers follow when they find the owner object
		if err := m.recordPlace(); err != nil {
			return false, fmt.Errorf("cannot record the location of the object store: %w", err)
		}
		m.located.Store(true)
		defer chans.Signal(m.checkNow)
		err = m.claim(ctx, 0)
	}
	succeedsImport := maySucceedImport(m.o.Cluster.Image(), err)
	foreign := succeedsImport || errors.Is(err, errForeign) || errors.Is(err, ErrCorruptOwner)
	if errors.Is(err, errOtherImport) && !succeedsImport {
		return false, metadata.Errorf(metadata.CodeInvalidRequest, "the object store was not adopted, because topic %q is tiered, and %v",
			firstTieredTopic(m.o.Cluster.Image()), err)
	}
	if err != nil && !foreign {
		return false, err
	}
	img := m.o.Cluster.Image()
	resolves := prefer != img.StoreOwner().Prefer && isAdopting(img)
	if !foreign && !resolves && !m.disputed.Load() {
		return moved, nil
	}
	if foreign || m.disputed.Load() {
		if err := m.protectUnknown(ctx, succeedsImport, deleteUnknown); err != nil {
			return false, err
		}
	}
	c := &clusterv1.AdoptStore{Sequence: img.StoreOwner().Adoption, Token: rand.Uint64(), Prefer: string(prefer)}
	if foreign {
		if c.Sequence, err = m.unusedSequence(ctx); err != nil {
			return false, err
		}
	}
	if foreign || resolves {
		if _, err := submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AdoptStore{AdoptStore: c}}); err != nil {
			return false, err
		}
	}
	defer chans.Signal(m.checkNow)
	if err := m.delete(ctx, disputeKey(img)); err != nil { // a copy that still runs writes it again
		return true, fmt.Errorf("the object store was adopted, but deletions remain stopped: %w; run the command again, "+
			"after the bucket's retention lock has expired if it has one", err)
	}
	m.o.Logger.Info("adopted the object store", "store", m.o.Location, "prefer", prefer)
	if err := m.claim(ctx, 0); !errors.Is(err, errInterrupted) { // another broker may be completing the claim
		return true, err
	}
	return true, nil
}

// protectUnknown returns an error if an adoption would lose objects that this cluster has not written. The points of an
// earlier import precede this cluster's history, so they expire like its own. But a long stay in Kafka must not make
// all of them expire.
func (m *Manager) protectUnknown(ctx context.Context, succeedsImport, deleteUnknown bool) (err error) {
	if !deleteUnknown && !succeedsImport {
		err = m.checkUnknownPoints(ctx)
	}
	if !deleteUnknown && err == nil {
		err = m.checkUnknownPartitions(ctx)
	}
	if succeedsImport && m.backups != nil && err == nil {
		err = m.backups.KeepNewest(ctx)
	}
	return err
}

func isAdopting(img *metadata.Image) bool {
	for t := range img.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Tier().Adopting }) {
			return true
		}
	}
	return false
}

// unusedSequence returns a sequence number above those of all copies of the cluster.
func (m *Manager) unusedSequence(ctx context.Context) (int64, error) {
	img := m.o.Cluster.Image()
	keys, err := m.list(ctx, ownerPrefix(img))
	sequence := img.StoreOwner().Sequence
	for _, key := range keys {
		sequence = max(sequence, ownerSequence(img, key))
	}
	return sequence + 1, err
}

// checkUnknownPoints returns an error if this cluster would expire restore points that have a later state than its own.
func (m *Manager) checkUnknownPoints(ctx context.Context) error {
	points, img, err := m.unknownPoints(ctx)
	if err != nil || len(points) == 0 {
		return err
	}
	newest := points[len(points)-1]
	return metadata.Errorf(metadata.CodeInvalidRequest, "the object store was not adopted, because it has restore points that this "+
		"cluster has not written, up to point %d (%s), and they would expire; to recover their records, restore the cluster instead: %s; "+
		"to lose them, and the tiered partitions that this cluster lacks, add --delete-unknown",
		newest.ID, time.UnixMilli(newest.Time).UTC().Format(time.RFC3339), m.restoreAdvice(img))
}

// checkUnknownPartitions returns an error if the store has partitions that this cluster would sweep entirely.
func (m *Manager) checkUnknownPartitions(ctx context.Context) error {
	stored, err := m.takeCensus(ctx, m.o.Cluster.Image().ClusterID(), func(string) {})
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the object store was not adopted, because its listing has not finished; raise --timeout, up to 15m: %w", err)
	}
	if err != nil {
		return err
	}
	img := m.o.Cluster.Image()
	var prefixes []string
	for id := range stored.partitions {
		if img.Partition(id.Topic, id.Index) == nil || !img.MayAdopt(img.TopicByID(id.Topic)) {
			prefixes = append(prefixes, id.Prefix(img.ClusterID()))
		}
	}
	if len(prefixes) == 0 {
		return nil
	}
	const examples = 5
	slices.Sort(prefixes)
	list := strings.Join(prefixes[:min(len(prefixes), examples)], ", ")
	if len(prefixes) > examples {
		list += fmt.Sprintf(" and %d more", len(prefixes)-examples)
	}
	return metadata.Errorf(metadata.CodeInvalidRequest, "the object store was not adopted, because it has partitions that are "+
		"deleted, unknown or not tiered in this cluster: %s; if you need their records, restore a backup that has these topics; "+
		"to delete them, add --delete-unknown", list)
}
