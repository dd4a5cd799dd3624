package manifest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

// The first bytes of a root and of a page.
const (
	RootMagic = "CHRNROOT"
	PageMagic = "CHRNPAGE"
)

// MaxSize bounds an encoded root or page. Only the producer state can approach it.
const MaxSize = 256 << 20

const format = 1

var (
	// ErrCorrupt marks bytes that no version has written.
	ErrCorrupt = errors.New("corrupt manifest")
	// ErrNewer marks a format that this version cannot read.
	ErrNewer = errors.New("manifest written by a newer version")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode returns the stored form of the root.
func (r *Root) Encode() []byte {
	e := append(encoder(RootMagic), format)
	e.ints(r.Start, r.RetainFrom, r.BorrowedStart, r.BorrowedEnd, int64(len(r.Pages)))
	for _, p := range r.Pages {
		e.entry(p.Name, p.Extent)
	}
	e.objects(r.Tail)
	e.ints(int64(len(r.Epochs)))
	for _, x := range r.Epochs {
		e.ints(int64(x.Epoch), x.Start)
	}
	e.ints(int64(len(r.Aborted)))
	for _, a := range r.Aborted {
		e.ints(a.ProducerID, a.First)
	}
	e.bytes(r.Producers)
	e.bytes([]byte(r.Original))
	return e.sealed()
}

// EncodePage returns the stored form of a page.
func EncodePage(objects []Object) []byte {
	e := append(encoder(PageMagic), format)
	e.objects(objects)
	return e.sealed()
}

// DecodeRoot is the inverse of Root.Encode. The result does not refer to b.
func DecodeRoot(b []byte) (*Root, error) {
	d := newDecoder(b, RootMagic)
	r := &Root{Start: d.int(), RetainFrom: d.int(), BorrowedStart: d.int(), BorrowedEnd: d.int()}
	r.Pages = list(d, func() Page { return Page{Name: d.name(), Extent: d.extent()} })
	r.Tail = list(d, d.object)
	r.Epochs = list(d, func() Epoch { return Epoch{Epoch: d.int32(), Start: d.int()} })
	r.Aborted = list(d, func() record.AbortedTxn { return record.AbortedTxn{ProducerID: d.int(), First: d.int()} })
	r.Producers = append(r.Producers, d.bytes()...)
	r.Original = string(d.bytes())
	for i := 1; i < len(r.Epochs); i++ {
		d.require(r.Epochs[i].Epoch > r.Epochs[i-1].Epoch && r.Epochs[i].Start > r.Epochs[i-1].Start, "the leader epochs do not rise")
	}
	if err := d.finish(); err != nil {
		return nil, err
	}
	return r, nil
}

// DecodePage is the inverse of EncodePage.
func DecodePage(b []byte) ([]Object, error) {
	d := newDecoder(b, PageMagic)
	objects := list(d, d.object)
	if err := d.finish(); err != nil {
		return nil, err
	}
	return objects, nil
}

type encoder []byte

func (e *encoder) ints(values ...int64) {
	for _, v := range values {
		*e = binary.AppendVarint(*e, v)
	}
}

func (e *encoder) bytes(b []byte) {
	e.ints(int64(len(b)))
	*e = append(*e, b...)
}

func (e *encoder) entry(n metadata.ObjectName, x Extent) {
	e.bytes([]byte(n.Cluster))
	e.ints(n.Version, int64(n.Epoch), int64(n.Nonce), x.Start, x.End, x.Bytes, x.MaxTimestamp)
}

func (e *encoder) objects(objects []Object) {
	e.ints(int64(len(objects)))
	for _, o := range objects {
		e.entry(o.Name, o.Extent)
		e.ints(o.Size, o.IndexSize, o.RetainFrom)
	}
}

func (e *encoder) sealed() []byte {
	return binary.BigEndian.AppendUint32(*e, crc32.Checksum(*e, castagnoli))
}

// decoder keeps its first error, and returns zero values after it.
type decoder struct {
	rest    []byte
	err     error
	cluster string // of the previous name, so that names share the string
	end     int64  // of the previous extent
}

func newDecoder(b []byte, magic string) *decoder {
	d, end := &decoder{}, len(b)-crc32.Size
	switch {
	case end <= len(magic):
		d.err = fmt.Errorf("%w: it is truncated to %d bytes", ErrCorrupt, len(b))
	case string(b[:len(magic)]) != magic:
		d.err = fmt.Errorf("%w: it does not start with %s", ErrCorrupt, magic)
	case binary.BigEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli):
		d.err = fmt.Errorf("%w: CRC mismatch (computed %08x); it was truncated or modified", ErrCorrupt, crc32.Checksum(b[:end], castagnoli))
	case b[len(magic)] != format:
		d.err = fmt.Errorf("%w: it has format %d, but this version reads %d; upgrade this node", ErrNewer, b[len(magic)], format)
	default:
		d.rest = b[len(magic)+1 : end]
	}
	return d
}

func (d *decoder) require(ok bool, violation string) bool {
	if !ok && d.err == nil {
		d.rest, d.err = nil, fmt.Errorf("%w: %s", ErrCorrupt, violation)
	}
	return d.err == nil
}

func (d *decoder) finish() error {
	d.require(len(d.rest) == 0, "unexpected bytes at the end")
	return d.err
}

func (d *decoder) int() int64 {
	v, n := binary.Varint(d.rest)
	if !d.require(n > 0, "invalid number") {
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) int32() int32 {
	v := d.int()
	d.require(v == int64(int32(v)), "invalid leader epoch")
	return int32(v)
}

func (d *decoder) length() int {
	n := d.int()
	if !d.require(n >= 0 && n <= int64(len(d.rest)), "invalid length") {
		return 0
	}
	return int(n)
}

func (d *decoder) bytes() []byte {
	n := d.length()
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) name() metadata.ObjectName {
	if cluster := d.bytes(); string(cluster) != d.cluster {
		d.cluster = string(cluster)
	}
	return metadata.ObjectName{Cluster: d.cluster, Version: d.int(), Epoch: d.int32(), Nonce: uint64(d.int())}
}

func (d *decoder) extent() Extent {
	e := Extent{Start: d.int(), End: d.int(), Bytes: d.int(), MaxTimestamp: d.int()}
	d.require(0 <= e.Start && e.Start < e.End && e.Bytes >= 0, "invalid offset range")
	d.require(d.end == 0 || d.end == e.Start, "the offset ranges are not contiguous")
	d.end = e.End
	return e
}

func (d *decoder) object() Object {
	o := Object{Name: d.name(), Extent: d.extent(), Size: d.int(), IndexSize: d.int(), RetainFrom: d.int()}
	d.require(0 <= o.IndexSize && o.IndexSize <= o.Size, "invalid object size")
	return o
}

func list[T any](d *decoder, element func() T) []T {
	var all []T
	for n := d.length(); n > 0 && d.err == nil; n-- {
		all = append(all, element())
	}
	return all
}
