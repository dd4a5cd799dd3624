package txn

import (
	"errors"
	"testing"
)

func TestAProducerWaitsForItsImportedMarkers(t *testing.T) {
	var s imports
	var sent *Markers
	offline, other := Partitions{{"offline", 0}}, Partitions{{"other", 0}}
	s.apply("id", &Metadata{State: PrepareCommit, Partitions: offline}, &Metadata{State: CompleteCommit}, true)
	s.resend(1, func(m *Markers) func() { sent = m; return func() {} })
	add := func(p Partitions) error { return s.check(Add{Transaction{ID: "id"}, p}, nil) }
	if !errors.Is(add(offline), ErrConcurrent) || add(other) != nil {
		t.Errorf("before the marker: %v, and for another partition: %v", add(offline), add(other))
	}
	if s.written(sent); add(offline) != nil {
		t.Errorf("after the marker: %v", add(offline))
	}
}

// The partition may have had no leader since the import.
func TestAReloadResendsMarkersUntilThePartitionIsAdded(t *testing.T) {
	offline := Partitions{{"offline", 0}}
	for name, c := range map[string]struct {
		later Metadata
		want  bool
	}{
		"restart":           {Metadata{State: Empty, Producer: Producer{Epoch: 1}}, true},
		"another partition": {Metadata{State: Ongoing, Partitions: Partitions{{"other", 0}}}, true},
		"added":             {Metadata{State: Ongoing, Partitions: offline}, false},
	} {
		var s imports
		completed, sent := &Metadata{State: CompleteCommit}, false
		s.apply("id", &Metadata{State: PrepareCommit, Partitions: offline}, completed, true)
		s.apply("id", completed, &c.later, false)
		s.resend(1, func(*Markers) func() { sent = true; return func() {} })
		if sent != c.want {
			t.Errorf("%s: sent is %v", name, sent)
		}
	}
}

func TestAnImportedCommitPrecedesTheMarkersOfLaterEpochs(t *testing.T) {
	type transaction struct {
		epoch, decisionEpoch int16
		decision             State
	}
	for name, c := range map[string]struct {
		later []transaction
		want  bool
	}{
		"restart and abort":  {[]transaction{{1, 1, PrepareAbort}}, true},
		"restart and commit": {[]transaction{{1, 1, PrepareCommit}}, true},
		"repeated restarts":  {[]transaction{{1, 2, PrepareAbort}, {3, 4, PrepareAbort}}, true},
		// The open records may be those of the aborted transaction.
		"abort":   {[]transaction{{0, 0, PrepareAbort}}, false},
		"timeout": {[]transaction{{0, 1, PrepareAbort}}, false},
	} {
		var s imports
		offline := Partitions{{"offline", 0}}
		for _, x := range append([]transaction{{0, 0, PrepareCommit}}, c.later...) {
			ongoing := &Metadata{State: Ongoing, Producer: Producer{Epoch: x.epoch}, Partitions: offline}
			decided := &Metadata{State: x.decision, Producer: Producer{Epoch: x.decisionEpoch}, Partitions: offline}
			s.apply("id", nil, ongoing, true)
			s.apply("id", ongoing, decided, true)
			s.apply("id", decided, complete(*decided), true)
		}
		var last *Markers
		s.resend(1, func(m *Markers) func() { last = m; return func() {} })
		if got := len(last.Earlier) == 1 && last.Earlier[0].Commit && last.Earlier[0].Producer.Epoch == 0; got != c.want {
			t.Errorf("%s: the last marker is %+v", name, last)
		}
	}
}
