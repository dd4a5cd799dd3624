package record

import "encoding/binary"

// Empty returns a batch without records that occupies the offsets from base to last, like those that compaction
// leaves behind.
func Empty(base, last int64, leaderEpoch int32) Batch {
	b := make(Batch, HeaderSize)
	for i := atBaseTimestamp; i < atCount; i++ {
		b[i] = 0xff // -1: no timestamps, producer or sequence
	}
	binary.BigEndian.PutUint32(b[atLastOffsetDelta:], uint32(last-base))
	b.SetFrame(base, leaderEpoch)
	b.setCRC()
	return b
}

// SetFrame sets all fields that the CRC does not cover: the base offset, length, leader epoch and format version.
func (b Batch) SetFrame(base int64, leaderEpoch int32) {
	b.SetBaseOffset(base)
	binary.BigEndian.PutUint32(b[atLength:], uint32(len(b)-Overhead))
	b.SetLeaderEpoch(leaderEpoch)
	b[atMagic] = Magic
}
