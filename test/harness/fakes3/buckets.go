package fakes3

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

// Bucket holds the objects of a Server.
type Bucket interface {
	Put(ctx context.Context, key string, content io.Reader) (size int64, err error)
	Open(ctx context.Context, key string) (io.ReadSeekCloser, error)
	Delete(ctx context.Context, key string) error
	List(ctx context.Context, prefix string) ([]objectstore.Info, error)
}

// Store returns a bucket that passes each request to a store, which may inject faults.
func Store(store objectstore.Store) Bucket { return storeBucket{store} }

type storeBucket struct{ objectstore.Store }

func (b storeBucket) Put(ctx context.Context, key string, content io.Reader) (int64, error) {
	object, err := io.ReadAll(content)
	if err != nil {
		return 0, err
	}
	return int64(len(object)), objectstore.PutBytes(ctx, b.Store, key, object)
}

func (b storeBucket) Open(ctx context.Context, key string) (io.ReadSeekCloser, error) {
	object, err := objectstore.ReadAll(ctx, b.Store, key, 1<<30)
	if err != nil {
		return nil, err
	}
	return memoryObject{bytes.NewReader(object)}, nil
}

type memoryObject struct{ *bytes.Reader }

func (memoryObject) Close() error { return nil }

func (b storeBucket) List(ctx context.Context, prefix string) ([]objectstore.Info, error) {
	var objects []objectstore.Info
	for object, err := range b.Store.List(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		objects = append(objects, object)
	}
	return objects, nil
}

// Dir returns a bucket of plain files, for benchmarks. It never syncs them, because the nodes use the same disk.
// Uploads are not atomic. The first upload creates the directory.
func Dir(path string) Bucket { return dirBucket(path) }

type dirBucket string

func (b dirBucket) path(key string) (string, error) {
	name, err := filepath.Localize(key)
	return filepath.Join(string(b), name), err
}

func (b dirBucket) Put(_ context.Context, key string, content io.Reader) (int64, error) {
	path, err := b.path(key)
	if err != nil {
		return 0, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return 0, err
	}
	file, err := os.Create(path)
	if err != nil {
		return 0, err
	}
	size, err := io.Copy(file, content)
	return size, errors.Join(err, file.Close())
}

func (b dirBucket) Open(_ context.Context, key string) (io.ReadSeekCloser, error) {
	path, err := b.path(key)
	if err != nil {
		return nil, err
	}
	return os.Open(path)
}

func (b dirBucket) Delete(_ context.Context, key string) error {
	path, err := b.path(key)
	if err != nil {
		return err
	}
	return ignoreMissing(os.Remove(path))
}

func (b dirBucket) List(_ context.Context, prefix string) ([]objectstore.Info, error) {
	var objects []objectstore.Info
	err := fs.WalkDir(os.DirFS(string(b)), ".", func(key string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.HasPrefix(key, prefix) {
			return ignoreMissing(err)
		}
		info, err := entry.Info()
		if err != nil {
			return ignoreMissing(err) // a concurrent request has deleted it
		}
		objects = append(objects, objectstore.Info{Key: key, Size: info.Size()})
		return nil
	})
	return objects, err
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
