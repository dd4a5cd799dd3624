package tier

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// request runs one store request, and counts it.
func (m *Manager) request(ctx context.Context, operation string, do func(context.Context) error) error {
	return m.counted(ctx, operation, do(ctx))
}

func (m *Manager) counted(ctx context.Context, operation string, err error) error {
	m.metrics.requests.WithLabelValues(operation).Inc()
	expected := operation == opDelete && errors.Is(err, objectstore.ErrLocked)
	if err != nil && !expected && !errors.Is(ctx.Err(), context.Canceled) {
		m.metrics.failures.WithLabelValues(operation).Inc()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the store did not respond in time: %w", err)
	}
	return err
}

func (m *Manager) put(ctx context.Context, key string, content []byte) error {
	return m.request(ctx, opPut, func(ctx context.Context) error { return objectstore.PutBytes(ctx, m.o.Store, key, content) })
}

func (m *Manager) delete(ctx context.Context, key string) error {
	return m.request(ctx, opDelete, func(ctx context.Context) error { return m.o.Store.Delete(ctx, key) })
}

// Admit waits until the copy quota allows an upload, and returns an error if the cluster does not own the store.
func (m *Manager) Admit(ctx context.Context, size int64) error {
	if err := m.quota.Admit(ctx, size, func() int64 { return m.o.Settings().CopyBytesPerSecond }); err != nil {
		return err
	}
	if !m.Owned() {
		return errOwnerChanged
	}
	return nil
}

// putData writes a data object within the copy quota.
func (m *Manager) putData(ctx context.Context, size int64, write func(context.Context) error) error {
	if err := m.Admit(ctx, size); err != nil {
		return err
	}
	if err := m.request(ctx, opPut, write); err != nil {
		return err
	}
	m.metrics.uploadedBytes.Add(float64(size))
	return nil
}

// list returns the keys under a prefix.
func (m *Manager) list(ctx context.Context, prefix string) (keys []string, err error) {
	objects, err := m.listObjects(ctx, prefix)
	for _, info := range objects {
		keys = append(keys, info.Key)
	}
	return keys, err
}

// listObjects is list with the sizes of the objects.
func (m *Manager) listObjects(ctx context.Context, prefix string) (objects []objectstore.Info, err error) {
	err = m.scan(ctx, prefix, func(info objectstore.Info) { objects = append(objects, info) })
	if err != nil {
		return nil, err
	}
	return objects, nil
}

// scan visits the objects under a prefix.
func (m *Manager) scan(ctx context.Context, prefix string, visit func(objectstore.Info)) error {
	for info, err := range m.o.Store.List(ctx, prefix) {
		if err != nil {
			return m.counted(ctx, opList, err)
		}
		visit(info)
	}
	return m.counted(ctx, opList, nil)
}

// load reads and decodes a whole object.
func load[T any](ctx context.Context, m *Manager, key string, decode func([]byte) (T, error)) (value T, err error) {
	read := func(ctx context.Context) error {
		content, err := objectstore.ReadAll(ctx, m.o.Store, key, manifest.MaxSize)
		if err != nil {
			return err
		}
		if value, err = decode(content); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		return nil
	}
	err = confirmed(key, func() error { return m.request(ctx, opGet, read) })
	return value, err
}

// loadManifest returns the root of a pointer, without what has expired. It is empty if the pointer is.
func (m *Manager) loadManifest(ctx context.Context, id manifest.Partition, p metadata.TierPointer) (*manifest.Root, error) {
	if p.Empty() {
		return &manifest.Root{Start: p.Start}, nil
	}
	root, err := m.loadRoot(ctx, id, p.Manifest)
	if err != nil {
		return nil, err
	}
	if end := root.Extent().End; end != p.End {
		return nil, fmt.Errorf("%s: %w: it ends at offset %d instead of %d", id.Key(p.Manifest, manifest.KindRoot), manifest.ErrCorrupt, end, p.End)
	}
	root.Trim(p.Start)
	return root, nil
}

func (m *Manager) loadRoot(ctx context.Context, id manifest.Partition, name metadata.ObjectName) (*manifest.Root, error) {
	root, err := load(ctx, m, id.Key(name, manifest.KindRoot), manifest.DecodeRoot)
	if err == nil && name.Cluster != m.o.Cluster.Image().ClusterID() {
		root.Original, root.BorrowedStart, root.BorrowedEnd = name.Cluster, root.Start, root.Extent().End
	}
	return root, err
}

// pages returns a function that loads the pages of a partition.
func (m *Manager) pages(ctx context.Context, id manifest.Partition) func(manifest.Page) ([]manifest.Object, error) {
	return func(p manifest.Page) ([]manifest.Object, error) {
		return load(ctx, m, id.Key(p.Name, manifest.KindPage), manifest.DecodePage)
	}
}
