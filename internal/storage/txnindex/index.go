package txnindex

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"sort"
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
)

const (
	// blockEntries is how many entries are summarized, read and cached together: about one page.
	blockEntries = 128
	// cachedBlocks serves a few consumers at different positions.
	cachedBlocks = 4
)

var errRebuilding = fmt.Errorf("%w: it is being rebuilt", ErrInvalid)

// Index holds the aborted transactions of one segment, ordered by marker offset. New entries stay in memory
// until Write. The caller serializes Load, Write, Sync, Truncate and Replace; other methods may be called at any time.
type Index struct {
	fs   vfs.FS
	path func() string // the log's directory can be renamed

	unsynced bool // the file has changed since the last Sync

	mu      sync.Mutex
	blocks  []block // of the file; replaced, never changed in place
	pending []Entry // not in the file
	invalid bool    // the file cannot be used until Replace
	version int     // grows when entries leave the file
	cache   [cachedBlocks]cached
	evict   int
}

// block summarizes consecutive entries of the file. All blocks but the last have blockEntries.
type block struct {
	first        int64  // the lowest First
	last, stable int64  // of the last entry
	digest       Digest // of the file up to the end of the block
}

type cached struct {
	digest  Digest // of the block
	entries []Entry
}

// New returns an empty index whose file has the name that path returns.
func New(fsys vfs.FS, path func() string) *Index { return &Index{fs: fsys, path: path} }

// Add appends an entry whose marker follows all others.
func (x *Index) Add(e Entry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.pending = append(x.pending, e)
}

// Collect appends the transactions that overlap the offset range [from, to). done reports that no later segment
// has any. After ErrInvalid the index is Invalid.
func (x *Index) Collect(dst []record.AbortedTxn, from, to int64) (_ []record.AbortedTxn, done bool, err error) {
	x.mu.Lock()
	blocks, pending, version, invalid := x.blocks, x.pending, x.version, x.invalid
	x.mu.Unlock()
	if invalid {
		return dst, false, errRebuilding
	}
	for i := holding(blocks, from); i < len(blocks); i++ {
		if blocks[i].first < to {
			entries, err := x.block(blocks, i, version)
			if err != nil {
				return dst, false, err
			}
			dst, _ = collect(dst, entries, from, to)
		}
		if blocks[i].stable >= to {
			return dst, true, nil
		}
	}
	dst, done = collect(dst, pending, from, to)
	return dst, done, nil
}

func collect(dst []record.AbortedTxn, entries []Entry, from, to int64) (_ []record.AbortedTxn, done bool) {
	for _, e := range entries[below(entries, from):] {
		if e.First < to {
			dst = append(dst, record.AbortedTxn{ProducerID: e.ProducerID, First: e.First})
		}
		if e.Stable >= to {
			return dst, true
		}
	}
	return dst, false
}

// below returns the number of entries whose markers are below an offset.
func below(entries []Entry, offset int64) int {
	return sort.Search(len(entries), func(i int) bool { return entries[i].Last >= offset })
}

// holding returns the index of the first block with a marker at or above an offset.
func holding(blocks []block, offset int64) int {
	return sort.Search(len(blocks), func(i int) bool { return blocks[i].last >= offset })
}

// block returns the entries of a block. They are shared and must not be changed.
func (x *Index) block(blocks []block, i, version int) ([]Entry, error) {
	want := blocks[i].digest
	x.mu.Lock()
	for i := range x.cache {
		if c := &x.cache[i]; c.digest == want {
			defer x.mu.Unlock()
			return c.entries, nil
		}
	}
	x.mu.Unlock()
	entries, err := x.read(digestOf(blocks[:i]), want)
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.version != version: // the failure, or the block, may be outdated
	case err == nil:
		x.cache[x.evict], x.evict = cached{want, entries}, (x.evict+1)%cachedBlocks
	case errors.Is(err, ErrInvalid):
		x.invalid = true
	}
	return entries, err
}

