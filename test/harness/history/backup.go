package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
)

// WithBackupProperties adds node properties with which points are written and expire within seconds. The nodes also
// need WithTierProperties.
func WithBackupProperties(properties map[string]string) map[string]string {
	maps.Copy(properties, map[string]string{"backup.enable": "true", "backup.interval.ms": "1000", "backup.retention.ms": "4000"})
	return properties
}

// ErrNoPoint means that a store has no complete restore point that is recent enough.
var ErrNoPoint = errors.New("the store has no recent complete restore point")

// Backup is a complete restore point in a copy of a store.
type Backup struct {
	Store objectstore.Store
	Point metadata.BackupPoint
}

// CopyBackup copies the store as it is at one instant, as if its cluster had been lost then, and picks one of its
// complete points from after a time. The copy thus includes the effects of unfinished uploads, expiry and sweeps.
func (s *Store) CopyBackup(ctx context.Context, to objectstore.Store, after time.Time, rng *rand.Rand) (*Backup, error) {
	objects := map[string][]byte{}
	points, err := s.snapshot(ctx, after, objects)
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(objects)) { // after the snapshot, because a slow copy would be an outage of the store
		if err := objectstore.PutBytes(ctx, to, key, objects[key]); err != nil {
			return nil, err
		}
	}
	return &Backup{to, points[rng.IntN(len(points))]}, nil
}

// snapshot reads all objects, if the store has complete points from after a time, and returns those points.
func (s *Store) snapshot(ctx context.Context, after time.Time, objects map[string][]byte) ([]metadata.BackupPoint, error) {
	s.direct.frozen.Lock()
	defer s.direct.frozen.Unlock()
	clusters, err := archive.Clusters(ctx, s.direct)
	if err != nil || len(clusters) == 0 {
		return nil, cmp.Or(err, ErrNoPoint)
	}
	points, err := archive.New(s.direct, clusters[0]).Points(ctx)
	points = slices.DeleteFunc(points, func(p metadata.BackupPoint) bool { return p.Partial || p.Time < after.UnixMilli() })
	if err != nil || len(points) == 0 {
		return nil, cmp.Or(err, ErrNoPoint)
	}
	for object, err := range s.direct.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		if objects[object.Key], err = objectstore.ReadAll(ctx, s.direct, object.Key, object.Size); err != nil {
			return nil, err
		}
	}
	return points, nil
}

// Time returns the time of the point.
func (b *Backup) Time() time.Time { return time.UnixMilli(b.Point.Time) }

// Verify checks that the point has all its objects.
func (b *Backup) Verify(ctx context.Context) error {
	report, err := archive.New(b.Store, b.Point.Cluster).Verify(ctx, b.Point, func(_, _ int64) {})
	for _, fault := range report.Faults {
		err = errors.Join(err, fmt.Errorf("%w, for %v", fault, fault.Partitions))
	}
	return err
}

// RestoreProperties returns the properties of nodes that restore the point. url names the copy, which also becomes
// their own store.
func (b *Backup) RestoreProperties(url string) map[string]string {
	return WithGroupProperties(map[string]string{
		"remote.storage.url": url, "restore.from": url, "restore.point": strconv.FormatInt(b.Point.ID, 10), "log.cleaner.backoff.ms": "500",
		"backup.enable": "false",
	})
}
