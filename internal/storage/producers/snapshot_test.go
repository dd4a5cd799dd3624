package producers

import (
	"bytes"
	"hash/crc32"
	"testing"
)

func TestSnapshotsOfDamagedBytesAreRefused(t *testing.T) {
	l := &log{State: New()}
	for i := range int32(7) {
		l.append(t, produced(t, int64(1+i%2), 1, i/2, 1))
	}
	p := l.Encode()
	back, err := Decode(p)
	if err != nil || !bytes.Equal(back.Encode(), p) {
		t.Fatalf("round trip: %v", err)
	}
	for i := range p {
		bad := bytes.Clone(p)
		bad[i] ^= 4
		if _, err := Decode(bad); err == nil {
			t.Errorf("byte %d flipped: no error", i)
		}
		if _, err := Decode(p[:i]); err == nil {
			t.Errorf("cut to %d bytes: no error", i)
		}
	}
}

// FuzzSnapshot gives arbitrary bytes with a right checksum for a producer snapshot: it is refused, or the same when it is written and read again.
func FuzzSnapshot(f *testing.F) {
	l := &log{State: New()}
	l.append(f, produced(f, 5, 0, 0, 1))
	f.Add(l.Encode()[snapshotHeader:])
	l.open(f, 6, 0, 0)
	l.open(f, 7, 0, 0)
	l.expect(f, nil, abort(6, 0, 0), Rules{})
	f.Add(l.Encode()[snapshotHeader:])
	f.Fuzz(func(t *testing.T, body []byte) {
		p := append(make([]byte, snapshotHeader), body...)
		p[1] = snapshotVersion
		crc := crc32.Checksum(body, castagnoli)
		copy(p[2:], []byte{byte(crc >> 24), byte(crc >> 16), byte(crc >> 8), byte(crc)})
		s, err := Decode(p)
		if err != nil {
			return
		}
		if s.Len()*snapshotEntrySize > len(body) {
			t.Fatalf("%d producers in %d bytes", s.Len(), len(body))
		}
		for _, p := range s.byID {
			if p.n < 0 || p.n > window {
				t.Fatalf("%d batches", p.n)
			}
		}
		first := s.Encode()
		again, err := Decode(first)
		if err != nil || !bytes.Equal(again.Encode(), first) {
			t.Fatalf("%x cannot be read again: %v", first, err)
		}
	})
}