// read reads and verifies the entries between two digests.
func (x *Index) read(before, want Digest) ([]Entry, error) {
	f, err := x.open(x.fs.Open)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	p := make([]byte, (want.Entries-before.Entries)*EntrySize)
	if n, err := f.ReadAt(p, int64(before.Entries)*EntrySize); n < len(p) {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if crc32.Update(before.CRC, castagnoli, p) != want.CRC {
		return nil, fmt.Errorf("%w: checksum mismatch after entry %d", ErrInvalid, before.Entries)
	}
	return Decode(p)
}

func (x *Index) open(open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(x.path())
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: the file is missing", ErrInvalid)
	}
	return f, err
}

func digestOf(blocks []block) Digest {
	if len(blocks) == 0 {
		return Digest{}
	}
	return blocks[len(blocks)-1].digest
}

// extend adds entries, encoded in p, to the summaries. It may change the last block in place.
func extend(blocks []block, entries []Entry, p []byte) []block {
	d := digestOf(blocks)
	for len(entries) > 0 {
		if d.Entries%blockEntries == 0 {
			blocks = append(blocks, block{first: entries[0].First})
		}
		b, n := &blocks[len(blocks)-1], min(len(entries), blockEntries-d.Entries%blockEntries)
		for _, e := range entries[:n] {
			b.first, b.last, b.stable = min(b.first, e.First), e.Last, e.Stable
		}
		d = Digest{d.Entries + n, crc32.Update(d.CRC, castagnoli, p[:n*EntrySize])}
		b.digest, entries, p = d, entries[n:], p[n*EntrySize:]
	}
	return blocks
}

