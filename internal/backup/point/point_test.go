package point

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func chain(from, to int64) Chain {
	c := Chain{Position: Position{Start: from, End: to, LastEpoch: 2, Purged: 1, PurgedEpoch: 1, Cleaned: 3}, CompactedAt: 4, TrimmedAt: 5}
	for i := from; i < to; i++ {
		c.Extents = append(c.Extents, Extent{Object: Name{i + 1, 7}, Pos: 3, Size: 100, FooterSize: 40, Start: i, End: i + 1, LastEpoch: 2, PackedAt: 9})
	}
	return c
}

func sample(from, to int64) *Index {
	return &Index{Metadata: []byte("image"), Logs: []*Log{
		{Topic: metadata.ID{1}, Start: from, End: to, LastEpoch: 2, Chain: chain(from, to), Next: new(chain(from, from+1))},
		{Topic: metadata.ID{1}, Index: 1, Start: 4, End: 4, Excluded: true, Stale: true},
	}}
}

func TestAnIndexListsOnlyWhatItsBaseLacks(t *testing.T) {
	stored, err := NewBase(Name{5, 6}, sample(0, 10)).Encode()
	if err != nil {
		t.Fatal(err)
	}
	load := func(name Name) (*Base, error) { return DecodeBase(name, stored) }
	base, _ := load(Name{5, 6})
	want := sample(3, 12)
	p, listed, err := want.Encode(base)
	if err != nil || listed != 2 {
		t.Fatalf("listed %d extents, want 2: %v", listed, err)
	}
	got, gotBase, err := DecodeIndex(p, load)
	if err != nil || !reflect.DeepEqual(got, want) || gotBase.Name != base.Name {
		t.Fatalf("decoded %+v, want %+v: %v", got, want, err)
	}
}

func TestDamageAndNewerFormatsAreDistinguished(t *testing.T) {
	p, err := Root{BackupPoint: metadata.BackupPoint{Cluster: "c", ID: 1}, Bytes: 5}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	for i := range p {
		flipped := slices.Clone(p)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, p[:i]} {
			if _, err := DecodeRoot(damaged); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("damage at byte %d: %v", i, err)
			}
		}
	}
	if _, err := DecodeRoot(sealed(RootMagic, format+1, nil)); !errors.Is(err, ErrNewer) {
		t.Fatal(err)
	}
}

func sealed(magic string, format byte, body []byte) []byte {
	p := append(append([]byte(magic), format), s2.EncodeSnappy(nil, body)...)
	return binary.BigEndian.AppendUint32(p, crc32.Checksum(p, castagnoli))
}

// FuzzDecode also seals its input, so that it gets past the checksum.
func FuzzDecode(f *testing.F) {
	base := NewBase(Name{1, 1}, sample(0, 4))
	p, _, err := sample(2, 6).Encode(base)
	if err != nil {
		f.Fatal(err)
	}
	body, _ := s2.Decode(nil, p[len(IndexMagic)+1:len(p)-crc32.Size])
	f.Add(p)
	f.Add(body)
	f.Fuzz(func(t *testing.T, input []byte) {
		_, _ = DecodeRoot(sealed(RootMagic, format, input))
		for _, p := range [][]byte{input, sealed(IndexMagic, format, input)} {
			_, _ = DecodeBase(Name{}, p)
			x, _, err := DecodeIndex(p, func(Name) (*Base, error) { return base, nil })
			if err != nil {
				continue
			}
			x.Root(metadata.BackupPoint{})
			if _, _, err := x.Encode(base); err != nil {
				t.Fatalf("cannot encode a decoded index: %v", err)
			}
		}
	})
}

func FuzzParseKeys(f *testing.F) {
	const cluster = "a/b"
	f.Add(RootKey(metadata.BackupPoint{Cluster: cluster, ID: 3, Time: 4, Nonce: 5, Partial: true}))
	f.Add(Name{3, 4}.Key(cluster, KindBase))
	f.Add(ClusterKey(cluster))
	f.Fuzz(func(t *testing.T, key string) {
		p, isRoot := ParseRootKey(cluster, key)
		name, kind, isObject := ParseKey(cluster, key)
		marked, isMarker := ParseClusterKey(key)
		if isRoot && RootKey(p) != key || isObject && name.Key(cluster, kind) != key || isMarker && ClusterKey(marked) != key {
			t.Fatalf("%q does not round-trip", key)
		}
		_, _ = ParseSelector(key)
	})
}

// points returns a point for each age, the oldest first. A negative age stands for a partial point.
func points(now int64, ages ...time.Duration) (list []metadata.BackupPoint) {
	for i, age := range ages {
		list = append(list, metadata.BackupPoint{ID: int64(i + 1), Time: now - age.Abs().Milliseconds(), Partial: age < 0})
	}
	return list
}

func ids(points []metadata.BackupPoint) (list []int64) {
	for _, p := range points {
		list = append(list, p.ID)
	}
	return list
}

func TestExpiry(t *testing.T) {
	const h, m, week = time.Hour, time.Minute, 7 * 24 * time.Hour
	now := (1000 * h).Milliseconds()
	for _, c := range []struct {
		name    string
		ages    []time.Duration
		expired []int64
	}{
		{"all of the last day remain", []time.Duration{24 * h, 24*h - m, 2 * m, m}, nil},
		{"older ones are thinned", []time.Duration{31 * h, 31*h - m, 30*h + m, 30 * h, m}, []int64{2, 3}},
		{"an hour prefers a complete point", []time.Duration{-31 * h, 31*h - m, 31*h - 2*m, m}, []int64{1, 3}},
		{"retention", []time.Duration{week + h, week, m}, []int64{1}},
		{"the newest complete point remains", []time.Duration{4 * week, 3 * week, -2 * week, -week - h}, []int64{1, 3}},
	} {
		if got := ids(Expired(points(now, c.ages...), now, week)); !slices.Equal(got, c.expired) {
			t.Errorf("%s: points %v expire, want %v", c.name, got, c.expired)
		}
	}
}

func TestSelection(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 500e6, time.UTC).UnixMilli()
	list := points(now, 2*time.Hour, time.Hour, -time.Minute)
	for _, c := range []struct {
		text    string
		partial bool
		want    []int64
		err     error
	}{
		{"", false, []int64{2, 1}, nil},
		{"", true, []int64{3, 2, 1}, nil},
		{" 1 ", false, []int64{1}, nil},
		{"3", false, nil, ErrPartial},
		{"4", true, nil, ErrUnknown},
		{FormatTime(list[1]), false, []int64{2, 1}, nil},
		{"2026-03-01 12:30+02:00", false, []int64{1}, nil},
		{"2026-03-01 10:30:00 UTC", false, []int64{1}, nil},
		{"2026-03-01T12:30:00+0200", false, []int64{1}, nil},
		{"2026-03-01T12:30:00 +02:00", false, []int64{1}, nil},
		{"2026-03-01 05:30 -05", false, []int64{1}, nil},
		{"2026-02-28t00:00:00z", false, nil, ErrUnknown},
	} {
		s, err := ParseSelector(c.text)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.Candidates(list, c.partial); !slices.Equal(ids(got), c.want) || !errors.Is(err, c.err) {
			t.Errorf("%q selects %v, %v; want %v, %v", c.text, ids(got), err, c.want, c.err)
		}
	}
	for _, text := range []string{"0", "-1", "2026-03-01T12:00:00", "yesterday", "2026-03-01 12:00 CST", "2026-03-01 12:00 UTC+2"} {
		if _, err := ParseSelector(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
