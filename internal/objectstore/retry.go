package objectstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"sync/atomic"
	"time"
)

// defaultTimeout applies if Options.Timeout is zero.
const defaultTimeout = 2 * time.Minute

// WithRetries returns a store that repeats a request after a TransientError, and after it has made no progress for
// the duration of timeout. A transfer that makes progress has no deadline. Open applies it to every store.
func WithRetries(s Store, timeout time.Duration) Store {
	return retrying{s, cmp.Or(timeout, defaultTimeout)}
}

// A Resumer is a Store that can continue a listing after an error.
type Resumer interface {
	// ListFrom is List from a position, which is empty at first. After an error, it has advanced the position past
	// exactly the objects that it has yielded.
	ListFrom(ctx context.Context, prefix string, position *string) iter.Seq2[Info, error]
}

type retrying struct {
	store   Store
	timeout time.Duration
}

// Put implements Store.
func (r retrying) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	retries := backoff{timeout: r.timeout}
	for {
		source := &watchedSource{src: src, attempt: startAttempt(ctx, r.timeout)}
		err := source.attempt.finish(r.store.Put(source.attempt.ctx, key, source, size))
		if err == nil {
			return nil
		}
		if failed := source.failure.Load(); failed != nil {
			return *failed
		}
		// An attempt whose response was lost may have created the object, which a write-once bucket then protects.
		overwriteRejected := retries.failures > 0 && errors.Is(err, ErrDenied)
		if overwriteRejected && r.hasContent(ctx, key, src, size) {
			return nil
		}
		if err := retries.wait(ctx, err); err != nil {
			return err
		}
	}
}

// hasContent reports whether an object can be read and equals src.
func (r retrying) hasContent(ctx context.Context, key string, src io.ReaderAt, size int64) bool {
	body, err := r.Get(ctx, key, 0, ToEnd)
	if err != nil {
		return false
	}
	defer body.Close()
	const step = 64 << 10
	source, want, got := io.NewSectionReader(src, 0, size), make([]byte, step), make([]byte, step)
	for left := size; left > 0; left -= step {
		n := min(left, step)
		_, sourceErr := io.ReadFull(source, want[:n])
		_, storeErr := io.ReadFull(body, got[:n])
		if sourceErr != nil || storeErr != nil || !bytes.Equal(got[:n], want[:n]) {
			return false
		}
	}
	_, err = io.ReadFull(body, got)
	return err == io.EOF
}

// watchedSource counts each read of an upload's source as progress.
type watchedSource struct {
	src     io.ReaderAt
	attempt *attempt
	failure atomic.Pointer[error] // of src, which a driver cannot tell from a failure of the network
}

// ReadAt implements io.ReaderAt.
func (s *watchedSource) ReadAt(p []byte, off int64) (int, error) {
	if err := s.attempt.ctx.Err(); err != nil {
		return 0, err
	}
	s.attempt.suspend()
	defer s.attempt.resume()
	n, err := s.src.ReadAt(p, off)
	if err != nil && err != io.EOF {
		s.failure.Store(new(err))
	}
	return n, err
}

// Get implements Store.
func (r retrying) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	d := &download{store: r.store, ctx: ctx, key: key, off: off, length: length, retries: backoff{timeout: r.timeout}}
	if err := d.connect(); err != nil {
		return nil, err
	}
	return d, nil
}

// List implements Store.
func (r retrying) List(ctx context.Context, prefix string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		var position string
		list := r.store.List
		resumer, resumes := r.store.(Resumer)
		if resumes {
			list = func(ctx context.Context, prefix string) iter.Seq2[Info, error] {
				return resumer.ListFrom(ctx, prefix, &position)
			}
		}
		retries := backoff{timeout: r.timeout}
		for {
			a := startAttempt(ctx, r.timeout)
			progressed, err := a.forward(list(a.ctx, prefix), yield)
			if err == nil {
				return
			}
			if progressed {
				retries.reset()
			}
			if resumes || !progressed {
				err = retries.wait(ctx, err)
			}
			if err != nil {
				yield(Info{}, err)
				return
			}
		}
	}
}

// Delete implements Store.
func (r retrying) Delete(ctx context.Context, key string) error {
	retries := backoff{timeout: r.timeout}
	for {
		a := startAttempt(ctx, r.timeout)
		err := a.finish(r.store.Delete(a.ctx, key))
		if err == nil {
			return nil
		}
		if err := retries.wait(ctx, err); err != nil {
			return err
		}
	}
}
