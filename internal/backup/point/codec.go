package point

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// The first bytes of a root, and of an index or a base.
const (
	RootMagic  = "CHRNBKPT"
	IndexMagic = "CHRNBKIX"
)

// MaxSize bounds an object other than a data object, both compressed and uncompressed.
const MaxSize = 1 << 30

const format = 1

var (
	// ErrCorrupt marks bytes that no version has written.
	ErrCorrupt = errors.New("corrupt restore point")
	// ErrNewer marks a point that this version cannot read.
	ErrNewer = errors.New("the restore point was written by a newer version")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func seal(magic string, m proto.Message) ([]byte, error) {
	body, err := proto.Marshal(m)
	if err != nil {
		return nil, err
	}
	if s2.MaxEncodedLen(len(body)) > MaxSize-len(magic)-1-crc32.Size {
		return nil, fmt.Errorf("the index of the restore point has %d bytes, and the limit is %d", len(body), MaxSize)
	}
	p := append(append([]byte(magic), format), s2.EncodeSnappy(nil, body)...)
	return binary.BigEndian.AppendUint32(p, crc32.Checksum(p, castagnoli)), nil
}

func unseal(magic string, p []byte, m proto.Message) error {
	end := len(p) - crc32.Size
	switch {
	case end <= len(magic) || string(p[:len(magic)]) != magic:
		return fmt.Errorf("%w: the object is truncated or has another format", ErrCorrupt)
	case crc32.Checksum(p[:end], castagnoli) != binary.BigEndian.Uint32(p[end:]):
		return fmt.Errorf("%w: the checksum does not match (computed %08x)", ErrCorrupt, crc32.Checksum(p[:end], castagnoli))
	case p[len(magic)] != format:
		return fmt.Errorf("%w: it has format %d, and this release reads format %d; upgrade Chronik", ErrNewer, p[len(magic)], format)
	}
	compressed := p[len(magic)+1 : end]
	const greatestRatio = 22 // of Snappy: three bytes copy 64
	if n, err := s2.DecodedLen(compressed); err != nil || n > MaxSize || n/greatestRatio > len(compressed) {
		return fmt.Errorf("%w: invalid length", ErrCorrupt)
	}
	body, err := s2.Decode(nil, compressed)
	if err == nil {
		err = proto.Unmarshal(body, m)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

// Encode returns the stored form of the root.
func (r Root) Encode() ([]byte, error) {
	return seal(RootMagic, &backupv1.Root{
		Point: r.Message(), Topics: r.Topics, Partitions: r.Partitions, Stale: r.Stale, Bytes: r.Bytes, Borrows: r.Borrows,
		Writer: r.Writer.message(),
	})
}

// DecodeRoot is the inverse of Root.Encode.
func DecodeRoot(p []byte) (Root, error) {
	m := &backupv1.Root{}
	if err := unseal(RootMagic, p, m); err != nil {
		return Root{}, err
	}
	return Root{
		BackupPoint: metadata.BackupPointOf(m.GetPoint()), Topics: m.GetTopics(), Partitions: m.GetPartitions(),
		Stale: m.GetStale(), Bytes: m.GetBytes(), Borrows: m.GetBorrows(), Writer: writerOf(m.GetWriter()),
	}, nil
}

// Base is a stored list of extents that indexes refer to. The zero value is no base.
type Base struct {
	Name Name
	// Index has only the identities and chains of the logs.
	Index Index
}

// NewBase returns a base with the current chains of an index. Later changes of the index do not affect it.
func NewBase(name Name, x *Index) *Base {
	b := &Base{Name: name}
	for _, l := range x.Logs {
		chain := Chain{Position: l.Chain.Position, Extents: slices.Clip(l.Chain.Extents)}
		b.Index.Logs = append(b.Index.Logs, &Log{Topic: l.Topic, Index: l.Index, Chain: chain})
	}
	return b
}

func (b *Base) extents(l *Log) []Extent {
	if known := b.Index.Log(l.Topic, l.Index); known != nil {
		return known.Chain.Extents
	}
	return nil
}

// Encode returns the stored form of the index, and how many extents it lists because the base lacks them.
func (x *Index) Encode(base *Base) (p []byte, listed int, err error) {
	m := &backupv1.Index{Metadata: x.Metadata}
	if base.Name != (Name{}) {
		m.Base = &backupv1.Name{Sequence: base.Name.Sequence, Nonce: base.Name.Nonce}
	}
	for _, l := range x.Logs {
		if err := l.check(); err != nil {
			return nil, 0, fmt.Errorf("partition %d of topic %s: %w", l.Index, metadata.FormatID(l.Topic), err)
		}
		entry := &backupv1.Log{
			TopicId: l.Topic[:], Index: l.Index, Start: l.Start, End: l.End, LastEpoch: l.LastEpoch, Stale: l.Stale,
			Excluded: l.Excluded, Borrows: l.Borrows, Outdated: l.Outdated, Chain: l.Chain.message(base.extents(l)),
			TierLenders: l.TierLenders,
		}
		if l.Tier != (metadata.TierPointer{}) {
			entry.Tier = l.Tier.Message()
		}
		for _, e := range l.TierEpochs {
			entry.TierEpochs = append(entry.TierEpochs, &backupv1.Epoch{Epoch: e.Epoch, Start: e.Start})
		}
		if l.Next != nil {
			entry.Next = l.Next.message(base.extents(l))
		}
		m.Logs, listed = append(m.Logs, entry), listed+len(entry.GetChain().GetExtents())
	}
	p, err = seal(IndexMagic, m)
	return p, listed, err
}

func (c *Chain) message(known []Extent) *backupv1.Chain {
	m := &backupv1.Chain{Position: c.Message(), CompactedAt: c.CompactedAt, TrimmedAt: c.TrimmedAt, Tracked: c.Tracked}
	rest := c.Extents
	if len(rest) > 0 {
		common := above(known, rest[0].Start)
		m.Skipped = uint32(len(known) - len(common))
		for len(rest) > 0 && len(common) > 0 && rest[0] == common[0] {
			rest, common, m.Inherited = rest[1:], common[1:], m.Inherited+1
		}
	}
	for _, e := range rest {
		m.Extents = append(m.Extents, e.Message())
	}
	return m
}

// DecodeIndex is the inverse of Index.Encode. It calls load if the index refers to a base.
func DecodeIndex(p []byte, load func(Name) (*Base, error)) (x *Index, base *Base, err error) {
	m := &backupv1.Index{}
	if err := unseal(IndexMagic, p, m); err != nil {
		return nil, nil, err
	}
	x, base = &Index{Metadata: m.GetMetadata()}, &Base{}
	if name := m.GetBase(); name != nil {
		if base, err = load(Name{name.GetSequence(), name.GetNonce()}); err != nil {
			return nil, nil, err
		}
	}
	for i, entry := range m.GetLogs() {
		l, err := logOf(entry, base)
		if err == nil && i > 0 && CompareLogs(x.Logs[i-1], l) >= 0 {
			err = errors.New("it is out of order")
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%w: log %d: %w", ErrCorrupt, i, err)
		}
		x.Logs = append(x.Logs, l)
	}
	return x, base, nil
}

// Encode returns the stored form of the base.
func (b *Base) Encode() ([]byte, error) {
	p, _, err := b.Index.Encode(&Base{})
	return p, err
}

// DecodeBase is the inverse of Base.Encode.
func DecodeBase(name Name, p []byte) (*Base, error) {
	x, _, err := DecodeIndex(p, func(Name) (*Base, error) { return nil, fmt.Errorf("%w: a base refers to another one", ErrCorrupt) })
	if err != nil {
		return nil, err
	}
	return &Base{Name: name, Index: *x}, nil
}

func logOf(m *backupv1.Log, base *Base) (l *Log, err error) {
	if len(m.GetTopicId()) != len(metadata.ID{}) {
		return nil, errors.New("invalid topic id")
	}
	l = &Log{
		Topic: metadata.ID(m.GetTopicId()), Index: m.GetIndex(), Start: m.GetStart(), End: m.GetEnd(), LastEpoch: m.GetLastEpoch(),
		Tier: metadata.TierPointerOf(m.GetTier()), Stale: m.GetStale(), Excluded: m.GetExcluded(), Borrows: m.GetBorrows(), Outdated: m.GetOutdated(),
		TierLenders: m.GetTierLenders(),
	}
	for _, e := range m.GetTierEpochs() {
		l.TierEpochs = append(l.TierEpochs, manifest.Epoch{Epoch: e.GetEpoch(), Start: e.GetStart()})
	}
	if l.Chain, err = chainOf(m.GetChain(), base.extents(l)); err != nil {
		return nil, err
	}
	if m.GetNext() != nil {
		next, err := chainOf(m.GetNext(), base.extents(l))
		if err != nil {
			return nil, err
		}
		l.Next = &next
	}
	return l, l.check()
}

func chainOf(m *backupv1.Chain, known []Extent) (Chain, error) {
	from := int64(m.GetSkipped())
	to := from + int64(m.GetInherited())
	if to > int64(len(known)) {
		return Chain{}, errors.New("the base lacks its extents")
	}
	c := Chain{Position: PositionOf(m.GetPosition()), CompactedAt: m.GetCompactedAt(), TrimmedAt: m.GetTrimmedAt(), Tracked: m.GetTracked()}
	if to > from {
		c.Extents = slices.Clip(known[from:to])
	}
	for _, e := range m.GetExtents() {
		c.Extents = append(c.Extents, ExtentOf(e))
	}
	return c, nil
}

// Message returns the position in the form of indexes and calls.
func (p Position) Message() *backupv1.Position {
	return &backupv1.Position{
		Start: p.Start, End: p.End, LastEpoch: p.LastEpoch, Purged: p.Purged, PurgedEpoch: p.PurgedEpoch, Cleaned: p.Cleaned,
	}
}

// PositionOf is the inverse of Position.Message.
func PositionOf(m *backupv1.Position) Position {
	return Position{
		Start: m.GetStart(), End: m.GetEnd(), LastEpoch: m.GetLastEpoch(),
		Purged: m.GetPurged(), PurgedEpoch: m.GetPurgedEpoch(), Cleaned: m.GetCleaned(),
	}
}

// Message returns the extent in the form of indexes and calls.
func (e Extent) Message() *backupv1.Extent {
	return &backupv1.Extent{
		Sequence: e.Object.Sequence, Nonce: e.Object.Nonce, Pos: e.Pos, Size: e.Size, FooterSize: e.FooterSize,
		Start: e.Start, End: e.End, LastEpoch: e.LastEpoch, PackedAt: e.PackedAt,
	}
}

// ExtentOf is the inverse of Extent.Message.
func ExtentOf(m *backupv1.Extent) Extent {
	return Extent{
		Object: Name{m.GetSequence(), m.GetNonce()}, Pos: m.GetPos(), Size: m.GetSize(), FooterSize: m.GetFooterSize(),
		Start: m.GetStart(), End: m.GetEnd(), LastEpoch: m.GetLastEpoch(), PackedAt: m.GetPackedAt(),
	}
}
