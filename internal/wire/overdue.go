package wire

import (
	"encoding/binary"
	"time"
)

// TagOverdueTransaction is a tagged field of ListOffsets that only this broker has. If a request has it, the response
// has it for each partition with an overdue transaction, as AppendOverdueTransaction writes it.
const TagOverdueTransaction = 10_030

// AppendOverdueTransaction appends the first offset of a transaction and its age in milliseconds, as big-endian int64s.
func AppendOverdueTransaction(dst []byte, first int64, age time.Duration) []byte {
	return appendInt64(appendInt64(dst, first), age.Milliseconds())
}

// OverdueTransaction decodes what AppendOverdueTransaction has written.
func OverdueTransaction(src []byte) (first int64, age time.Duration, ok bool) {
	if len(src) < 16 {
		return 0, 0, false
	}
	return int64(binary.BigEndian.Uint64(src)), time.Duration(binary.BigEndian.Uint64(src[8:])) * time.Millisecond, true
}
