package txnindex

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
)

const (
	checkpointHead   = "chronik txnindex-checkpoint 1\noffset %d\n"
	checkpointDigest = "%d %d %08x\n"
	checkpointCRC    = "crc32c %08x\n"
)

// Digest identifies the first entries of a file.
type Digest struct {
	Entries int
	CRC     uint32
}

// Matches reports whether a file has exactly the identified entries.
func (d Digest) Matches(content []byte) bool {
	return len(content) == d.Entries*EntrySize && crc32.Checksum(content, castagnoli) == d.CRC
}

// Checkpoint describes the index files of a log for all markers below Offset.
type Checkpoint struct {
	Offset int64
	// Digests is keyed by base offset. A segment that is not listed has no such markers.
	Digests map[int64]Digest
}

// Encode returns the content of the checkpoint file.
func (c Checkpoint) Encode() []byte {
	p := fmt.Appendf(nil, checkpointHead, c.Offset)
	for _, base := range slices.Sorted(maps.Keys(c.Digests)) {
		p = fmt.Appendf(p, checkpointDigest, base, c.Digests[base].Entries, c.Digests[base].CRC)
	}
	return fmt.Appendf(p, checkpointCRC, crc32.Checksum(p, castagnoli))
}

// DecodeCheckpoint parses the content of a checkpoint file.
func DecodeCheckpoint(p []byte) (Checkpoint, error) {
	c := Checkpoint{Digests: map[int64]Digest{}}
	if _, err := fmt.Sscanf(string(p), checkpointHead, &c.Offset); err != nil || c.Offset < 0 {
		return Checkpoint{}, fmt.Errorf("%w: the checkpoint has an unsupported header", ErrInvalid)
	}
	for line := range strings.Lines(string(p)) {
		var base int64
		var d Digest
		if _, err := fmt.Sscanf(line, checkpointDigest, &base, &d.Entries, &d.CRC); err == nil && d.Entries > 0 {
			c.Digests[base] = d
		}
	}
	if !bytes.Equal(c.Encode(), p) { // covers the checksum and every skipped line
		return Checkpoint{}, fmt.Errorf("%w: the checkpoint has a checksum mismatch", ErrInvalid)
	}
	return c, nil
}
