package kraft

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

// batch builds a batch. A string stands for a topic, and a []byte for an encoded record.
func batch(t testing.TB, base int64, epoch int32, data ...any) []byte {
	t.Helper()
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch = base, epoch
	for _, d := range data {
		r := Record{Data: d}
		switch d := d.(type) {
		case []byte:
			b.Add(0, nil, d)
			continue
		case string:
			r.Data = Topic{d, UUID{d[0]}}
		}
		key, value, err := r.Encode()
		check(t, err)
		b.Control = r.IsControl()
		b.Add(0, key, value)
	}
	p, err := b.Build()
	check(t, err)
	return p
}

func topicNames(m *Image) string { return strings.Join(slices.Sorted(maps.Keys(m.TopicIDs)), "") }

func flip(p []byte, at int) []byte {
	p = slices.Clone(p)
	p[at] ^= 1
	return p
}

func TestReplayFiles(t *testing.T) {
	a, b, c := batch(t, 0, 1, "a"), batch(t, 1, 1, "b"), batch(t, 2, 1, "c")
	snapshot := func(name string, data any) File {
		return file(name, batch(t, 0, 1, SnapshotHeader{}), batch(t, 1, 1, data), batch(t, 2, 1, SnapshotFooter{}))
	}
	log, x, y := file("0.log", a, b, c), snapshot("1-1.checkpoint", "x"), snapshot("2-1.checkpoint", "y")
	footless := file("2-1.checkpoint", batch(t, 0, 1, SnapshotHeader{}), b)
	for name, c := range map[string]struct {
		files  []File
		topics string
		err    error
	}{
		"no files":                      {nil, "", nil},
		"segments":                      {[]File{file("2.log", c), file("0.log", a, b), file("3.log")}, "abc", nil},
		"newest snapshot":               {[]File{y, x, log}, "cy", nil},
		"partial snapshot":              {[]File{x, snapshot("2-1.checkpoint.part", "y"), log}, "bcx", nil},
		"snapshot without a footer":     {[]File{x, footless, log}, "bcx", nil},
		"bootstrap snapshot":            {[]File{snapshot("0-0.checkpoint", "x"), log}, "abc", nil},
		"snapshot inside a batch":       {[]File{x, file("0.log", batch(t, 0, 1, "a", "b"))}, "bx", nil},
		"snapshot beyond the log":       {[]File{y, file("0.log", a)}, "y", nil},
		"divergent log":                 {[]File{snapshot("1-2.checkpoint", "x"), log}, "x", nil},
		"preallocated segment":          {[]File{file("0.log", a, make([]byte, 200))}, "a", nil},
		"corruption below the snapshot": {[]File{y, file("0.log", a, flip(b, 70), c)}, "cy", nil},
		"corruption before a batch":     {[]File{file("0.log", a, flip(b, 70), c)}, "", ErrIncomplete},
		"corrupt length":                {[]File{file("0.log", a, flip(b, 9), c)}, "", ErrIncomplete},
		"corrupt offset":                {[]File{x, file("0.log", a, flip(b, 7))}, "", ErrIncomplete},
		"falling epoch":                 {[]File{file("0.log", a, flip(b, 15))}, "", ErrInconsistent},
		"raised last epoch":             {[]File{file("0.log", a, flip(b, 14))}, "", ErrInconsistent},
		"election":                      {[]File{file("0.log", a, batch(t, 1, 2, LeaderChange{}), batch(t, 2, 2, "c"))}, "ac", nil},
		"torn earlier segment":          {[]File{file("0.log", a, b[:70]), file("2.log", c)}, "", ErrIncomplete},
		"missing segment":               {[]File{x, file("2.log", c)}, "", ErrIncomplete},
		"gap before an empty segment":   {[]File{x, file("2.log")}, "", ErrIncomplete},
		"gap before a torn segment":     {[]File{x, file("2.log", c[:70])}, "", ErrIncomplete},
		"irreplaceable snapshot":        {[]File{x, footless}, "", ErrIncomplete},
		"unknown type":                  {[]File{file("0.log", batch(t, 0, 1, []byte{1, 99, 0, 0}))}, "", ErrUnknownType},
		"unknown version in a snapshot": {[]File{snapshot("1-1.checkpoint", []byte{1, 20, 9, 0}), log}, "", ErrUnknownVersion},
	} {
		got, err := Replay(c.files)
		if wantError(t, name, c.err, err); err == nil {
			equal(t, name, c.topics, topicNames(got.Image))
		}
	}
}

