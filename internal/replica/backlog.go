package replica

import "context"

// Backlog returns how many offsets lie between a consumer's committed offset and the high watermark. A negative
// committed offset means that nothing is committed, so the backlog is the whole log. If the committed offset is
// above the high watermark, the backlog is unknown and the result is -1. This broker must lead the partition.
func (p *Partition) Backlog(committed int64) (int64, error) {
	end, err := p.Latest()
	if err != nil {
		return -1, err
	}
	log, err := p.leaderLog()
	if err != nil {
		return -1, err
	}
	if committed < 0 {
		committed = min(log.Start(), end)
	}
	return max(end-committed, -1), nil
}

// BacklogAge returns the age in milliseconds of the next batch that a consumer at the committed offset would
// read, measured from the batch's greatest timestamp. It is 0 only if there is nothing to read, and -1 if the
// age is unknown. It may read from the disk. If ctx ends before the object store responds, the result is -1, but
// the lookup continues so that a later call can return the age.
func (p *Partition) BacklogAge(ctx context.Context, committed, nowMillis int64) int64 {
	log, err := p.leaderLog()
	if err != nil {
		return -1
	}
	from, end := max(committed, log.Start()), p.HighWatermark()
	if from >= end {
		return 0
	}
	switch timestamp, found, err := p.batchTimestamp(ctx, log, from, end); {
	case err == nil && !found:
		return 0
	case err != nil || timestamp < 0:
		return -1
	default:
		return max(nowMillis-timestamp, 1)
	}
}
