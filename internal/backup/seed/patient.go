package seed

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"log/slog"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const shortestRetry, longestRetry = time.Second, 30 * time.Second

// patient is a store whose reads wait for the end of an outage. If the node exited instead, each start would have to
// repeat the requests that have succeeded, and a store that fails often enough would never let one finish.
type patient struct {
	objectstore.Store
	log *slog.Logger
}

// persist repeats a request until it succeeds, or fails for a reason that only the operator can remove.
func (s patient) persist(ctx context.Context, request func() error) error {
	for began := time.Now(); ; {
		err := request()
		if err == nil || needsOperator(err) || ctx.Err() != nil {
			return err
		}
		s.log.Warn("cannot read the source of the restore; retrying", "error", err)
		if err := clock.Sleep(ctx, clock.Backoff(time.Since(began), shortestRetry, longestRetry)); err != nil {
			return err
		}
	}
}

func needsOperator(err error) bool {
	return archive.IsFault(err) || errors.Is(err, objectstore.ErrArchived) || errors.Is(err, objectstore.ErrDenied) ||
		errors.Is(err, objectstore.ErrNoBucket)
}

// Get implements objectstore.Store for the objects that describe a point, which are read whole.
func (s patient) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	var content []byte
	err := s.persist(ctx, func() error {
		body, err := s.Store.Get(ctx, key, off, length)
		if err != nil {
			return err
		}
		defer body.Close()
		content, err = io.ReadAll(io.LimitReader(body, point.MaxSize+1))
		return err
	})
	if err != nil {
		return nil, err
	}
	return io.NopCloser(bytes.NewReader(content)), nil
}

// List implements objectstore.Store.
func (s patient) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return func(yield func(objectstore.Info, error) bool) {
		seen := map[string]bool{}
		err := s.persist(ctx, func() error {
			for info, err := range s.Store.List(ctx, prefix) {
				if err != nil || !seen[info.Key] && !yield(info, nil) {
					return err
				}
				seen[info.Key] = true
			}
			return nil
		})
		if err != nil {
			yield(objectstore.Info{}, err)
		}
	}
}
