package backup

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// The estimated memory of a log, an extent and a leader epoch in the catalog. It includes their copies in the base, in the
// messages of a point, and in the index that a sweep is reading.
const (
	logBytes    = 2048
	extentBytes = 512
	epochBytes  = 128
)

// The estimated memory of a tiered object's key in a history, and in a map.
const (
	tieredKeyBytes   = 136
	tieredEntryBytes = 192
)

func historyBytes(histories map[manifest.Partition]*history) (bytes int64) {
	for _, h := range histories {
		for _, keys := range h.keys {
			bytes += tieredKeyBytes * int64(len(keys))
		}
	}
	return bytes
}

// tieredBytes estimates the memory of the tiered objects' keys that the audit and the sweeper keep.
func (c *coordinator) tieredBytes() int64 {
	return historyBytes(c.auditor.histories) + tieredEntryBytes*int64(len(c.auditor.missing)) + c.references.tieredBytes.Load()
}

// catalogLimit returns the part of the memory limit that the tiered keys leave, or 0 if there is no limit.
func (c *coordinator) catalogLimit() int64 {
	if c.budget.Limit <= 0 {
		return 0
	}
	return max(c.budget.Limit-c.tieredBytes(), 1)
}

// bytes estimates the memory of the catalog.
func (c *catalog) bytes() (bytes int64) {
	for _, e := range c.logs {
		bytes += logBytes + extentBytes*int64(len(e.Chain.Extents)) + epochBytes*int64(len(e.TierEpochs))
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

// account charges the catalog and the tiered keys to the memory budget, and publishes how far the erasure has come.
func (c *coordinator) account() {
	var bytes, erasedUntil int64
	if c.catalog != nil {
		bytes = c.catalog.bytes() + c.tieredBytes()
		erasedUntil = c.catalog.erasedUntil(c.catalog.state.Complete.Time)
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
		"raise memory.limit, or exclude large topics", m.budget.Used()>>20, m.budget.Limit>>20)
}
