package producers

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// Layout of a producer snapshot; docs/development/formats/producer-snapshot.md has the diagram. It is Kafka's
// version 1, which keeps only a producer's last batch, followed by an appendix with the last five. Without
// those, a retry after a restart could be rejected or appended twice. A log with markers has a second appendix.
// Kafka ignores everything after the entries.
const (
	snapshotVersion   = 1
	snapshotHeader    = 6 // version int16, crc uint32
	snapshotEntrySize = 46
	appendixMagic     = 0x43485231 // "CHR1"
	appendixHeader    = 12         // magic, last offset int64
	appendixBatchSize = 24
	markersMagic      = 0x43485232 // "CHR2"
	holdSize          = 16
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode writes the snapshot of the state.
func (s *State) Encode() []byte {
	ids := s.ids()
	be := binary.BigEndian
	p := make([]byte, 0, snapshotHeader+4+len(ids)*(snapshotEntrySize+1+window*appendixBatchSize)+appendixHeader)
	p = be.AppendUint16(p, snapshotVersion)
	p = be.AppendUint32(p, 0) // the CRC comes last
	p = be.AppendUint32(p, uint32(len(ids)))
	for _, id := range ids {
		pr := s.byID[id]
		last := batch{lastSeq: -1, lastOffset: -1}
		if pr.n > 0 {
			last = *pr.last()
		}
		p = be.AppendUint64(p, uint64(id))
		p = be.AppendUint16(p, uint16(pr.epoch))
		p = be.AppendUint32(p, uint32(last.lastSeq))
		p = be.AppendUint64(p, uint64(last.lastOffset))
		p = be.AppendUint32(p, uint32(last.delta))
		p = be.AppendUint64(p, uint64(pr.lastTimestamp))
		p = be.AppendUint32(p, uint32(pr.coordinatorEpoch))
		p = be.AppendUint64(p, uint64(pr.txnStart))
	}
	p = be.AppendUint32(p, appendixMagic)
	p = be.AppendUint64(p, uint64(s.lastOffset))
	for _, id := range ids {
		pr := s.byID[id]
		p = append(p, byte(pr.n))
		for _, b := range pr.batches[:pr.n] {
			p = be.AppendUint32(p, uint32(b.lastSeq))
			p = be.AppendUint64(p, uint64(b.lastOffset))
			p = be.AppendUint32(p, uint32(b.delta))
			p = be.AppendUint64(p, uint64(b.timestamp))
		}
	}
	if s.txns.MarkerEnd() > 0 {
		p = s.appendMarkers(p, ids)
	}
	be.PutUint32(p[2:], crc32.Checksum(p[snapshotHeader:], castagnoli))
	return p
}

// appendMarkers appends the second appendix. Without the holds on the last stable offset that it stores, a
// restart would expose transactions whose markers are not committed.
func (s *State) appendMarkers(p []byte, ids []int64) []byte {
	be := binary.BigEndian
	p = be.AppendUint32(p, markersMagic)
	p = be.AppendUint64(p, uint64(s.txns.MarkerEnd()))
	for _, id := range ids {
		p = be.AppendUint64(p, uint64(s.byID[id].marker))
	}
	holds := s.txns.copyHolds()
	p = be.AppendUint32(p, uint32(len(holds)))
	for _, h := range holds {
		p = be.AppendUint64(p, uint64(h.first))
		p = be.AppendUint64(p, uint64(h.marker))
	}
	return p
}

// Decode reads a snapshot; one that Kafka wrote has no appendix.
func Decode(p []byte) (*State, error) {
	be := binary.BigEndian
	if len(p) < snapshotHeader+4 {
		return nil, fmt.Errorf("producer snapshot is too short: %d bytes", len(p))
	}
	if v := be.Uint16(p); v != snapshotVersion {
		return nil, fmt.Errorf("producer snapshot: unsupported version %d, expected %d", v, snapshotVersion)
	}
	if crc, want := crc32.Checksum(p[snapshotHeader:], castagnoli), be.Uint32(p[2:]); crc != want {
		return nil, fmt.Errorf("producer snapshot: CRC-32C is %08x, but the header has %08x", crc, want)
	}
	n := int(int32(be.Uint32(p[snapshotHeader:])))
	p = p[snapshotHeader+4:]
	if n < 0 || n > len(p)/snapshotEntrySize {
		return nil, fmt.Errorf("producer snapshot: %d entries do not match its size of %d bytes", n, len(p))
	}
	s := New()
	order := make([]*producer, n)
	for i := range n {
		e := p[i*snapshotEntrySize:]
		pr := &producer{
			epoch:            int16(be.Uint16(e[8:])),
			lastTimestamp:    int64(be.Uint64(e[26:])),
			coordinatorEpoch: int32(be.Uint32(e[34:])),
			txnStart:         int64(be.Uint64(e[38:])),
			marker:           -1,
			epochMarker:      -1,
		}
		if offset := int64(be.Uint64(e[14:])); offset >= 0 {
			pr.batches[0] = batch{lastSeq: int32(be.Uint32(e[10:])), lastOffset: offset, delta: int32(be.Uint32(e[22:])), timestamp: pr.lastTimestamp}
			pr.n = 1
			s.lastOffset = max(s.lastOffset, offset)
		}
		s.byID[int64(be.Uint64(e))], order[i] = pr, pr
	}
	if err := s.decodeAppendix(p[n*snapshotEntrySize:], order); err != nil {
		return nil, err
	}
	t := s.txns // not shared yet
	for _, pr := range s.byID {
		if pr.txnStart >= 0 {
			t.open = append(t.open, openTxn{first: pr.txnStart})
		}
	}
	slices.SortFunc(t.open, func(a, b openTxn) int { return cmp.Compare(a.first, b.first) })
	t.publishLocked()
	return s, nil
}

// decodeAppendix reads the batches of the producers, in the order of the entries.
func (s *State) decodeAppendix(p []byte, order []*producer) error {
	be := binary.BigEndian
	if len(p) < appendixHeader || be.Uint32(p) != appendixMagic {
		return nil
	}
	s.lastOffset = int64(be.Uint64(p[4:]))
	p = p[appendixHeader:]
	for _, pr := range order {
		if len(p) < 1 || int(p[0]) > window || len(p) < 1+int(p[0])*appendixBatchSize {
			return errors.New("producer snapshot: the appendix is truncated")
		}
		pr.n = int8(p[0])
		for i := range int(pr.n) {
			b := p[1+i*appendixBatchSize:]
			pr.batches[i] = batch{lastSeq: int32(be.Uint32(b)), lastOffset: int64(be.Uint64(b[4:])), delta: int32(be.Uint32(b[12:])), timestamp: int64(be.Uint64(b[16:]))}
		}
		p = p[1+int(pr.n)*appendixBatchSize:]
	}
	return s.decodeMarkers(p, order)
}

// decodeMarkers reads the second appendix, if there is one.
func (s *State) decodeMarkers(p []byte, order []*producer) error {
	be := binary.BigEndian
	if len(p) < 4 || be.Uint32(p) != markersMagic {
		return nil
	}
	countAt := appendixHeader + 8*len(order)
	if len(p) < countAt+4 || int64(len(p)-countAt-4) < int64(be.Uint32(p[countAt:]))*holdSize {
		return errors.New("producer snapshot: the marker appendix is truncated")
	}
	s.txns.markerEnd.Store(int64(be.Uint64(p[4:])))
	for i, pr := range order {
		pr.marker = int64(be.Uint64(p[appendixHeader+8*i:]))
	}
	for i := range int(be.Uint32(p[countAt:])) {
		h := p[countAt+4+i*holdSize:]
		s.txns.holds = append(s.txns.holds, hold{first: int64(be.Uint64(h)), marker: int64(be.Uint64(h[8:]))})
	}
	return nil
}
