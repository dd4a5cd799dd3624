package storage

import (
	"slices"
	"testing"
)

func TestRebuiltEpochsIgnoreACorruptEpoch(t *testing.T) {
	const epochField = 12
	mem, size := twelveBatches(t)
	intact := reopened(t, mem)
	for _, batch := range []int64{0, 1, 5, 7} {
		mem, _ := twelveBatches(t)
		noError(t, mem.Remove(intact.file(epochsName)))
		noError(t, overwrite(mem, at(batch/4*8, logSuffix), func(p []byte) { p[batch%4*size+epochField] ^= 1 }))
		l := reopened(t, mem)
		before := unreadableOffsets(t, l, intact)
		err := l.Repair(t.Context(), nil)
		if after := unreadableOffsets(t, l, intact); !slices.Equal(before, []int64{2 * batch, 2*batch + 1}) || err != nil || after != nil {
			t.Errorf("batch %d: unreadable %v, then %v: %v", batch, before, after, err)
		}
	}
}
