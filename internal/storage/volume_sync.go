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

// volumeSync syncs the files of many logs with one call for their whole file system (syncfs), where the system
// supports it. The journal commits once, and the disk orders the writes itself. From about 16 logs on, that
// measured faster than syncing each file, and used much less CPU; see
// docs/development/adr/0005-one-committer-one-sync.md.
//
// syncfs also waits for the writes of other processes. If it takes much longer than individual syncs would
// have, flush rounds avoid it for a while. That pause doubles with each slow call, up to maxPause, and a fast
// call resets it.
type volumeSync struct {
	volume  vfs.Volume // nil if syncfs is unsupported, or was disabled after an error
	minLogs int        // rounds with fewer logs sync individual files

	perLog    time.Duration // moving average of the time per log for individual syncs; 0 before the first
	pause     time.Duration // how long to avoid syncfs after the next slow call
	notBefore time.Time     // end of the current pause
}

// openVolumeSync must be called before the first write, because the volume reports only errors after it was
// opened.
func openVolumeSync(fsys vfs.FS, path string, minLogs int) (volumeSync, error) {
	volume, err := fsys.Volume(path)
	// The volume needs a temporary file. On a full disk, the directory opens without it and syncs individual files.
	if err != nil && !errors.Is(err, vfs.ErrNotSupported) && !vfs.OutOfSpace(err) {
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

// disable stops using the volume after an error. The kernel reports an error only once: the lost data may
// belong to a log that has not requested a flush yet, and the next sync of the volume would succeed.
func (v *volumeSync) disable() {
	_ = v.close()
	v.volume = nil
}

// worthwhile reports whether a round with this many logs should sync the volume.
func (v *volumeSync) worthwhile(logs int, now time.Time) bool {
	return v.volume != nil && logs >= v.minLogs && !now.Before(v.notBefore)
}

// tookFiles records the duration of a round of individual syncs.
func (v *volumeSync) tookFiles(logs int, took time.Duration) {
	each := took / time.Duration(logs)
	if v.perLog == 0 {
		v.perLog = each
	}
	v.perLog += (each - v.perLog) / 8
}

// took records the duration of a sync of the volume, and starts a pause if it was slow.
func (v *volumeSync) took(logs int, took time.Duration, now time.Time) {
	// Estimate how long individual syncs would have taken, and add 20 ms for the fixed cost of syncfs. The
	// minimum time per log also covers the case that no individual sync has been measured yet.
	files := 20*time.Millisecond + time.Duration(logs)*max(v.perLog, time.Millisecond/4)
	if took <= 2*files {
		v.pause = minPause
		return
	}
	v.notBefore = now.Add(v.pause)
	v.pause = min(2*v.pause, maxPause)
}
