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
