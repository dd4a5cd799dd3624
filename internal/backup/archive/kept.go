package archive

import (
	"context"

	"github.com/chronik-stream/chronik/internal/backup/point"
)

// Kept returns the points that are exempt from expiry.
func (a *Archive) Kept(ctx context.Context) (point.Kept, error) {
	var keys []string
	for info, err := range a.store.List(ctx, point.KeptPrefix(a.cluster)) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, info.Key)
	}
	return point.KeptAmong(a.cluster, keys), nil
}
