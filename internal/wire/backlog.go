package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// tagBacklogAge is a tagged field of a partition in ListOffsets that only Chronik has. In a request it holds a
// committed offset, or -1. In the response it holds the age in milliseconds of the next batch at that offset, or -1.
const tagBacklogAge = 10_020

// SetBacklogAgeTag sets the value of tagBacklogAge.
func SetBacklogAgeTag(tags *kmsg.Tags, value int64) {
	tags.Set(tagBacklogAge, binary.BigEndian.AppendUint64(nil, uint64(value)))
}

// BacklogAgeTag returns the value of tagBacklogAge, and whether the field is present and well-formed.
func BacklogAgeTag(tags *kmsg.Tags) (value int64, ok bool) {
	tags.Each(func(tag uint32, p []byte) {
		if tag == tagBacklogAge && len(p) == 8 {
			value, ok = int64(binary.BigEndian.Uint64(p)), true
		}
	})
	return value, ok
}
