package compaction

import "testing"

func TestOnlyASnapshotSupersedesDeltas(t *testing.T) {
	l := &log{t: t}
	o := Options{Deltas: Deltas{prefix: "+", snapshotPrefix: "!"}}
	l.put(0, "!a=1", "+a=2", "+a=3", "+b=1")
	if _, left := l.compact(0, o); left != "0 !a=1, 1 +a=2, 2 +a=3, 3 +b=1" {
		t.Errorf("before the next snapshot: %s", left)
	}
	l.put(0, "!a=6", "+a=1")
	if _, left := l.compact(4, o); left != "3 +b=1, 4 !a=6, 5 +a=1" {
		t.Errorf("after the next snapshot: %s", left)
	}
}
