package compaction

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

// log is a log in memory, which the tests compact again and again.
type log struct {
	t       *testing.T
	batches []record.Batch
	commits map[int64]bool // by the offset of the marker
	end     int64
}

func (l *log) add(b *record.Builder) {
	l.t.Helper()
	batch, err := b.Build()
	if err != nil {
		l.t.Fatal(err)
	}
	batch.SetBaseOffset(l.end)
	l.batches, l.end = append(l.batches, batch), batch.LastOffset()+1
}

// put adds a batch of records "key=value", of which one without a value is a tombstone. With a producer it is of a transaction.
func (l *log) put(producer int64, records ...string) {
	l.t.Helper()
	b := record.NewBuilder()
	if producer > 0 {
		b.ProducerID, b.BaseSequence, b.Transactional = producer, 0, true
	}
	for _, r := range records {
		key, value, there := strings.Cut(r, "=")
		if there {
			b.Add(1, []byte(key), []byte(value))
		} else {
			b.Add(1, []byte(key), nil)
		}
	}
	l.add(b)
}

// endTransaction adds the marker of a transaction.
func (l *log) endTransaction(producer int64, commit bool) {
	l.t.Helper()
	l.commits[l.end] = commit
	b := record.NewBuilder()
	b.ProducerID, b.Transactional, b.Control = producer, true, true
	b.Add(1, []byte{0, 0, 0, 0}, []byte{0, 0, 0, 0, 0, 1})
	l.add(b)
}

// compact does a pass whose dirty part begins at from, and returns what is left as "offset key=value ...".
func (l *log) compact(from int64, o Options) (*Pass, string) {
	l.t.Helper()
	o.From, o.To = from, l.end
	if o.MapBytes == 0 {
		o.MapBytes = 1 << 20
	}
	o.PurgeBelow = cmp.Or(o.PurgeBelow, math.MaxInt64)
	o.LoadFactor, o.Needed = .9, func(record.Batch) bool { return false }
	p := New(o)
	for _, b := range l.batches {
		switch {
		case b.LastOffset() < from:
		case b.IsControl():
			p.EndTransaction(b, !l.commits[b.BaseOffset()])
		default:
			p.Scan(b)
		}
	}
	for _, b := range l.batches {
		if full, err := p.Learn(b); err != nil {
			l.t.Fatal(err)
		} else if full {
			break
		}
	}
	var left []record.Batch
	var text []string
	for _, b := range l.batches {
		n, _, err := p.Append(nil, b, false)
		if err != nil {
			l.t.Fatal(err)
		}
		if len(n) == 0 {
			continue
		}
		left = append(left, n)
		for r, err := range left[len(left)-1].Records(1 << 20) {
			if err != nil {
				l.t.Fatal(err)
			}
			one := fmt.Sprintf("%d %s", b.BaseOffset()+int64(r.OffsetDelta), r.Key)
			if b.IsControl() {
				one = fmt.Sprintf("%d marker", b.BaseOffset())
			} else if r.Value != nil {
				one += "=" + string(r.Value)
			}
			text = append(text, one)
		}
	}
	l.batches = left
	return p, strings.Join(text, ", ")
}

func TestTheLastOfEachKeyIsLeft(t *testing.T) {
	l := &log{t: t, commits: map[int64]bool{}}
	l.put(0, "a=1", "b=1")
	l.put(0, "a=2", "c=1")
	if _, have := l.compact(0, Options{}); have != "1 b=1, 2 a=2, 3 c=1" {
		t.Error(have)
	}
	dirty := l.end
	l.put(0, "b=2")
	if _, have := l.compact(dirty, Options{}); have != "2 a=2, 3 c=1, 4 b=2" {
		t.Error(have)
	}
}

