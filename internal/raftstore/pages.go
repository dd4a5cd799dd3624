package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Layout of a bolt file, in the machine's byte order. The first two pages are meta pages. An element that is larger than a page continues in
// the pages that follow.
//
//	page      uint64 number, uint16 kind, uint16 elements, uint32 further pages; then the elements, then their keys and values without a gap
//	branch    uint32 distance of the key, uint32 its length, uint64 page
//	leaf      uint32 1 for a bucket, uint32 distance of the key, uint32 its length, uint32 length of the value
//	bucket    uint64 page, or 0 and the page is what follows; uint64 unused
//	meta      uint32 magic, uint32 version, uint32 page size, uint32 unused, the bucket of buckets, uint64 page of the free ones,
//	          uint64 pages in use, uint64 transaction, uint64 checksum
const (
	pageHeader   = 16
	pageBranch   = 1
	pageLeaf     = 2
	elementBytes = 16 // of both kinds
	bucketHeader = 16

	metaPageSize    = 8
	metaRoot        = 16
	metaPages       = 40
	metaTransaction = 48
	metaSum         = 56 // FNV-1a of what stands before it
	metaBytes       = metaSum + 8
	metaMagic       = 0xED0CDAED
	metaVersion     = 2
)

// checkMetas checks that both meta pages are intact, and returns the newer one. If the newer one is damaged, bolt uses the older one, and
// silently loses the last transaction, which may be a vote. A crash cannot damage a meta page, because it lies within one sector.
func checkMetas(f vfs.FS, path string) (newest []byte, err error) {
	file, err := f.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	offset := int64(0)
	for page := range 2 {
		p := make([]byte, pageHeader+metaBytes)
		if _, err := file.ReadAt(p, offset); err != nil {
			return nil, fmt.Errorf("%w: cannot read meta page %d: %w", ErrDamaged, page, err)
		}
		m := p[pageHeader:]
		sum := fnv.New64a()
		_, _ = sum.Write(m[:metaSum])
		if binary.NativeEndian.Uint32(m) != metaMagic || binary.NativeEndian.Uint32(m[4:]) != metaVersion ||
			binary.NativeEndian.Uint64(m[metaSum:]) != sum.Sum64() {
			return nil, fmt.Errorf("%w: checksum mismatch in meta page %d", ErrDamaged, page)
		}
		if binary.NativeEndian.Uint64(m[metaTransaction:])%2 != uint64(page) { // transactions write the two pages in turn
			return nil, fmt.Errorf("%w: meta page %d is in the other meta page's position", ErrDamaged, page)
		}
		offset = int64(binary.NativeEndian.Uint32(m[metaPageSize:]))
		if newest == nil || binary.NativeEndian.Uint64(m[metaTransaction:]) > binary.NativeEndian.Uint64(newest[metaTransaction:]) {
			newest = m
		}
	}
	if size, err := file.Size(); err != nil || size < 2*offset {
		return nil, errors.Join(err, fmt.Errorf("%w: %d bytes are not a valid bolt file", ErrDamaged, size))
	}
	return newest, nil
}

// checkPages checks that the pages of a bolt file form a tree: each page stands in its place and is used once, and the keys are in order. Bolt
// relies on that when it opens a file for writing and looks for free pages. If it does not hold, bolt panics in a goroutine of its own, where
// the panic cannot be recovered, or overwrites pages that are in use.
func checkPages(f vfs.FS, path string) error {
	meta, err := checkMetas(f, path)
	if err != nil {
		return err
	}
	file, err := f.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return err
	}
	t := &tree{file: file, page: int64(binary.NativeEndian.Uint32(meta[metaPageSize:]))}
	t.used = make([]bool, min(binary.NativeEndian.Uint64(meta[metaPages:]), uint64(size/t.page)))
	copy(t.used, []bool{true, true})
	return t.check(binary.NativeEndian.Uint64(meta[metaRoot:]), span{buckets: true})
}

// tree is a walk over the pages of a bolt file.
type tree struct {
	file vfs.File
	page int64 // bytes
	used []bool
}

// span describes the valid content of a page: keys from low on and below high, if these are not nil, and either only buckets or no buckets.
type span struct {
	low, high []byte
	buckets   bool
	inner     bool // a branch page refers to the page, so it must not be empty
}

