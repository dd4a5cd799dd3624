package replica

import "github.com/chronik-stream/chronik/internal/storage"

// Latest returns the latest offset that consumers may see: the high watermark. A new leader's high watermark
// may be lower than the one that the previous leader exposed. Latest therefore returns ErrOffsetNotAvailable
// until the high watermark reaches the start of the leader epoch, so that the latest offset never decreases
// (KIP-207).
func (p *Partition) Latest() (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.latestLocked()
}

// LatestStable is Latest for read_committed consumers: the last stable offset. It depends only on the records
// below the high watermark, so it never falls either.
func (p *Partition) LatestStable() (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	hw, err := p.latestLocked()
	if err != nil {
		return -1, err
	}
	return p.log.LastStable(hw), nil
}

func (p *Partition) latestLocked() (int64, error) {
	if p.lead == nil {
		return -1, ErrNotLeader
	}
	hw := p.hw.Load()
	if len(p.lead.followers) > 0 && p.watermarkLagsLocked() {
		return -1, ErrOffsetNotAvailable
	}
	return hw, nil
}

// watermarkLagsLocked reports whether an earlier leader may have had a higher high watermark than this one. A leader that
// stays, as after a move between disks, keeps its own. Below the minimum ISR, it would never reach the start of the new epoch.
func (p *Partition) watermarkLagsLocked() bool {
	return !p.keptWatermark && (p.lead == nil || p.hw.Load() < p.lead.epochStart)
}

// LastStable returns the offset below which read_committed consumers may read, or -1 if the log is not open. It
// does not acquire the partition's lock.
func (p *Partition) LastStable() int64 {
	log := p.view.Load().log
	if log == nil {
		return -1
	}
	_, stable := p.watermarks(log)
	return stable
}

// watermarks returns a consistent pair of the high watermark and the last stable offset.
func (p *Partition) watermarks(log *storage.Log) (hw, stable int64) {
	for {
		hw = p.hw.Load()
		// The log forgets a transaction once the high watermark has passed its marker, so the last stable offset
		// is valid only if the high watermark did not move during the call.
		if stable = log.LastStable(hw); p.hw.Load() == hw {
			return hw, stable
		}
	}
}
