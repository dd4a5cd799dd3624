package manifest

import (
	"hash/crc32"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// The content of an object does not name its partition, so its nonce does. Otherwise an object that an operator puts back
// under the wrong prefix would fill the lost offsets of that partition. The nonces of version 0.4.0 are random, and a
// marker distinguishes the others from those.
const (
	nonceMarker = 0xc4d7a
	tagBits     = 12
	serialBits  = 32
)

// tag differs between the partitions of a topic, unless they are a multiple of 4,096 apart.
func (p Partition) tag() uint64 {
	return uint64(crc32.ChecksumIEEE(p.Topic[:])+uint32(p.Index)) % (1 << tagBits)
}

// Nonce returns the nonce for a new object of the partition. Each object needs another serial number.
func (p Partition) Nonce(serial uint32) uint64 {
	return (nonceMarker<<tagBits|p.tag())<<serialBits | uint64(serial)
}

// Misplaced reports whether a name under the partition's prefix was written for another partition.
func (p Partition) Misplaced(n metadata.ObjectName) bool {
	return n.Nonce>>(tagBits+serialBits) == nonceMarker && n.Nonce != p.Nonce(uint32(n.Nonce))
}
