package history

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A record beyond the end of a log is lost if it was seen before the end was asked for, and late otherwise.
func TestLostAndLateRecords(t *testing.T) {
	for _, c := range []struct {
		name        string
		offset      int64
		value       string
		before      bool // it was seen before the check, and not only by the last member
		wrong, late int
	}{
		{"there", 0, "a", true, 0, 0},
		{"changed", 0, "b", true, 1, 0},
		{"another one for the last member", 0, "b", false, 1, 0},
		{"lost from the end", 1, "b", true, 1, 1},
		{"late", 1, "b", false, 0, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, s := &Workload{observed: newObserved()}, new(Summary)
			found, ends := map[place]string{{"orders", 0, 0}: "a"}, map[partition]int64{{"orders", 0}: 1}
			r := &kgo.Record{Topic: "orders", Offset: c.offset, Value: []byte(c.value)}
			if c.before {
				w.record("a consumer", r)
			}
			w.checkEnds(s, ends)
			w.record("the last member", r)
			w.checkObserved(s, found, ends)
			if len(s.Wrong) != c.wrong || s.Late != c.late {
				t.Errorf("%d late, wrong: %q", s.Late, s.Wrong)
			}
		})
	}
}
