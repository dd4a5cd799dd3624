package record

import (
	"errors"
	"slices"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxZstdWindow is the greatest window of a zstd frame that is accepted: those of the highest levels name it, however little they hold.
	maxZstdWindow = 128 << 20
	// decoderWindow is the greatest window that the decoder knows. No output is larger, so a frame with a greater one needs no more.
	decoderWindow = 32 << 20
	// decoderWindowByte is decoderWindow in the header of a frame, and windowAt where it stands.
	decoderWindowByte, windowAt = 15 << 3, 5
)

// zstdBlock is the most that one block of a zstd frame holds.
const zstdBlock = 128 << 10

var errZstdBlock = errors.New("invalid block type")

// zstdFrames decodes into the buffer that it is given, and does not enlarge it. It is made when the program starts, because it has
// a channel, which must not belong to the first testing/synctest bubble that uses it.
var zstdFrames = newZstd()

func newZstd() *zstd.Decoder {
	d, err := zstd.NewReader(nil,
		zstd.WithDecoderConcurrency(0), // as many at once as there are processors
		zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(decoderWindow),
		zstd.WithDecoderMaxMemory(MaxDecompressed+zstdBlock),
		zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		panic("record: options of the zstd decoder: " + err.Error())
	}
	return d
}

// unzstd gives the decoder as much space as the blocks of p can fill, but at most a few blocks beyond limit. So if the decoder runs
// out of space, the output exceeds limit, and p is not damaged. At MaxDecompressed the decoder's own limit, one block more, ends
// it earlier: otherwise it would allocate more space, and hold a decompression bomb twice.
func unzstd(p []byte, limit int) ([]byte, error) {
	most, least, wide, err := zstdBound(p)
	if err != nil {
		return nil, err
	}
	if len(wide) > 0 {
		p = slices.Clone(p)
		for _, frame := range wide {
			p[frame+windowAt] = decoderWindowByte
		}
	}
	if least > limit {
		return nil, ErrLimit
	}
	room := min(most, limit+3*zstdBlock)
	out, err := zstdFrames.DecodeAll(p, make([]byte, 0, room))
	switch {
	case len(out) > limit, errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return nil, ErrLimit
	case err != nil:
		return nil, err
	}
	return out, nil
}

// zstdBound returns how many bytes the frames of p can decompress to, by the headers of their blocks and by the sizes in their own
// headers as far as these are possible. It also returns the least number of bytes, if those sizes are true, and where the frames begin
// whose windows are too great for the decoder.
func zstdBound(p []byte) (total, least int, wide []int, err error) {
	for all := len(p); len(p) > 0; {
		var h zstd.Header
		if err := h.Decode(p); err != nil {
			return 0, 0, nil, err
		}
		switch {
		case h.Skippable, h.SingleSegment, h.WindowSize <= decoderWindow:
		case h.WindowSize > maxZstdWindow:
			return 0, 0, nil, zstd.ErrWindowSizeExceeded
		default:
			wide = append(wide, all-len(p))
		}
		if h.Skippable {
			size := h.HeaderSize + int(h.SkippableSize)
			if size > len(p) {
				return 0, 0, nil, errTruncated
			}
			p = p[size:]
			continue
		}
		most, rest, err := zstdBlocks(p[h.HeaderSize:])
		if err != nil {
			return 0, 0, nil, err
		}
		if h.HasCheckSum {
			if len(rest) < 4 {
				return 0, 0, nil, errTruncated
			}
			rest = rest[4:]
		}
		if h.HasFCS {
			if h.FrameContentSize > uint64(most) {
				return 0, 0, nil, errClaim
			}
			most = int(h.FrameContentSize)
			least += most
		}
		total, p = total+most, rest
	}
	return total, least, wide, nil
}

// zstdBlocks returns how many bytes the blocks of a frame can decompress to, and the bytes after them.
func zstdBlocks(p []byte) (most int, rest []byte, err error) {
	const raw, rle, compressed = 0, 1, 2
	for last := false; !last; {
		if len(p) < 3 {
			return 0, nil, errTruncated
		}
		header := uint32(p[0]) | uint32(p[1])<<8 | uint32(p[2])<<16
		p = p[3:]
		size := int(header >> 3)
		if size > zstdBlock {
			return 0, nil, errClaim
		}
		last = header&1 != 0
		switch header >> 1 & 3 {
		case raw:
			most += size
		case rle:
			most += size
			size = 1
		case compressed:
			most += zstdBlock
		default:
			return 0, nil, errZstdBlock
		}
		if size > len(p) {
			return 0, nil, errTruncated
		}
		p = p[size:]
	}
	return most, p, nil
}
