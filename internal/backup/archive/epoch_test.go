package archive

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
)

func TestLowerToEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		deleted             string
		start, offset, want int64
		epoch               int32
	}{
		"at the start of the epoch": {offset: 5, epoch: 1, want: 5},
		"just above it":             {offset: 6, epoch: 1, want: 5},
		"in a later epoch":          {offset: 12, epoch: 1, want: 5},
		"an epoch without records":  {offset: 12, epoch: 3, want: 12},
		"an expired start":          {start: 7, offset: 9, epoch: 1, want: 7},
		"no root":                   {deleted: "root", offset: 9, epoch: 1, want: 5},
		"a lost start":              {deleted: "data2", offset: 9, epoch: 1, want: 4},
	} {
		t.Run(name, func(t *testing.T) {
			h := storeHistory(t)
			h.log.Start, h.log.Tier.Start, h.log.LastEpoch = c.start, c.start, 3
			if c.deleted != "" {
				h.must(h.store.Delete(t.Context(), h.keys[c.deleted]))
			}
			got, err := New(h.store, "c").LowerToEpoch(t.Context(), h.log, c.offset, c.epoch)
			if err != nil || got != c.want {
				t.Errorf("the offset is %d with error %v, want %d", got, err, c.want)
			}
		})
	}
}

func TestLowerToEpochReportsAStoreError(t *testing.T) {
	h := storeHistory(t)
	h.store.Inject(storetest.Rule{Ops: storetest.Get, Key: h.keys["data2"], Mode: storetest.Fail})
	if got, err := New(h.store, "c").LowerToEpoch(t.Context(), h.log, 12, 1); err == nil {
		t.Errorf("the offset is %d without an error", got)
	}
}