func TestReplayOmitsATornBatch(t *testing.T) {
	first, torn := batch(t, 0, 1, "a"), batch(t, 1, 2, "b", "c")
	for size := range torn {
		got, err := Replay([]File{file("0.log", first, torn[:size])})
		check(t, err)
		equal(t, "log", &Log{Image: imageOf(t, Topic{"a", UUID{'a'}}), End: Position{1, 1}, TornBytes: int64(size)}, got)
	}
}

func TestReplayTransactions(t *testing.T) {
	begin, end, abort := BeginTransaction{}, EndTransaction{}, AbortTransaction{}
	replay := func(data ...any) (*Log, error) {
		var files []File
		for i, d := range data {
			files = append(files, file(fmt.Sprint(i, ".log"), batch(t, int64(i), 1, d)))
		}
		return Replay(files)
	}
	got, err := replay(begin, "a", end, begin, "b", QuorumVersion{1}, abort, "c", begin, "d", end, begin, "e", "f")
	check(t, err)
	equal(t, "topics", "acd", topicNames(got.Image))
	equal(t, "control record in an aborted transaction", 1, got.Image.KRaftVersion)
	equal(t, "unfinished records", 2, got.UnfinishedRecords)
	equal(t, "end", Position{14, 1}, got.End)

	for _, data := range [][]any{{end}, {abort}, {begin, begin}, {begin, "a", "a", end}} {
		_, err := replay(data...)
		wantError(t, fmt.Sprintf("%#v", data), ErrInconsistent, err)
	}
}

// largeLog creates partitions, and changes each one in a separate batch.
func largeLog(t testing.TB, partitions, perTopic int) []File {
	var log []byte
	var id UUID
	next := int64(0)
	add := func(data any) {
		log = append(log, batch(t, next, 1, data)...)
		next++
	}
	for i := range partitions {
		index := int32(i % perTopic)
		if index == 0 {
			copy(id[:], fmt.Sprint(i))
			add(Topic{fmt.Sprint(i), id})
		}
		add(Partition{PartitionID: index, TopicID: id, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}, Leader: 1})
		add(PartitionChange{PartitionID: index, TopicID: id, ISR: []int32{2, 3}, Leader: 2})
	}
	return []File{file("0.log", log)}
}

// TestReplayScalesLinearly compares allocations, which do not depend on the machine. BenchmarkReplay measures time.
func TestReplayScalesLinearly(t *testing.T) {
	if testing.Short() {
		t.Skip("replays 50,000 partitions")
	}
	for _, perTopic := range []int{1, 50_000} {
		cost := func(partitions int) uint64 {
			files := largeLog(t, partitions, perTopic)
			return alloctest.Bytes(func() {
				log, err := Replay(files)
				check(t, err)
				equal(t, "records", 2+max(1, partitions/perTopic)+partitions, len(log.Image.Snapshot(0)))
			})
		}
		if small, large := cost(5_000), cost(50_000); large > 15*small {
			t.Errorf("%d per topic: 5,000 partitions allocate %d bytes, and 50,000 allocate %d", perTopic, small, large)
		}
	}
}

func BenchmarkReplay(b *testing.B) {
	for _, partitions := range []int{5_000, 50_000} {
		b.Run(fmt.Sprint(partitions), func(b *testing.B) {
			files := largeLog(b, partitions, 50)
			for b.Loop() {
				_, err := Replay(files)
				check(b, err)
			}
		})
	}
}
