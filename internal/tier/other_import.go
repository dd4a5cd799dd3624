package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// Two imports of one Kafka cluster have the same cluster and topic IDs, but different records from the first import on.
// Unlike a restored backup, the second must not resume tiered partitions from the store: records that an undo has
// discarded would replace its own. Without tiered topics, it may adopt the store and continue its restore points.

var errOtherImport = errors.New("the store holds the objects of a Chronik cluster that is not this import from Kafka")

// lineage returns the directory IDs of the remaining initial voters. Backups keep them, and every import draws new ones.
func lineage(img *metadata.Image) (ids []string) {
	for _, f := range img.InitialVoters() {
		ids = append(ids, metadata.FormatID(f.Directory))
	}
	return ids
}

// checkSameImport returns errOtherImport if this cluster was imported, and has not used the store. A cluster that another import has
// displaced treats it like any copy, so that its dispute protects its objects.
func (m *Manager) checkSameImport(ctx context.Context, img *metadata.Image, keys []string) error {
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return ownerSequence(img, key) == 0 })
	own := lineage(img)
	if img.KafkaOrigin() == nil || len(keys) == 0 || len(own) == 0 {
		return nil
	}
	newest, last := slices.Max(keys), img.StoreOwner().Sequence
	for _, key := range slices.Backward(slices.Sorted(slices.Values(keys))) {
		// The object of this cluster's last token may be unwritten.
		if sequence := ownerSequence(img, key); key != newest && sequence != last && sequence != last-1 {
			continue
		}
		stored, err := load(ctx, m, key, decodeOwner)
		if key != newest && errors.Is(err, ErrCorruptOwner) {
			continue
		}
		if err != nil || len(stored.Lineage) == 0 && key == newest || slices.ContainsFunc(own, func(id string) bool { return slices.Contains(stored.Lineage, id) }) {
			return err
		}
	}
	return fmt.Errorf("%w; if that cluster was exported or undone, run 'chronik-server cluster adopt-store' while no topic is tiered; "+
		"if it has lost its disks, restore its backup with restore.from; otherwise use another remote.storage.url", errOtherImport)
}

// maySucceedImport reports whether the error of a claim permits the adoption of an earlier import's store. Only tiered
// partitions would resume from its objects.
func maySucceedImport(img *metadata.Image, claimErr error) bool {
	return errors.Is(claimErr, errOtherImport) && !hasTieredTopic(img)
}
