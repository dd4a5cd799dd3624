package mirror

import (
	"fmt"
	"syscall"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/record"
)

// NoRoomError pauses a copy that would use the disk space of other topics.
type NoRoomError struct {
	Node    int32
	Reserve int64 // the effective mirror.disk.reserve.bytes
}

func (e NoRoomError) Error() string {
	return fmt.Sprintf("the copy is paused, because the disk of node %d keeps %s free for other topics (mirror.disk.reserve.bytes); "+
		"add space, lower that setting, tier the topic unless it is compacted, or lower the retention at the source", e.Node, text.FormatBytes(e.Reserve))
}

// Unwrap makes followers wait for space, as they do on a full disk.
func (NoRoomError) Unwrap() error { return syscall.ENOSPC }

// Fitting returns the leading batches whose sizes add up to at most room, but at least one of a list that has any.
func Fitting(batches []record.Batch, room int64) []record.Batch {
	for i, b := range batches {
		room -= int64(len(b))
		if room < 0 {
			return batches[:max(i, 1)]
		}
	}
	return batches
}
