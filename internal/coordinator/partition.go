package coordinator

import (
	"math"
	"unicode/utf16"
)

// PartitionFor returns the partition of an internal topic that stores a key, such as a group id or a transactional
// id. It matches Kafka: the absolute value of Java's string hash (0 for the smallest int32, which has none), modulo
// the number of partitions.
func PartitionFor(key string, partitions int32) int32 {
	h := javaHash(key)
	switch {
	case h == math.MinInt32:
		h = 0
	case h < 0:
		h = -h
	}
	return h % partitions
}

// javaHash is java.lang.String.hashCode: 31-ary over UTF-16 units, modulo 2^32.
func javaHash(s string) int32 {
	var h int32
	for _, r := range s {
		if r > 0xffff {
			hi, lo := utf16.EncodeRune(r)
			h = 31*(31*h+hi) + lo
			continue
		}
		h = 31*h + r
	}
	return h
}