// TestTombstones: a tombstone stays until the time that the first pass has given it.
func TestTombstones(t *testing.T) {
	l := &log{t: t, commits: map[int64]bool{}}
	l.put(0, "a=1")
	l.put(0, "a")
	for _, pass := range []struct {
		from, now int64
		want      string
	}{{0, 1000, "1 a"}, {2, 1099, "1 a"}, {2, 1100, ""}} {
		if _, have := l.compact(pass.from, Options{Now: pass.now, DeleteRetention: 100}); have != pass.want {
			t.Errorf("at %d: %q is left, want %q", pass.now, have, pass.want)
		}
	}
}

// TestTransactions: the records of one that was aborted go, and do not supersede others; a marker goes after them, as a tombstone does.
func TestTransactions(t *testing.T) {
	l := &log{t: t, commits: map[int64]bool{}}
	l.put(0, "a=1", "b=1")
	l.put(7, "a=2")
	l.put(8, "b=2")
	l.endTransaction(7, false)
	l.endTransaction(8, true)
	if _, have := l.compact(0, Options{Now: 1000, DeleteRetention: 100}); have != "0 a=1, 3 b=2, 4 marker, 5 marker" {
		t.Error(have)
	}
	if _, have := l.compact(l.end, Options{Now: 1100, DeleteRetention: 100}); have != "0 a=1, 3 b=2, 5 marker" {
		t.Error(have)
	}
}

// One rule covers tombstones and markers: neither is purged at or above the limit, and Purged reports both.
func TestPurgeLimit(t *testing.T) {
	l := &log{t: t, commits: map[int64]bool{}}
	l.put(0, "a=1", "a")
	l.put(7, "b=1")
	l.endTransaction(7, false)
	l.compact(0, Options{})
	for _, pass := range []struct {
		limit, purged int64
		want          string
	}{{1, 0, "1 a, 3 marker"}, {3, 2, "3 marker"}, {4, 4, ""}} {
		if p, have := l.compact(l.end, Options{PurgeBelow: pass.limit}); have != pass.want || p.Purged() != pass.purged {
			t.Errorf("limit %d: %q is left and Purged is %d, want %q and %d", pass.limit, have, p.Purged(), pass.want, pass.purged)
		}
	}
}

// A follower can fetch a tombstone or a marker with an expired horizon while it still has the dependent data.
func TestAPassNeverPurgesTogetherWithTheData(t *testing.T) {
	for name, x := range map[string]struct {
		fill func(l *log)
		from int64
		want string
	}{
		"tombstone": {func(l *log) { l.put(0, "a=1"); l.put(0, "a") }, 0, "1 a"},
		"marker":    {func(l *log) { l.put(7, "a=1"); l.endTransaction(7, true); l.put(0, "a=2") }, 2, "1 marker, 2 a=2"},
	} {
		l := &log{t: t, commits: map[int64]bool{}}
		x.fill(l)
		data := l.batches[0]
		l.compact(0, Options{})
		l.batches = append([]record.Batch{data}, l.batches...)
		if _, have := l.compact(x.from, Options{}); have != x.want {
			t.Errorf("%s: %q is left, want %q", name, have, x.want)
		}
		if p, _ := l.compact(l.end, Options{}); p.Purged() != 2 {
			t.Errorf("%s: the next pass purged up to %d, want 2", name, p.Purged())
		}
	}
}

// TestAFullMap: the pass ends before the record whose key has no room, and what follows stays.
func TestAFullMap(t *testing.T) {
	l := &log{t: t, commits: map[int64]bool{}}
	l.put(0, "a=1", "b=1", "a=2", "c=1", "a=3", "c=2")
	p, have := l.compact(0, Options{MapBytes: 3 * SlotSize})
	if p.End() != 3 || have != "1 b=1, 2 a=2, 3 c=1, 4 a=3, 5 c=2" {
		t.Errorf("to offset %d: %s", p.End(), have)
	}
	if p, have = l.compact(p.End(), Options{MapBytes: 3 * SlotSize}); p.End() != 6 || have != "1 b=1, 4 a=3, 5 c=2" {
		t.Errorf("to offset %d: %s", p.End(), have)
	}
}
