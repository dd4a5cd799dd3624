package remote

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/tier/cache"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// CacheDir is the name of the disk cache in the data directory.
const CacheDir = "remote-cache"

const (
	// A block is large enough to amortize a request. A small cache has smaller blocks, so that it holds minBlocks.
	maxBlockBytes = 4 << 20
	minBlocks     = 128
	// aheadBlocks is how many blocks are downloaded ahead of a sequential reader.
	aheadBlocks = 4

	// The index cache gets an eighth of the memory account's size, within these bounds.
	minIndexBytes = 4 << 20
	maxIndexBytes = 64 << 20

	// maxLookups bounds the concurrent requests for anything but blocks.
	maxLookups = 32
	// openedAtOnce bounds the batches that searches by time have decompressed.
	openedAtOnce = 2

	expireInterval = 10 * time.Second
)

// Options configure a Reader. All are required.
type Options struct {
	Store      objectstore.Store
	FS         vfs.FS
	CacheDir   string
	CacheBytes int64
	// Readers returns for how many sequential readers the node downloads concurrently.
	Readers func() int
	// BytesPerSecond returns the current quota for downloads of blocks.
	BytesPerSecond func() int64
	// Suspect is told of each object that is missing or corrupt. It must not block.
	Suspect func(id manifest.Partition, key string)
	// AwaitsAdoption reports whether the store is not known to be the one that the metadata describes.
	AwaitsAdoption func() bool
	Memory         *memory.Account
	Logger         *slog.Logger
	Registerer     prometheus.Registerer
}

// Reader serves the remote records of all partitions of a node.
type Reader struct {
	o          Options
	blockBytes int64
	files      *cache.Files
	values     *cache.Values
	throttle   *quota.Throttle
	metrics    *metrics
	failures   failures

	quotaTurn semaphore
	lookups   semaphore
	opening   semaphore
}

// Open returns a Reader with an empty cache. It sends no request.
func Open(o Options) (*Reader, error) {
	files, err := cache.OpenFiles(cache.Options{
		FS: o.FS, Dir: o.CacheDir, Capacity: o.CacheBytes,
		// Stalled downloads must not hold the memory that producers need.
		Downloads: func() int { return max(1, min(aheadBlocks*o.Readers(), int(o.Memory.Limit()/8/bufferBytes))) },
	})
	if err != nil {
		return nil, err
	}
	r := &Reader{
		o: o, blockBytes: min(o.CacheBytes/minBlocks, maxBlockBytes), files: files,
		values:    cache.NewValues(min(max(o.Memory.Limit()/8, minIndexBytes), maxIndexBytes)),
		throttle:  quota.NewThrottle(o.BytesPerSecond),
		failures:  failures{logger: o.Logger, awaitsAdoption: o.AwaitsAdoption, current: map[cache.Range]failure{}},
		quotaTurn: make(semaphore, 1), lookups: make(semaphore, maxLookups), opening: make(semaphore, openedAtOnce),
	}
	r.metrics = newMetrics(r)
	return r, nil
}

// Run maintains the caches until ctx is done, and then deletes them.
func (r *Reader) Run(ctx context.Context) error {
	ticker := time.NewTicker(expireInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			r.files.Expire()
			r.values.Expire()
			r.failures.expire()
		case <-ctx.Done():
			r.values.Close()
			if err := r.files.Close(); err != nil {
				r.o.Logger.Warn("cannot delete remote read cache", "error", err)
			}
			return nil
		}
	}
}

// DropCache frees disk space.
func (r *Reader) DropCache() { r.files.Drop() }

type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s semaphore) release() { <-s }
