package logdirs

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func TestExhaustedInodesAreAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const files = 64
		fs, log := vfstest.NewMem(), slog.New(slog.DiscardHandler)
		for i := range files - 1 { // and the reserve
			if err := vfs.ReplaceFile(fs, strconv.Itoa(i), nil); err != nil {
				t.Fatal(err)
			}
		}
		fs.SetCapacity(1<<20, 0)
		d := newSpace(fs, ".", 1, log)
		d.reserve = datadir.OpenReserve(fs, ".", log)
		go d.reserve.Run(t.Context(), func() {})
		for _, free := range []int{50, 2, 0, 50} {
			fs.SetCapacity(1<<20, files+free)
			d.check()
			time.Sleep(time.Minute)
			err, full := d.err(), free < 50
			if d.reserve.Rejects(false) != full || (err != nil) != full || full && !strings.Contains(err.Error(), "inodes") {
				t.Errorf("%d free inodes: rejects writes %t, health %v", free, d.reserve.Rejects(false), err)
			}
		}
	})
}
