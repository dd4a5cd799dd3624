package tier

import (
	"context"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// spoolPoll is the pause between two checks of a copy that waits for disk space.
const spoolPoll = 100 * time.Millisecond

// reserveSpool waits until the disk has room for the temporary file of a copy, and adds its size to m.spooled. Concurrent
// copies leave the reserve to producers and the metadata log. A single one may use half of the free space in any case, because
// it soon releases that, and a restored cluster depends on its source until the copies have finished.
func (m *Manager) reserveSpool(ctx context.Context, size int64) error {
	if err := m.o.FS.MkdirAll(m.o.SpoolDir); err != nil {
		return err
	}
	for {
		others := m.spooled.Load() // their written parts count twice, which only lowers the concurrency
		total, free, err := m.o.FS.Usage(m.o.SpoolDir)
		unknown := err != nil || total == 0 // the writes report a failure of the disk
		switch left := int64(free) - others - size; {
		// The reserve is chosen for the data disks, and may exceed a separate metadata disk.
		case unknown, others == 0 && left >= size, others > 0 && left >= min(m.o.SpoolReserve(), int64(total/2)):
			if m.spooled.CompareAndSwap(others, others+size) {
				return nil
			}
		case others == 0:
			return fmt.Errorf("the copy of tiered records is paused, because it needs %s of free space in %s; add space to that disk",
				text.FormatBytes(2*size), m.o.SpoolDir)
		default:
			if err := clock.Sleep(ctx, spoolPoll); err != nil {
				return err
			}
		}
	}
}
