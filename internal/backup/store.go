package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

var errNotOwned = errors.New("the cluster's ownership of the object store is unconfirmed; 'chronik-server cluster status' shows the cause if that persists")

func (m *Manager) put(ctx context.Context, key string, content io.ReaderAt, size int64) error {
	if !m.o.Owner.Owned() {
		return errNotOwned
	}
	err := m.store.Put(ctx, key, content, size)
	// If a response was lost, a write-once bucket denies the retry. No key is used for two contents.
	if errors.Is(err, objectstore.ErrDenied) && m.find(ctx, key) == nil {
		return nil
	}
	return err
}

// find returns nil if an object exists.
func (m *Manager) find(ctx context.Context, key string) error {
	body, err := m.store.Get(ctx, key, 0, objectstore.ToEnd)
	if err == nil {
		_ = body.Close() // the content does not matter
	}
	return err
}

func (m *Manager) putBytes(ctx context.Context, key string, content []byte) error {
	return m.put(ctx, key, bytes.NewReader(content), int64(len(content)))
}

// countedStore updates the request metrics.
type countedStore struct {
	store   objectstore.Store
	metrics *metrics
}

// Put implements objectstore.Store.
func (s countedStore) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	s.metrics.requests.WithLabelValues(opPut).Inc()
	err := s.store.Put(ctx, key, src, size)
	if err == nil {
		s.metrics.uploadedBytes.Add(float64(size))
	}
	return err
}

// Get implements objectstore.Store.
func (s countedStore) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	s.metrics.requests.WithLabelValues(opGet).Inc()
	return s.store.Get(ctx, key, off, length)
}

// List implements objectstore.Store.
func (s countedStore) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	s.metrics.requests.WithLabelValues(opList).Inc()
	return s.store.List(ctx, prefix)
}

// Delete implements objectstore.Store.
func (s countedStore) Delete(ctx context.Context, key string) error {
	s.metrics.requests.WithLabelValues(opDelete).Inc()
	return s.store.Delete(ctx, key)
}
