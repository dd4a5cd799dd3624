package producers

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

// produced makes a batch as a producer sends it.
func produced(t testing.TB, id int64, epoch int16, seq int32, records int) record.Batch {
	t.Helper()
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = id, epoch, seq
	for i := range records {
		b.Add(int64(i), nil, []byte("value"))
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// log is a log that consists of its producer state and its end.
type log struct {
	*State
	end int64
}

// append returns "" for a batch that was appended, "dup" and its offset for one that was there, or the kind of error.
func (l *log) append(t testing.TB, b record.Batch) string {
	t.Helper()
	earlier, duplicate, err := l.Check(b, Rules{})
	switch {
	case errors.Is(err, ErrOutOfOrderSequence):
		return "sequence"
	case errors.Is(err, ErrInvalidProducerEpoch):
		return "epoch"
	case err != nil:
		return err.Error()
	case duplicate:
		return fmt.Sprint("dup ", earlier.BaseOffset)
	}
	b.SetBaseOffset(l.end)
	if _, _, err := l.Apply(b, 0); err != nil {
		t.Fatal(err)
	}
	l.end = b.LastOffset() + 1
	return ""
}

func TestRules(t *testing.T) {
	type step struct {
		epoch   int16
		seq     int32
		records int
		want    string
	}
	for name, c := range map[string]struct {
		end   int64 // of the log before the first step
		steps []step
	}{
		"a producer begins with sequence 0":     {3, []step{{0, 5, 2, "sequence"}, {0, 0, 5, ""}, {0, 5, 2, ""}}},
		"a producer that was forgotten goes on": {3, []step{{0, 5, 2, "sequence"}, {0, 7, 1, "sequence"}, {0, 5, 2, ""}, {0, 7, 1, ""}}},
		"a gap is refused":                      {0, []step{{0, 0, 2, ""}, {0, 3, 1, "sequence"}, {0, 2, 1, ""}}},
		"the last five are answered again, whole": {0, []step{
			{0, 0, 1, ""},
			{0, 1, 1, ""},
			{0, 2, 2, ""},
			{0, 4, 1, ""},
			{0, 5, 1, ""},
			{0, 0, 1, "dup 0"},
			{0, 2, 2, "dup 2"},
			{0, 5, 1, "dup 5"},
			{0, 6, 1, ""},
			{0, 0, 1, "sequence"},
			{0, 1, 1, "dup 1"},
		}},
		"a known range in other batches is out of order": {0, []step{{0, 0, 2, ""}, {0, 2, 2, ""}, {0, 1, 2, "sequence"}, {0, 3, 2, "sequence"}}},
		"an older epoch is fenced":                       {0, []step{{3, 0, 1, ""}, {2, 1, 1, "epoch"}, {3, 1, 1, ""}}},
		"a new epoch begins with 0":                      {0, []step{{0, 0, 1, ""}, {1, 1, 1, "sequence"}, {1, 0, 1, ""}, {0, 1, 1, "epoch"}}},
		"a new epoch forgets the batches of the old one": {0, []step{{0, 0, 1, ""}, {1, 0, 1, ""}, {1, 0, 1, "dup 1"}}},
		"sequences go from 2^31-1 to 0":                  {1, []step{{0, math.MaxInt32 - 1, 2, "sequence"}, {0, math.MaxInt32 - 1, 2, ""}, {0, 0, 1, ""}, {0, 1, 1, ""}, {0, math.MaxInt32 - 1, 2, "dup 1"}}},
		"a batch goes over the wrap":                     {1, []step{{0, math.MaxInt32, 3, "sequence"}, {0, math.MaxInt32, 3, ""}, {0, 2, 1, ""}, {0, math.MaxInt32, 3, "dup 1"}, {0, 0, 2, "sequence"}}},
	} {
		t.Run(name, func(t *testing.T) {
			l := &log{State: New(), end: c.end}
			for i, s := range c.steps {
				if have := l.append(t, produced(t, 9, s.epoch, s.seq, s.records)); have != s.want {
					t.Fatalf("step %d: %+v was answered %q", i, s, have)
				}
				if s.want == "sequence" {
					continue // a restart forgets which first batches were refused
				}
				back, err := Decode(l.Encode()) // a restart changes nothing else
				if err != nil {
					t.Fatal(err)
				}
				l.State = back
			}
		})
	}
}

func TestUndo(t *testing.T) {
	l := &log{State: New()}
	for i := range int32(7) {
		l.append(t, produced(t, 9, 0, i, 1))
	}
	before := string(l.Encode())
	var changes []Change
	for _, b := range []record.Batch{produced(t, 9, 0, 7, 2), produced(t, 9, 1, 0, 1), produced(t, 10, 0, 0, 1)} {
		b.SetBaseOffset(l.end)
		c, err := l.Stage(b, Rules{}, 5)
		if err != nil {
			t.Fatal(err)
		}
		changes = append(changes, c)
	}
	if string(l.Encode()) == before {
		t.Fatal("nothing has changed")
	}
	for i := len(changes) - 1; i >= 0; i-- {
		l.Undo(changes[i])
	}
	if string(l.Encode()) != before {
		t.Errorf("%+v is left", l.All())
	}
}

// TestLimit: the producers that have been silent longest go first, and none with an open transaction.
func TestLimit(t *testing.T) {
	l := &log{State: New()}
	b := record.NewBuilder()
	b.ProducerID, b.BaseSequence, b.Transactional = 1, 0, true
	b.Add(0, nil, []byte("value"))
	open, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := l.Apply(open, 0); err != nil {
		t.Fatal(err)
	}
	l.end++
	for id := int64(2); id <= 17; id++ {
		l.append(t, produced(t, id, 0, 0, 1))
	}
	l.append(t, produced(t, 2, 0, 1, 1))
	l.Limit(17)
	if l.Len() != 17 {
		t.Errorf("%d are left of 17", l.Len())
	}
	l.Limit(16)
	ids := ""
	for _, p := range l.All() {
		ids += fmt.Sprint(p.ProducerID, " ")
	}
	if want := "1 2 6 7 8 9 10 11 12 13 14 15 16 17 "; ids != want {
		t.Errorf("left are %s, want %s", ids, want)
	}
	if first := l.Transactions().LastStable(l.end); first != 0 {
		t.Errorf("the open transaction begins at %d", first)
	}
}

// A producer goes on in a topic that was deleted and created again. One whose first batch was refused a moment before repeats that one first.
func TestTheFirstBatchOfAnEmptyLog(t *testing.T) {
	for name, steps := range map[string][]struct {
		seq  int32
		want string
	}{
		"created again":           {{5, "sequence"}, {7, "sequence"}, {5, ""}, {7, ""}},
		"the first is on its way": {{5, "sequence"}, {7, "sequence"}, {0, ""}, {5, ""}, {7, ""}},
		"the first is given up":   {{5, "sequence"}, {7, "sequence"}, {7, ""}},
		"out of order":            {{7, "sequence"}, {5, "sequence"}, {7, "sequence"}, {5, ""}, {7, ""}},
	} {
		l := &log{State: New()}
		for i, s := range steps {
			records := 2
			if s.seq == 0 {
				records = 5
			}
			if have := l.append(t, produced(t, 9, 0, s.seq, records)); have != s.want {
				t.Errorf("%s: step %d: sequence %d was answered %q", name, i, s.seq, have)
			}
		}
	}
	for id, missing := range map[int64]bool{6: true, 7: false, 8: false, 1 << 41: true} {
		l := &log{State: New()}
		l.NewFrom(7)
		_, _, err := l.Check(produced(t, id, 0, 5, 2), Rules{})
		if !errors.Is(err, ErrOutOfOrderSequence) || errors.Is(err, ErrFirstBatchMissing) != missing {
			t.Errorf("producer %d, where those from 7 on are newer than the log: %v", id, err)
		}
	}
	l := &log{State: New()}
	for id := range int64(maxEarly + 5) { // who has that many ids is not helped by it
		if have := l.append(t, produced(t, id, 0, 1, 1)); (have != "sequence") != (id >= maxEarly) {
			t.Fatalf("producer %d: %q", id, have)
		}
	}
}

func TestOnlyMirroredProducersMaySkipSequences(t *testing.T) {
	const mirrored, local = 7, 8
	l := &log{State: New()}
	l.append(t, produced(t, mirrored, 0, 0, 1))
	rules := Rules{MirroredEnd: l.end}
	l.append(t, record.NewMarker(local, 0, record.Marker{}, 0))
	for id, accepted := range map[int64]bool{mirrored: true, local: false} {
		b := produced(t, id, 1, 5, 1)
		_, _, _ = l.Check(b, rules) // a gap is accepted only at the second attempt
		if _, _, err := l.Check(b, rules); (err == nil) != accepted {
			t.Errorf("producer %d: %v", id, err)
		}
	}
}
