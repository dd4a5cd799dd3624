package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

const (
	// blockSize aligns frames, so that a torn write cannot corrupt an earlier frame.
	blockSize = 4096
	// frameHeaderSize covers the checksum, the length, the salt and the position.
	frameHeaderSize = 4 + 4 + 8 + 8
	// entryHeaderSize covers the fields of an entry before its topic name and data.
	entryHeaderSize = 16 + 4 + 8 + 4 + 8 + 4 + 2
)

// ErrCorrupt means that a file of the WAL is corrupt or missing. See CorruptError.
var ErrCorrupt = errors.New("corrupt write-ahead log")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Key identifies a partition's directory. A topic that is created again has the same keys.
type Key struct {
	Topic     string
	Partition int32
}

// String returns the name of the directory.
func (k Key) String() string { return fmt.Sprintf("%s-%d", k.Topic, k.Partition) }

// Entry is a copy of whole batches in a segment file.
type Entry struct {
	Key
	TopicID  [16]byte
	Segment  int64 // the segment's base offset
	Position int64 // of Data in the segment file
	End      int64 // the offset after the last record
	Data     []byte
}

func (e *Entry) size() int { return entryHeaderSize + len(e.Topic) + len(e.Data) }

func (e *Entry) appendTo(p []byte) []byte {
	p = append(p, e.TopicID[:]...)
	p = binary.BigEndian.AppendUint32(p, uint32(e.Partition))
	p = binary.BigEndian.AppendUint64(p, uint64(e.Segment))
	p = binary.BigEndian.AppendUint32(p, uint32(e.Position))
	p = binary.BigEndian.AppendUint64(p, uint64(e.End))
	p = binary.BigEndian.AppendUint32(p, uint32(len(e.Data)))
	p = binary.BigEndian.AppendUint16(p, uint16(len(e.Topic)))
	return append(append(p, e.Topic...), e.Data...)
}

// decodeEntry returns the first entry of p. Its Data points into p.
func decodeEntry(p []byte) (e Entry, ok bool) {
	if len(p) < entryHeaderSize {
		return e, false
	}
	data, name := int64(binary.BigEndian.Uint32(p[40:])), int64(binary.BigEndian.Uint16(p[44:]))
	body := p[entryHeaderSize:]
	if name+data > int64(len(body)) {
		return e, false
	}
	return Entry{
		TopicID:  [16]byte(p),
		Key:      Key{Topic: string(body[:name]), Partition: int32(binary.BigEndian.Uint32(p[16:]))},
		Segment:  int64(binary.BigEndian.Uint64(p[20:])),
		Position: int64(binary.BigEndian.Uint32(p[28:])),
		End:      int64(binary.BigEndian.Uint64(p[32:])),
		Data:     body[name:][:data],
	}, true
}

// eachEntry reports whether all entries of a frame can be decoded and satisfy f. It stops at the first that does not.
func eachEntry(frame []byte, f func(*Entry) bool) (ok bool) {
	var e Entry
	for p := frame[frameHeaderSize:]; len(p) > 0; p = p[e.size():] {
		if e, ok = decodeEntry(p); !ok || !f(&e) {
			return false
		}
	}
	return true
}

// finishFrame fills in the header of a frame and pads it.
func finishFrame(p []byte, salt uint64, pos int64) []byte {
	binary.BigEndian.PutUint32(p[4:], uint32(len(p)))
	binary.BigEndian.PutUint64(p[8:], salt)
	binary.BigEndian.PutUint64(p[16:], uint64(pos))
	binary.BigEndian.PutUint32(p, crc32.Checksum(p[4:], castagnoli))
	return append(p, make([]byte, padded(len(p))-int64(len(p)))...)
}

// frameLength returns the unpadded length of the frame at pos, or 0 if header does not start it. The position
// rejects frames of earlier laps. The salt rejects frames of earlier files, and records that look like frames.
func frameLength(header []byte, salt uint64, pos int64) int64 {
	if binary.BigEndian.Uint64(header[8:]) != salt || binary.BigEndian.Uint64(header[16:]) != uint64(pos) {
		return 0
	}
	return int64(binary.BigEndian.Uint32(header[4:]))
}

// intact reports whether p starts with the checksum of its other bytes.
func intact(p []byte) bool { return binary.BigEndian.Uint32(p) == crc32.Checksum(p[4:], castagnoli) }

func padded(n int) int64 { return (int64(n) + blockSize - 1) / blockSize * blockSize }

// wrap applies a ReadAt or WriteAt to the bytes at position pos of a ring of the given size.
func wrap(do func([]byte, int64) (int, error), p []byte, pos, size int64) error {
	n := min(int64(len(p)), size-pos%size)
	_, err := do(p[:n], pos%size)
	if err == nil && n < int64(len(p)) {
		_, err = do(p[n:], 0)
	}
	return err
}
