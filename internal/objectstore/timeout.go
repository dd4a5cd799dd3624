package objectstore

import (
	"context"
	"fmt"
	"io"
	"iter"
	"time"
)

// WithTimeout returns a store that abandons a request after a duration. For Get, that includes reading the response.
// For List, it applies to each object, because a listing has any number of pages.
func WithTimeout(s Store, timeout time.Duration) Store { return timed{s, timeout} }

type timed struct {
	store   Store
	timeout time.Duration
}

// request is a call with a deadline.
type request struct {
	context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

var errTimeout = fmt.Errorf("the store did not respond in time: %w", context.DeadlineExceeded)

func (t timed) start(ctx context.Context) request {
	ctx, cancel := context.WithCancelCause(ctx)
	return request{ctx, cancel, time.AfterFunc(t.timeout, func() { cancel(errTimeout) })}
}

// explain replaces an error that the timeout has caused.
func (r request) explain(err error) error {
	if err != nil && err != io.EOF && context.Cause(r) == errTimeout {
		return errTimeout
	}
	return err
}

func (r request) finish() {
	r.timer.Stop()
	r.cancel(nil)
}

// Put implements Store.
func (t timed) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	r := t.start(ctx)
	defer r.finish()
	return r.explain(t.store.Put(r, key, src, size))
}

// Delete implements Store.
func (t timed) Delete(ctx context.Context, key string) error {
	r := t.start(ctx)
	defer r.finish()
	return r.explain(t.store.Delete(r, key))
}

// Get implements Store.
func (t timed) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	r := t.start(ctx)
	body, err := t.store.Get(r, key, off, length)
	if err != nil {
		defer r.finish()
		return nil, r.explain(err)
	}
	return timedBody{body, r}, nil
}

// List implements Store.
func (t timed) List(ctx context.Context, prefix string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		r := t.start(ctx)
		defer r.finish()
		for info, err := range t.store.List(r, prefix) {
			if !yield(info, r.explain(err)) {
				return
			}
			r.timer.Reset(t.timeout)
		}
	}
}

type timedBody struct {
	body io.ReadCloser
	r    request
}

// Read implements io.Reader.
func (b timedBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	return n, b.r.explain(err)
}

// Close implements io.Closer.
func (b timedBody) Close() error {
	defer b.r.finish()
	return b.body.Close()
}
