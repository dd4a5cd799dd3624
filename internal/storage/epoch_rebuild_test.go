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

func TestAFirstBatchWithANegativeEpochIsRepaired(t *testing.T) {
	const epochField = 12
	mem, _ := twelveBatches(t)
	intact := reopened(t, mem)
	mem, _ = twelveBatches(t)
	noError(t, mem.Remove(intact.file(epochsName)))
	noError(t, overwrite(mem, at(0, logSuffix), func(p []byte) { p[epochField] ^= 0x80 }))
	l := reopened(t, mem)
	before := unreadableOffsets(t, l, intact)
	err := l.Repair(t.Context(), nil)
	if after := unreadableOffsets(t, l, intact); !slices.Equal(before, []int64{0, 1}) || err != nil || after != nil {
		t.Errorf("unreadable %v, then %v: %v", before, after, err)
	}
}

func TestRecoveryKeepsTheEpochOfACorruptFirstBatch(t *testing.T) {
	const epochField = 12
	w := newWALFixture(t)
	w.dir.committer.walEnabled.Store(false)
	w.write(3, w.Log)
	d := memDirectory(t, w.worstCrash(w.file("00000000000000000000.log"), flipBit(epochField, 7)))
	if got := d.Log("a", 0).Epochs(); !slices.Equal(got, w.Epochs()) {
		t.Errorf("epochs %v, want %v", got, w.Epochs())
	}
}
