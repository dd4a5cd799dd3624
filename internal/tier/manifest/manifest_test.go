package manifest

import (
	"errors"
	"hash/crc32"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

func objects(from, to int64) (list []Object) {
	for i := from; i < to; i++ {
		list = append(list, Object{
			Name:   metadata.ObjectName{Cluster: "c", Version: i, Epoch: 3, Nonce: math.MaxUint64 - uint64(i)},
			Extent: Extent{Start: 10 * i, End: 10*i + 10, Bytes: 90, MaxTimestamp: i}, Size: 100, IndexSize: 10, RetainFrom: i + 1,
		})
	}
	return list
}

func sample() *Root {
	return &Root{
		Start: 5, RetainFrom: 6, Original: "o", BorrowedStart: 10, BorrowedEnd: 40,
		Pages:  []Page{NewPage(metadata.ObjectName{Cluster: "o"}, objects(0, 2)), NewPage(metadata.ObjectName{}, objects(2, 4))},
		Tail:   objects(4, 6),
		Epochs: []Epoch{{1, 0}, {3, 30}}, Producers: []byte("state"), Aborted: []record.AbortedTxn{{ProducerID: 7, First: 55}},
	}
}

func loadSample(p Page) ([]Object, error) {
	return DecodePage(EncodePage(objects(p.Start/10, p.End/10)))
}

func TestRootRoundTripAndCorruption(t *testing.T) {
	encoded := sample().Encode()
	if got, err := DecodeRoot(encoded); err != nil || !reflect.DeepEqual(got, sample()) {
		t.Fatalf("decoded %+v, error %v", got, err)
	}
	gap := sample()
	gap.Tail = gap.Tail[1:]
	invalid := [][]byte{gap.Encode(), EncodePage(nil)}
	for i := range encoded {
		flipped := slices.Clone(encoded)
		flipped[i] ^= 1
		invalid = append(invalid, flipped, encoded[:i])
	}
	for _, b := range invalid {
		if _, err := DecodeRoot(b); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%x: %v", b, err)
		}
	}
	newer := append(encoder(RootMagic), format+1)
	if _, err := DecodeRoot(newer.sealed()); !errors.Is(err, ErrNewer) {
		t.Errorf("a newer format: %v", err)
	}
}

func TestCutTrimAndAppend(t *testing.T) {
	r := sample()
	if err := r.Cut(30, loadSample); err != nil {
		t.Fatal(err)
	}
	r.Trim(15)
	r.Append(objects(3, 5), []Epoch{{1, 0}, {2, 20}, {4, 28}, {5, 45}, {6, 50}})
	var got []Object
	for o, err := range r.Objects(Above(r.Start), loadSample) {
		if got = append(got, o); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(got, objects(1, 5)) || !slices.Equal(r.Epochs, []Epoch{{1, 0}, {4, 30}, {5, 45}}) || r.BorrowedEnd != 30 {
		t.Errorf("root %+v with the objects %+v", r, got)
	}
	for _, err := range r.Objects(Above(0), func(Page) ([]Object, error) { return objects(2, 4), nil }) {
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("a wrong page: %v", err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, b := range [][]byte{sample().Encode(), EncodePage(objects(0, 2))} {
		f.Add(b[:len(b)-crc32.Size])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		b = new(encoder(slices.Clone(b))).sealed()
		if r, err := DecodeRoot(b); err == nil {
			if again, err := DecodeRoot(r.Encode()); !reflect.DeepEqual(again, r) {
				t.Errorf("%+v became %+v, error %v", r, again, err)
			}
		}
		if page, err := DecodePage(b); err == nil {
			if again, err := DecodePage(EncodePage(page)); !slices.Equal(again, page) {
				t.Errorf("%+v became %+v, error %v", page, again, err)
			}
		}
	})
}

func FuzzParseKey(f *testing.F) {
	f.Add("q1Sh9JPfTEuYkX3n0bVwZg", uint32(7), ".tmp")
	f.Add("../my cluster", uint32(0), "/x")
	f.Fuzz(func(t *testing.T, cluster string, n uint32, suffix string) {
		p := Partition{Topic: metadata.ID{byte(n)}, Index: int32(n / 2)}
		name := metadata.ObjectName{Cluster: cluster, Version: int64(n), Epoch: int32(n / 3), Nonce: ^uint64(n)}
		key := p.Key(name, KindPage)
		if gotP, gotName, kind, ok := ParseKey(cluster, key); !ok || gotP != p || gotName != name || kind != KindPage {
			t.Errorf("%s: %v %v %v %t", key, gotP, gotName, kind, ok)
		}
		_, _, _, longer := ParseKey(cluster, key+suffix)
		if _, _, _, foreign := ParseKey(cluster+suffix, key); (longer || foreign) && suffix != "" {
			t.Errorf("%s is accepted with %q", key, suffix)
		}
	})
}
