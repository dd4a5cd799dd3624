package storage

import (
	"errors"
	"strings"
	"testing"
)

// repairedLog writes one batch for each word, destroys those in capitals, and repairs the log. A word is r for a record,
// c for a commit or a for an abort, followed by a producer ID of one digit.
func repairedLog(t *testing.T, script string, losesDigests bool) *Log {
	t.Helper()
	l := newCleanable(t, LogOptions{SegmentBytes: 1 << 20}, CleanerOptions{})
	sequences, corrupt := map[int64]int32{}, map[int64]int64{}
	for word := range strings.FieldsSeq(script) {
		from, _ := l.active().extent()
		if producer, kind := int64(word[1]-'0'), strings.ToLower(word)[0]; kind == 'r' {
			l.transact(producer, sequences[producer], "k=v")
			sequences[producer]++
		} else {
			l.marker(producer, kind == 'c')
		}
		if word != strings.ToLower(word) {
			corrupt[from], _ = l.active().extent()
		}
	}
	if err := l.dir.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	f, err := l.mem.OpenReadWrite(l.active().path(logSuffix))
	if err != nil {
		t.Fatal(err)
	}
	for from, to := range corrupt {
		_, errWrite := f.WriteAt(make([]byte, to-from), from)
		err = errors.Join(err, errWrite)
	}
	if losesDigests {
		err = errors.Join(err, l.mem.Remove(l.file(txnCheckpointName)))
	}
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	found, err := FindCorruptLogs(l.mem, dataDir, "a-0")
	if err != nil || len(found) != 1 {
		t.Fatal(found, err)
	}
	if err := found[0].Repair(l.mem, dataDir); err != nil {
		t.Fatal(err)
	}
	// A follower or a mirror has only the batches.
	if err := removeFiles(l.mem, l.dirPath(), txnCheckpointName); err != nil {
		t.Fatal(err)
	}
	return memDirectory(t, l.mem).Log("a", 0)
}

func TestARepairRecreatesMarkersFromTheIndex(t *testing.T) {
	for script, want := range map[string][]int64{
		"r1 c1 r1 A1 r1 c1":             {0, 4},
		"r1 c1 R1 A1 r1 c1":             {0, 4},
		"r1 C1 r1 a1 r1 c1":             {0, 4},
		"r1 C1 r1 A1 r1 c1":             {0, 4},
		"r1 C1 R1 A1 r1 c1":             {0, 4},
		"r1 C1 R1 r1 a1 r1 c1":          {0, 5},
		"r1 C1 r1 r1 C1 r1 a1 r1 c1":    {0, 2, 3, 7},
		"r1 R1 r1 r1 C1 r1 a1 r1 c1":    {0, 2, 3, 7},
		"r1 R1 r1 a1 r1 c1":             {4},
		"r1 r2 C1 C2 r2 r1 a2 a1 r1 c1": {0, 1, 8},
		"r1 r2 A1 C2 r2 r1 a2 c1":       {1, 5},
	} {
		t.Run(script, func(t *testing.T) { wantCommitted(t, repairedLog(t, script, false), want...) })
	}
}

func TestARepairInfersNoCommitFromAnUnverifiedIndex(t *testing.T) {
	wantCommitted(t, repairedLog(t, "r1 C1 r1 a1 r1 c1", true), 4)
}
