package tier

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// Activity is the part of an owner object that tells other clusters in the store whether they may delete objects. A
// running cluster writes an owner object at each start, before each sweep, and when it starts to restore another
// cluster's topic.
type Activity struct {
	// Time is when the object was written, in milliseconds. Release 0.4.0 does not record it.
	Time int64 `json:"time,omitempty"`
	// Borrows is the result of ReadsOtherCluster at that time.
	Borrows bool `json:"borrows,omitempty"`
}

func (a Activity) checksum() uint32 {
	return object.Checksum(0, fmt.Appendf(nil, "%d %t", a.Time, a.Borrows))
}

// ReadsOtherCluster reports whether a cluster is being restored from another cluster's point, or has yet to copy another
// cluster's tiered records. It visits all partitions.
func ReadsOtherCluster(img *metadata.Image) bool { return Borrows(img) || restoresOtherCluster(img) }

func restoresOtherCluster(img *metadata.Image) bool {
	foreign := func(p metadata.BackupPoint) bool { return p.Cluster != img.ClusterID() }
	return slices.ContainsFunc(img.RestoreSources(), foreign)
}

// omitsRestore reports whether other clusters could delete the source of a restore that has started since the write.
// A broker of release 0.4.0 records no activity, and might also write the object of each further token.
func (a Activity) omitsRestore(img *metadata.Image) bool {
	return a.Time > 0 && !a.Borrows && restoresOtherCluster(img)
}

// startsRestore reports whether a delta has created a topic for a restore.
func startsRestore(before, img *metadata.Image, d *metadata.Delta) bool {
	return slices.ContainsFunc(d.Topics(), func(changed *metadata.TopicDelta) bool {
		t := img.TopicByID(changed.ID)
		return t != nil && t.Restore.Active() && before.TopicByID(t.ID) == nil
	})
}

// ParseOwnerKey returns the cluster of an owner object or a dispute object, and false for all other keys.
func ParseOwnerKey(key string) (cluster string, ok bool) {
	prefix, name, found := strings.Cut(key, "/owner/")
	cluster, ok = manifest.ParseClusterPrefix(prefix + "/")
	return cluster, ok && found && !strings.Contains(name, "/")
}

// LastActivity reads the newest owner object of any cluster in a store. The result is zero without one.
func LastActivity(ctx context.Context, store objectstore.Store, cluster string) (Activity, error) {
	var newest string
	for info, err := range store.List(ctx, ownerPrefixOf(cluster)) {
		if err != nil {
			return Activity{}, err
		}
		if ownerSequenceOf(cluster, info.Key) > 0 {
			newest = max(newest, info.Key)
		}
	}
	if newest == "" {
		return Activity{}, nil
	}
	var activity Activity
	err := objectstore.Confirm(func() (err error) {
		activity, err = readActivity(ctx, store, newest)
		return err
	}, ErrCorruptOwner)
	return activity, err
}

func readActivity(ctx context.Context, store objectstore.Store, key string) (Activity, error) {
	content, err := objectstore.ReadAll(ctx, store, key, manifest.MaxSize)
	if err != nil {
		return Activity{}, err
	}
	owner, err := decodeOwner(content)
	if err != nil {
		return Activity{}, fmt.Errorf("%s: %w", key, err)
	}
	if owner.ActivityCRC != 0 && owner.ActivityCRC != owner.checksum() {
		return Activity{}, fmt.Errorf("%s: %w (CRC-32C %08x, expected %08x); wait for that cluster's next sweep; if it is permanently "+
			"stopped, add --ignore-reader with its ID", key, ErrCorruptOwner, owner.checksum(), owner.ActivityCRC)
	}
	return owner.Activity, nil
}

// Borrows reports whether a partition may refer to the tiered objects of another cluster. It visits all partitions.
func Borrows(img *metadata.Image) bool {
	borrows := func(p *metadata.Partition) bool { return p.Tier().Borrows(img.ClusterID()) }
	for t := range img.Topics() {
		if slices.ContainsFunc(t.Partitions, borrows) {
			return true
		}
	}
	return false
}
