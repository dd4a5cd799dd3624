package storage

import (
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	defaultVolumeSyncLogs = 16

	minPause = time.Second
	maxPause = time.Minute
)

// volumeSync syncs the files of many logs with one call for their whole file system (syncfs), where the system has that: the journal commits once,
// and the disk writes in its own order. For 16 logs that takes no longer than a sync of each file, for 1,000 a tenth, and hardly any processor time.
//
// Such a call also waits for the writes of other processes. When it takes much longer than syncs of single files would have, rounds do without it
// for a while, and the pause doubles until it is fast again.
type volumeSync struct {
	volume  vfs.Volume // nil: not possible
	minLogs int        // a round of fewer logs does without

	perLog    time.Duration // how long the syncs of one log's files take in a round, smoothed; 0 before the first
	pause     time.Duration // after the next slow call
	notBefore time.Time     // no call before that
}

// openVolumeSync is called before anything is written: the volume reports the errors since then.
func openVolumeSync(fsys vfs.FS, path string, minLogs int) (volumeSync, error) {
	volume, err := fsys.Volume(path)
	if err != nil && !errors.Is(err, vfs.ErrNotSupported) {
		return volumeSync{}, fmt.Errorf("open the data directory's file system: %w", err)
	}
	return volumeSync{volume: volume, minLogs: minLogs, pause: minPause}, nil
}

func (v *volumeSync) close() error {
	if v.volume == nil {
		return nil
	}
	return v.volume.Close()
}

// giveUp ends the use of the volume after an error. The kernel reports an error only once: the lost data may belong to a log
// that has not asked for a flush yet, and the next sync of the volume would succeed.
func (v *volumeSync) giveUp() {
	_ = v.close()
	v.volume = nil
}

// worthwhile reports whether a round of so many logs should sync the volume.
func (v *volumeSync) worthwhile(logs int, now time.Time) bool {
	return v.volume != nil && logs >= v.minLogs && !now.Before(v.notBefore)
}

// tookFiles records how long a round of syncs of single files has taken.
func (v *volumeSync) tookFiles(logs int, took time.Duration) {
	each := took / time.Duration(logs)
	if v.perLog == 0 {
		v.perLog = each
	}
	v.perLog += (each - v.perLog) / 8
}

// took records how long a sync of the volume has taken, and decides when the next may be.
func (v *volumeSync) took(logs int, took time.Duration, now time.Time) {
	// A call has a cost of its own. Before the first round of single files, perLog is a guess.
	files := 20*time.Millisecond + time.Duration(logs)*max(v.perLog, time.Millisecond/4)
	if took <= 2*files {
		v.pause = minPause
		return
	}
	v.notBefore = now.Add(v.pause)
	v.pause = min(2*v.pause, maxPause)
}
