package replica

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// LogEnd describes the extent of this broker's replica.
type LogEnd struct {
	Epoch         int32 // leader epoch of the last record, or -1
	Offset, Start int64
	// Kept means that the log is known to have all records that it had when this replica was last in sync.
	Kept bool
}

// LogEnd returns the extent of this broker's replica, or false if its log cannot be used.
func (p *Partition) LogEnd() (LogEnd, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log == nil || p.failed != nil || p.want.deleted || p.log.Directory().Err() != nil {
		return LogEnd{}, false
	}
	return LogEnd{Epoch: lastEpoch(p.log), Offset: p.log.End(), Start: p.log.DurableStart(), Kept: p.wasInSync || p.manager.opts.Kept && p.log.Intact()}, true
}

// provesInSync reports whether an image proves that a broker's current process has had all committed records. The
// image must not be older than the broker's registration. Without a leader, the ISR dates from before the
// registration and proves nothing: the disk may be an older copy, or may have lost unwritten records.
func provesInSync(p *metadata.Partition, broker int32) bool {
	return p.Leader != metadata.NoLeader && slices.Contains(p.ISR, broker)
}