// check checks a page and all below it.
func (t *tree) check(number uint64, s span) error {
	p, err := t.read(number, 1)
	if err != nil {
		return err
	}
	if more := binary.NativeEndian.Uint32(p[12:]); more > 0 {
		if p, err = t.read(number, 1+uint64(more)); err != nil {
			return err
		}
	}
	for i := range uint64(len(p)) / uint64(t.page) {
		if t.used[number+i] {
			return fmt.Errorf("%w: page %d is used twice", ErrDamaged, number+i)
		}
		t.used[number+i] = true
	}
	if own := binary.NativeEndian.Uint64(p); own != number {
		return fmt.Errorf("%w: found page %d at the position of page %d", ErrDamaged, own, number)
	}
	if err := t.elements(p, s); err != nil {
		return fmt.Errorf("%w: page %d: %w", ErrDamaged, number, err)
	}
	return nil
}

func (t *tree) read(number, pages uint64) ([]byte, error) {
	if n := uint64(len(t.used)); number >= n || pages > n-number {
		return nil, fmt.Errorf("%w: page %d with %d overflow pages is out of range for %d pages", ErrDamaged, number, pages-1, n)
	}
	p := make([]byte, int64(pages)*t.page)
	if _, err := t.file.ReadAt(p, int64(number)*t.page); err != nil {
		return nil, fmt.Errorf("%w: cannot read page %d: %w", ErrDamaged, number, err)
	}
	return p, nil
}

// elements checks the elements of a page, and the pages that they refer to.
func (t *tree) elements(p []byte, s span) error {
	kind, n := binary.NativeEndian.Uint16(p[8:]), int(binary.NativeEndian.Uint16(p[10:]))
	next := pageHeader + n*elementBytes // where the next key must stand
	switch {
	case kind != pageBranch && kind != pageLeaf:
		return fmt.Errorf("%w: unexpected page type %d", ErrDamaged, kind)
	case next > len(p):
		return fmt.Errorf("%w: %d elements do not fit in the page", ErrDamaged, n)
	case n == 0 && (s.inner || kind == pageBranch || slices.ContainsFunc(p[next:], func(b byte) bool { return b != 0 })):
		return fmt.Errorf("%w: the page has no elements", ErrDamaged)
	}
	keys, rests := make([][]byte, n), make([][]byte, n) // the page of a branch's element, the value of a leaf's
	for i := range n {
		at := pageHeader + i*elementBytes
		e := p[at : at+elementBytes]
		bucket, place, value := uint32(0), e, uint64(0)
		if kind == pageLeaf {
			bucket, place, value = binary.NativeEndian.Uint32(e), e[4:], uint64(binary.NativeEndian.Uint32(e[12:]))
		}
		distance, key := uint64(binary.NativeEndian.Uint32(place)), uint64(binary.NativeEndian.Uint32(place[4:]))
		if uint64(at)+distance != uint64(next) || key == 0 || key+value > uint64(len(p)-next) {
			return fmt.Errorf("%w: element %d is at the wrong position", ErrDamaged, i)
		}
		if kind == pageLeaf && (bucket == 1) != s.buckets || bucket > 1 {
			return fmt.Errorf("%w: element %d has the wrong bucket flag", ErrDamaged, i)
		}
		keys[i], rests[i] = p[next:next+int(key)], p[next+int(key):next+int(key+value)]
		next += int(key + value)
		if kind == pageBranch {
			rests[i] = e[8:]
		}
		if i == 0 && bytes.Compare(keys[i], s.low) < 0 || i > 0 && bytes.Compare(keys[i], keys[i-1]) <= 0 || s.high != nil && bytes.Compare(keys[i], s.high) >= 0 {
			return fmt.Errorf("%w: the key of element %d is out of order", ErrDamaged, i)
		}
	}
	for i, rest := range rests {
		if err := t.below(kind, rest, s, keys[i], append(keys, s.high)[i+1]); err != nil {
			return err
		}
	}
	return nil
}

// below checks the page or the bucket that an element refers to. Its keys must be from low on and below high.
func (t *tree) below(kind uint16, rest []byte, s span, low, high []byte) error {
	switch {
	case kind == pageBranch:
		return t.check(binary.NativeEndian.Uint64(rest), span{low: low, high: high, buckets: s.buckets, inner: true})
	case !s.buckets:
		return nil
	case len(rest) < bucketHeader:
		return fmt.Errorf("%w: invalid bucket of %d bytes", ErrDamaged, len(rest))
	}
	if root := binary.NativeEndian.Uint64(rest); root != 0 {
		return t.check(root, span{})
	}
	if rest = rest[bucketHeader:]; len(rest) < pageHeader || binary.NativeEndian.Uint16(rest[8:]) != pageLeaf {
		return fmt.Errorf("%w: a bucket has no page", ErrDamaged)
	}
	return t.elements(rest, span{})
}
