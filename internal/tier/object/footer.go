package object

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/record"
)

const (
	magic   = "CHKD"
	version = 1

	entrySize = 24 // of a chunk, and of an aborted transaction
)

// The fields of the trailer, which ends the footer.
const (
	atBase      = 0
	atChunks    = 8
	atAborted   = 12
	atCRC       = 16 // of the footer up to here
	atVersion   = 20
	atMagic     = 24
	trailerSize = 28
)

var be = binary.BigEndian

func (x *Index) encode() []byte {
	p := make([]byte, 0, (len(x.Chunks)+len(x.Aborted))*entrySize+trailerSize)
	for _, c := range x.Chunks {
		p = be.AppendUint64(p, uint64(c.End))
		p = be.AppendUint64(p, uint64(c.MaxTimestamp))
		p = be.AppendUint32(p, uint32(c.Size))
		p = be.AppendUint32(p, c.CRC)
	}
	for _, a := range x.Aborted {
		p = be.AppendUint64(p, uint64(a.ProducerID))
		p = be.AppendUint64(p, uint64(a.First))
		p = be.AppendUint64(p, uint64(a.Last))
	}
	p = be.AppendUint64(p, uint64(x.Base))
	p = be.AppendUint32(p, uint32(len(x.Chunks)))
	p = be.AppendUint32(p, uint32(len(x.Aborted)))
	p = be.AppendUint32(p, Checksum(0, p))
	p = be.AppendUint32(p, version)
	return append(p, magic...)
}

// footerSize returns the size that the trailer at the end of p declares.
func footerSize(p []byte) (int64, error) {
	t := p[max(0, len(p)-trailerSize):]
	if len(t) < trailerSize || string(t[atMagic:]) != magic {
		return 0, fmt.Errorf("%w: the footer is missing; the object is truncated or has another format", ErrCorrupt)
	}
	// No checksum covers the version. A later one needs a feature level, so a broker meets it only as corruption.
	if v := be.Uint32(t[atVersion:]); v != version {
		return 0, fmt.Errorf("%w: its footer has version %d, but this release reads version %d", ErrCorrupt, v, version)
	}
	return (int64(be.Uint32(t[atChunks:]))+int64(be.Uint32(t[atAborted:])))*entrySize + trailerSize, nil
}

// DecodeFooter decodes the last Info.FooterSize bytes of an object. The result does not refer to p.
func DecodeFooter(p []byte) (*Index, error) {
	size, err := footerSize(p)
	if err != nil {
		return nil, err
	}
	if size != int64(len(p)) {
		return nil, fmt.Errorf("%w: the footer has %d bytes, but declares %d", ErrCorrupt, len(p), size)
	}
	entries, t := p[:size-trailerSize], p[size-trailerSize:]
	if got, want := Checksum(0, p[:len(entries)+atCRC]), be.Uint32(t[atCRC:]); got != want {
		return nil, fmt.Errorf("%w: the footer has CRC-32C %08x, expected %08x", ErrCorrupt, got, want)
	}
	base, split := int64At(t, atBase), int(be.Uint32(t[atChunks:]))*entrySize
	x := &Index{Info: Info{Base: base, End: base, FooterSize: size, MaxTimestamp: record.NoTimestamp}}
	if err := x.decodeChunks(entries[:split]); err != nil {
		return nil, err
	}
	if err := x.decodeAborted(entries[split:]); err != nil {
		return nil, err
	}
	x.Size += size
	return x, nil
}

func (x *Index) decodeChunks(p []byte) error {
	if x.Base < 0 || len(p) == 0 {
		return fmt.Errorf("%w: %d chunks at offset %d", ErrCorrupt, len(p)/entrySize, x.Base)
	}
	x.Chunks = make([]Chunk, 0, len(p)/entrySize)
	for ; len(p) > 0; p = p[entrySize:] {
		c := Chunk{Base: x.End, End: int64At(p, 0), MaxTimestamp: int64At(p, 8), Pos: x.Size, Size: int64(be.Uint32(p[16:])), CRC: be.Uint32(p[20:])}
		if c.End <= c.Base || c.Size < record.HeaderSize || c.Size > math.MaxInt32 {
			return fmt.Errorf("%w: a chunk of %d bytes has offsets %d to %d", ErrCorrupt, c.Size, c.Base, c.End-1)
		}
		x.Chunks = append(x.Chunks, c)
		x.End, x.Size, x.MaxTimestamp = c.End, x.Size+c.Size, max(x.MaxTimestamp, c.MaxTimestamp)
	}
	return nil
}

func (x *Index) decodeAborted(p []byte) error {
	x.Aborted = make([]Aborted, 0, len(p)/entrySize)
	for previous := int64(0); len(p) > 0; p = p[entrySize:] {
		a := Aborted{AbortedTxn: record.AbortedTxn{ProducerID: int64At(p, 0), First: int64At(p, 8)}, Last: int64At(p, 16)}
		if a.First < previous || a.Last < a.First {
			return fmt.Errorf("%w: the aborted transaction at offsets %d to %d is out of order", ErrCorrupt, a.First, a.Last)
		}
		x.Aborted, previous = append(x.Aborted, a), a.First
	}
	return nil
}

func int64At(p []byte, at int) int64 { return int64(be.Uint64(p[at:])) }

// ReadIndex finds and decodes the footer of an object without the help of a manifest.
func ReadIndex(r io.ReaderAt, size int64) (x *Index, err error) {
	err = objectstore.Confirm(func() error {
		x, err = readIndex(r, size)
		return err
	}, ErrCorrupt)
	return x, err
}

func readIndex(r io.ReaderAt, size int64) (*Index, error) {
	p, err := readTail(r, size, trailerSize)
	if err != nil {
		return nil, err
	}
	n, err := footerSize(p)
	if err != nil {
		return nil, err
	}
	if p, err = readTail(r, size, n); err != nil {
		return nil, err
	}
	x, err := DecodeFooter(p)
	if err == nil && x.Size != size {
		return nil, fmt.Errorf("%w: it has %d bytes, but its footer describes %d", ErrCorrupt, size, x.Size)
	}
	return x, err
}

// readTail returns up to n bytes from the end.
func readTail(r io.ReaderAt, size, n int64) ([]byte, error) {
	n = min(n, size)
	p := make([]byte, n)
	_, err := io.ReadFull(io.NewSectionReader(r, size-n, n), p)
	return p, err
}
