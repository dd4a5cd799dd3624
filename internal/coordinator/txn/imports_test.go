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
