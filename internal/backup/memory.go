package backup

import "fmt"

// The estimated memory of a log and of an extent in the catalog. It includes their copies in the base, in the messages
// of a point, and in the index that a sweep is reading.
const (
	logBytes    = 2048
	extentBytes = 512
)

// bytes estimates the memory of the catalog.
func (c *catalog) bytes() (bytes int64) {
	for _, e := range c.logs {
		bytes += logBytes + extentBytes*int64(len(e.Chain.Extents))
	}
	return bytes
}

// mergeAt returns how many small extents each log can have within a memory limit, which is 0 or less for none.
func (c *catalog) mergeAt(limit int64) int {
	if limit <= 0 || len(c.logs) == 0 {
		return maxMergeAt
	}
	room := limit - c.bytes()
	for _, e := range c.logs {
		room += extentBytes * int64(len(smallTail(e.Chain.Extents)))
	}
	fitting := room/extentBytes/int64(len(c.logs)) - rewriteTurns // a log grows while it waits for its turn
	return int(min(max(fitting, minMergeAt), maxMergeAt))
}

// account charges the catalog to the memory budget, and publishes how far its erasure has come.
func (c *coordinator) account() {
	var bytes, erasedUntil int64
	if c.catalog != nil {
		bytes, erasedUntil = c.catalog.bytes(), c.catalog.erasedUntil(c.o.Clock.NowMillis())
	}
	c.budget.Charge(bytes - c.budget.Used())
	c.erasedUntil.Store(erasedUntil)
}

// overdraft describes a catalog that exceeds its memory limit, and is empty otherwise. Backups continue regardless,
// because the limit is soft, and a missing point is worse.
func (m *Manager) overdraft() string {
	if !m.budget.Overdrawn() {
		return ""
	}
	return fmt.Sprintf("the backup catalog needs %d MiB, which exceeds its share of memory.limit (%d MiB); "+
		"raise memory.limit, or tier or exclude large topics", m.budget.Used()>>20, m.budget.Limit>>20)
}