// Load fills a new index from the start of its file, which must match a digest. After an error the index is Invalid.
func (x *Index) Load(want Digest) error {
	blocks, err := x.summarize(want.Entries)
	if err == nil && digestOf(blocks) != want {
		err = fmt.Errorf("%w: checksum mismatch", ErrInvalid)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.blocks, x.invalid = blocks, err != nil
	return err
}

func (x *Index) summarize(n int) (blocks []block, err error) {
	f, err := x.open(x.fs.Open)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	const chunk = 16 * blockEntries
	buf := make([]byte, min(n, chunk)*EntrySize)
	for at := 0; at < n; at += chunk {
		p := buf[:min(n-at, chunk)*EntrySize]
		if got, err := f.ReadAt(p, int64(at)*EntrySize); got < len(p) {
			if errors.Is(err, io.EOF) {
				err = fmt.Errorf("%w: the file has fewer than %d entries", ErrInvalid, n)
			}
			return nil, err
		}
		entries, err := Decode(p)
		if err != nil {
			return nil, err
		}
		blocks = extend(blocks, entries, p)
	}
	return blocks, nil
}

// Write moves the entries whose markers are below an offset to the file. It does nothing if the index is Invalid.
func (x *Index) Write(offset int64) error {
	x.mu.Lock()
	blocks, entries, invalid := x.blocks, x.pending[:below(x.pending, offset)], x.invalid
	x.mu.Unlock()
	if len(entries) == 0 || invalid {
		return nil
	}
	f, err := vfs.OpenOrCreate(x.fs, x.path())
	if err != nil {
		return err
	}
	defer f.Close()
	p, at := Encode(make([]byte, 0, len(entries)*EntrySize), entries), int64(digestOf(blocks).Entries)*EntrySize
	x.unsynced = true
	if _, err := f.WriteAt(p, at); err != nil {
		return err
	}
	if size, err := f.Size(); err != nil || size > at+int64(len(p)) {
		if err := f.Truncate(at + int64(len(p))); err != nil {
			return err
		}
	}
	blocks = extend(slices.Clone(blocks), entries, p)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.blocks, x.pending = blocks, append([]Entry(nil), x.pending[len(entries):]...)
	return nil
}

// Sync makes the content of the file durable and returns its digest. After ErrInvalid the index is Invalid.
func (x *Index) Sync() (Digest, error) {
	x.mu.Lock()
	d := digestOf(x.blocks)
	x.mu.Unlock()
	if !x.unsynced || d.Entries == 0 {
		return d, nil
	}
	f, err := x.open(x.fs.OpenReadWrite)
	if errors.Is(err, ErrInvalid) {
		x.Invalidate()
	}
	if err != nil {
		return d, err
	}
	defer f.Close()
	err = f.Datasync()
	x.unsynced = err != nil
	return d, err
}

// Truncate removes the entries whose markers are at or above an offset, and whatever follows the known entries in
// the file. If the file cannot be read, the index becomes Invalid.
func (x *Index) Truncate(offset int64) {
	x.mu.Lock()
	x.pending = slices.Clip(x.pending[:below(x.pending, offset)]) // readers may hold the rest
	blocks, version := x.blocks, x.version
	x.mu.Unlock()
	if i := holding(blocks, offset); i < len(blocks) {
		entries, err := x.block(blocks, i, version)
		entries = entries[:below(entries, offset)]
		blocks = extend(slices.Clone(blocks[:i]), entries, Encode(nil, entries))
		x.mu.Lock()
		x.resetLocked(blocks)
		x.invalid = x.invalid || err != nil
		x.mu.Unlock()
	}
	x.trimFile(digestOf(blocks).Entries)
}

// trimFile cuts the file to n entries. A failure is harmless, because the rest of a file is never trusted. Kafka would
// trust it, so the cut is synced; otherwise a power loss after a clean shutdown could block an export.
func (x *Index) trimFile(n int) {
	if n == 0 {
		_ = x.fs.Remove(x.path())
		return
	}
	f, err := x.fs.OpenReadWrite(x.path())
	if err != nil {
		return
	}
	defer f.Close()
	if size, err := f.Size(); err == nil && size > int64(n)*EntrySize {
		_ = f.Truncate(int64(n) * EntrySize)
		_ = f.Datasync()
	}
}

func (x *Index) resetLocked(blocks []block) {
	x.blocks, x.cache = blocks, [cachedBlocks]cached{}
	x.version++
}

// Replace replaces the entries whose markers are below an offset, which must cover the file, and makes the index valid.
func (x *Index) Replace(entries []Entry, offset int64) {
	x.mu.Lock()
	x.resetLocked(nil)
	x.pending, x.invalid = append(entries, x.pending[below(x.pending, offset):]...), false
	x.mu.Unlock()
	x.trimFile(0)
}

// Invalidate makes Collect fail until Replace.
func (x *Index) Invalidate() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.invalid = true
}

// Invalid reports whether the index must be rebuilt.
func (x *Index) Invalid() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.invalid
}

// Find returns the entry whose marker is at an offset.
func (x *Index) Find(marker int64) (e Entry, ok bool, err error) {
	x.mu.Lock()
	blocks, entries, version, invalid := x.blocks, x.pending, x.version, x.invalid
	x.mu.Unlock()
	if invalid {
		return e, false, errRebuilding
	}
	if i := holding(blocks, marker); i < len(blocks) {
		if entries, err = x.block(blocks, i, version); err != nil {
			return e, false, err
		}
	}
	if i := below(entries, marker); i < len(entries) && entries[i].Last == marker {
		return entries[i], true, nil
	}
	return e, false, nil
}

// DropCache releases the cached blocks.
func (x *Index) DropCache() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.cache = [cachedBlocks]cached{}
}

// Entries returns a copy of all entries. After ErrInvalid the index is Invalid.
func (x *Index) Entries() ([]Entry, error) {
	x.mu.Lock()
	blocks, pending, version, invalid := x.blocks, x.pending, x.version, x.invalid
	x.mu.Unlock()
	if invalid {
		return nil, errRebuilding
	}
	all := make([]Entry, 0, digestOf(blocks).Entries+len(pending))
	for i := range blocks {
		entries, err := x.block(blocks, i, version)
		if err != nil {
			return nil, err
		}
		all = append(all, entries...)
	}
	return append(all, pending...), nil
}
