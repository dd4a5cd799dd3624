package subjects

import (
	"context"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"
)

// Entry is a version in the history of a subject.
type Entry struct {
	Version
	Deleted bool `json:"deleted,omitempty"`
}

// History returns the versions of a subject, oldest first, optionally with the soft-deleted ones.
func (c *Client) History(ctx context.Context, subject string, deleted bool) ([]Entry, error) {
	numbers, err := c.Versions(ctx, subject, deleted)
	live := numbers
	if deleted && err == nil { // in this order, a version that is registered meanwhile does not look deleted
		live, err = c.Versions(ctx, subject, false)
		err = ignoreNotFound(err)
	}
	if err != nil {
		return nil, err
	}
	return Each(ctx, numbers, func(ctx context.Context, number int) (Entry, error) {
		v, err := c.Version(ctx, subject, number, deleted)
		_, isLive := slices.BinarySearch(live, number)
		return Entry{Version: v, Deleted: !isLive}, err
	})
}

// Newest returns the latest version of each subject. If all versions are soft-deleted, its entry has only the name. So does the
// entry of a listed subject that the user may not read, such as an alias of a denied subject.
func (c *Client) Newest(ctx context.Context, names []string) ([]Entry, error) {
	return Each(ctx, names, func(ctx context.Context, name string) (Entry, error) {
		v, err := c.Version(ctx, name, Latest, false)
		if IsNotFound(err) || Status(err) == http.StatusForbidden {
			return Entry{Version: Version{Subject: name}, Deleted: IsNotFound(err)}, nil
		}
		v.Subject = name // an alias returns the name of its target
		return Entry{Version: v}, err
	})
}

// Each calls read concurrently for all keys, and returns the results in their order, or the first error.
func Each[K, V any](ctx context.Context, keys []K, read func(context.Context, K) (V, error)) ([]V, error) {
	results := make([]V, len(keys))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(Parallelism)
	for i, key := range keys {
		group.Go(func() (err error) {
			results[i], err = read(ctx, key)
			return err
		})
	}
	return results, group.Wait()
}
