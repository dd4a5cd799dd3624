package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// minScrubBytes is what the scrub charges for a small extent, which bounds its requests.
const minScrubBytes = 1 << 20

// damage is what the coordinator, the sweeper and the status share about missing and corrupt objects.
type damage struct {
	doubt   atomic.Bool                          // the coordinator should list the store
	corrupt atomic.Pointer[map[point.Name]bool]  // the result of the last scrub, until the coordinator takes it
	point   atomic.Pointer[metadata.BackupPoint] // a complete point that lacks backup objects
	tiered  atomic.Pointer[string]
	broken  atomic.Pointer[brokenPoints] // the result of the last sweep

	scrubCredit int64 // in bytes; it belongs to the sweeper's goroutine
}

func (d *damage) affects(p metadata.BackupPoint) bool {
	damaged, broken := d.point.Load(), d.broken.Load()
	return damaged != nil && *damaged == p || broken != nil && slices.Contains(broken.all, p)
}

func (d *damage) setTiered(fault error) {
	if fault == nil {
		d.tiered.Store(nil)
		return
	}
	remedy := "'chronik-server cluster status' shows the remedy"
	if errors.Is(fault, errBorrowed) {
		remedy = "make that object readable; otherwise " + remedy + " when the copy has reached it"
	}
	d.tiered.Store(new(strings.ToValidUTF8(fmt.Sprintf("restore points lack tiered records of %v; %s", fault, remedy), "?")))
}

// takeCorrupt returns the result of a scrub once, and nil until the next sweep.
func (d *damage) takeCorrupt() map[point.Name]bool {
	if corrupt := d.corrupt.Swap(nil); corrupt != nil {
		return *corrupt
	}
	return nil
}

// loss returns why a restore of the newest complete point would lack records, or "".
func (m *Manager) loss() string {
	if tiered := m.damage.tiered.Load(); tiered != nil {
		return *tiered
	}
	if p := m.o.Cluster.Image().Backup().Complete; m.damage.affects(p) {
		return fmt.Sprintf("restore point %d needs objects that are missing or corrupt, which 'chronik-server backup verify' lists; "+
			"the next point replaces them", p.ID)
	}
	return ""
}

// scrub reads the newest point's root and index, and random extents. It then has the coordinator audit the store.
func (m *Manager) scrub(ctx context.Context, p metadata.BackupPoint) {
	corrupt := map[point.Name]bool{}
	defer func() {
		m.damage.corrupt.Store(&corrupt)
		m.damage.doubt.Store(true)
	}()
	if p.ID == 0 {
		return
	}
	// A failure of the store only ends the scrub, because the sweep reports those.
	record := func(err error) (ok bool) {
		if bad, named := errors.AsType[*archive.ObjectError](err); named && archive.IsFault(err) {
			name, _, isObject := point.ParseKey(p.Cluster, bad.Key)
			if !isObject {
				name = point.IndexOf(p)
			}
			corrupt[name] = true
			if errors.Is(err, object.ErrCorrupt) {
				m.markCorrupt(ctx, bad.Key)
			}
		}
		return err == nil || archive.IsFault(err)
	}
	a := archive.New(m.store, p.Cluster).Strict()
	if _, err := a.Root(ctx, p); errors.Is(err, point.ErrCorrupt) { // a new point has no root yet
		record(err)
	}
	x, err := a.Load(ctx, p)
	if err != nil {
		record(err)
		return
	}
	credit := &m.damage.scrubCredit
	*credit = min(*credit, 0) + m.o.Owner.ScrubBytes()
	for _, i := range rand.Perm(len(x.Logs)) {
		ranges := a.Ranges(x.Logs[i], 0)
		for _, j := range rand.Perm(len(ranges)) {
			if *credit <= 0 {
				return
			}
			*credit -= max(ranges[j].Size, minScrubBytes)
			for _, err := range a.Read(ctx, ranges[j:j+1], 0, math.MaxInt64) {
				if !record(err) {
					return
				}
			}
		}
	}
}

// markCorrupt records a corrupt data object in the store. It still appears in listings, so the next coordinator would
// otherwise build points on it.
func (m *Manager) markCorrupt(ctx context.Context, key string) {
	marker := key + corruptSuffix
	err := m.find(ctx, marker)
	if errors.Is(err, objectstore.ErrNotFound) {
		err = m.putBytes(ctx, marker, nil)
	}
	if err != nil {
		m.o.Logger.Warn("cannot mark a corrupt backup object", "key", key, "error", err)
	}
}
