package record

import (
	"bytes"
	"errors"
	"testing"
)

// FuzzMarker puts an arbitrary record into a control batch. It is a marker only if its key and value say so.
func FuzzMarker(f *testing.F) {
	f.Add([]byte{0, 0, 0, 0}, []byte{0, 0, 0, 0, 0, 9})
	f.Add([]byte{0, 0, 0, 1}, []byte{0, 0, 255, 255, 255, 255})
	f.Add([]byte{0, 0, 0, 2}, []byte{0, 0, 0, 0, 0, 9})
	f.Add([]byte{0, 0, 0}, []byte{})
	f.Fuzz(func(t *testing.T, key, value []byte) {
		b := NewBuilder()
		b.ProducerID, b.ProducerEpoch, b.Transactional, b.Control = 7, 3, true, true
		b.Add(1, key, value)
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		m, ok, err := batch.Marker()
		valid := len(key) >= 4 && len(value) >= 6 && key[2] == 0 && key[3] <= 1
		if ok != valid || errors.Is(err, ErrInvalidRecord) == valid {
			t.Fatalf("key %x, value %x: %v, %v", key, value, ok, err)
		}
		canonical := valid && len(key) == 4 && len(value) == 6 && key[0]|key[1]|value[0]|value[1] == 0
		if canonical && !bytes.Equal(NewMarker(7, 3, m, 1), batch) {
			t.Fatalf("key %x, value %x: decoded as %+v", key, value, m)
		}
	})
}
