package storage

import (
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// preallocatedOnDisk returns the space of the active segments beyond their first 64 KiB, according to the kernel.
func preallocatedOnDisk(t *testing.T, d *Directory) (bytes int64) {
	t.Helper()
	for _, l := range d.Logs() {
		var stat syscall.Stat_t
		if err := syscall.Stat(l.active().path(logSuffix), &stat); err != nil {
			t.Fatal(err)
		}
		bytes += max(0, stat.Blocks*512-64<<10)
	}
	return bytes
}

func TestPreallocationIsBoundedAndReleased(t *testing.T) {
	const disk = 2 << 30
	for _, c := range []struct {
		name    string
		logs    int
		release func(*testing.T, *Directory, *vfstest.Faults)
	}{
		{"idle", 1000, func(*testing.T, *Directory, *vfstest.Faults) { time.Sleep(2 * preallocateIdle) }},
		{"nearly full", 20, func(_ *testing.T, d *Directory, _ *vfstest.Faults) { d.SetSpace(SpaceForFollowers, syscall.ENOSPC) }},
		{"filling up", 20, func(t *testing.T, d *Directory, fsys *vfstest.Faults) {
			fsys.SetUsage(disk, disk/12)
			mustAppend(t, createLog(t, d, "late", LogOptions{Preallocate: true}), 0, simpleBatch(1, 100))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			synctest.Test(t, func(t *testing.T) {
				fsys := vfstest.NewFaults(vfs.OS{})
				fsys.SetUsage(disk, disk)
				d := memDirectory(t, fsys)
				defer d.shutAll()
				go d.preallocator.run(t.Context())
				for i := range c.logs {
					mustAppend(t, createLog(t, d, strconv.Itoa(i), LogOptions{Preallocate: true}), 0, simpleBatch(1, 100))
					if d.preallocator.unused() > disk/100 {
						t.Fatalf("%d logs preallocate more than 1%% of the disk", i+1)
					}
				}
				if actual, reported := preallocatedOnDisk(t, d), d.preallocator.unused(); reported == 0 || actual > reported {
					t.Errorf("%d bytes are preallocated, and %d are reported", actual, reported)
				}
				c.release(t, d, fsys)
				synctest.Wait()
				if actual, reported := preallocatedOnDisk(t, d), d.preallocator.unused(); actual > 0 || reported > 0 {
					t.Errorf("%d bytes are still preallocated, and %d are reported", actual, reported)
				}
			})
		})
	}
}
