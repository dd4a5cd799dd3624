package losses

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/record"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// logOf returns a log with one batch for each word: "v" for a record, "-" for a tombstone, "1v" for a record in a
// transaction of producer 1, "1+" and "1!" for its commit and abort markers, "_" for a compacted offset, and "?" for a
// placeholder. "k=v" has the key k. Each read returns two batches and a part of the next.
func logOf(t *testing.T, text string) Log {
	var batches []record.Batch
	for offset, word := range strings.Fields(text) {
		builder := record.NewBuilder()
		if word[0] >= '1' && word[0] <= '9' {
			builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence, builder.Transactional = int64(word[0]-'0'), 0, 0, true
			word = word[1:]
		}
		key := "key"
		if k, v, found := strings.Cut(word, "="); found {
			key, word = k, v
		}
		value := []byte(word)
		if word == "-" {
			value = nil
		}
		builder.Add(1, []byte(key), value)
		b, err := builder.Build()
		switch {
		case err != nil:
			t.Fatal(err)
		case word == "_":
			continue
		case word == "?":
			b = record.Empty(int64(offset), int64(offset), 0)
		case word == "+" || word == "!":
			b = record.NewMarker(builder.ProducerID, 0, record.Marker{Commit: word == "+"}, 1)
		}
		b.SetFrame(int64(offset), 0)
		batches = append(batches, b)
	}
	return func(_ context.Context, offset int64) (content []byte, _ error) {
		count := 0
		for _, b := range batches {
			switch {
			case b.LastOffset() < offset:
			case count == 2:
				return append(content, b[:30]...), nil
			default:
				content, count = append(content, b...), count+1
			}
		}
		return content, nil
	}
}

func length(text string) int64 { return int64(len(strings.Fields(text))) }

// readerOf is logOf for the other cluster. It reports no aborted transactions.
func readerOf(t *testing.T, text string) mirrors.Reader {
	log := logOf(t, text)
	return func(ctx context.Context, offset int64, _ bool) (*adminv1.ReadSourceResponse, error) {
		batches, err := log(ctx, offset)
		return &adminv1.ReadSourceResponse{Batches: batches, HighWatermark: length(text), LastStable: length(text)}, err
	}
}

// partitionOf returns a partition whose logs continue differently after a shared part.
func partitionOf(t *testing.T, shared, here, there string) *Partition {
	cut := length(shared)
	return &Partition{
		Discard: mirrors.Discard{Cut: cut, End: cut + length(here)}, CommitLimit: cut + length(there), Undecided: Open,
		Local: logOf(t, shared+" "+here), ReadOther: readerOf(t, shared+" "+there),
	}
}

func collect(values *string) func(*kgo.Record) error {
	return func(r *kgo.Record) error {
		*values += string(r.Value)
		return nil
	}
}

func TestACommitWithoutItsMarkerIsLost(t *testing.T) {
	p := partitionOf(t, "1a 1! 1b 2c", "1d 2e", "1! 2!")
	p.Committing = []int64{1}
	var saved string
	got, err := p.Read(t.Context(), collect(&saved))
	if err != nil || saved != "bd" || got.Lost != 2 || got.Uncommitted != 1 {
		t.Errorf("saved %q with %+v and the error %v, want 2 lost records and 1 uncommitted one", saved, got, err)
	}
}

func TestRead(t *testing.T) {
	for _, tt := range []struct{ name, shared, here, there, saved, counts, transactions string }{
		{"nothing", "a 1b 1+", "", "c", "", "0 0 0 0", ""},
		{"tail", "a", "b _ - c", "x", "bc", "3 1 0 0", ""},
		{"transactions in the tail", "a", "1b 2c 1! 2+ 1d 1+ 1e 1!", "", "cd", "2 0 0 0", ""},
		{"after an open transaction", "a", "1b c 2d 2+", "", "cd", "2 0 0 1", ""},
		{"committed only here", "1a 1+ 1b c 1d", "1e 1+", "1!", "bde", "3 0 0 0", "2:2 committed/aborted"},
		{"committed only there", "1a 1! 1b c 1d", "1! e", "x 1y 1+", "e", "1 0 2 0", "2:2 aborted/committed"},
		{"committed in both", "1a", "1b 1+", "1+", "b", "1 0 0 0", ""},
		{"aborted in both", "1a", "1b 1!", "1! 1x 1+", "", "0 0 0 0", ""},
		{"open here", "1a", "1b", "1!", "", "0 0 0 1", "0:1 open/aborted"},
		{"open there", "1a", "1!", "1x", "", "0 0 0 0", "0:1 aborted/open"},
		{"interleaved", "1a 2b 3c 3+ 1d", "2! 1+", "1! 2+", "ad", "2 0 1 0", "0:2 committed/aborted 1:1 aborted/committed"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var saved string
			got, err := partitionOf(t, tt.shared, tt.here, tt.there).Read(t.Context(), collect(&saved))
			if err != nil {
				t.Fatal(err)
			}
			var transactions []string
			for _, txn := range got.Transactions {
				transactions = append(transactions, fmt.Sprintf("%d:%d %s/%s", txn.FirstOffset, txn.Records, txn.Here, txn.There))
			}
			counts := fmt.Sprint(got.Lost, got.Tombstones, got.Revived, got.Uncommitted)
			if saved != tt.saved || counts != tt.counts || strings.Join(transactions, " ") != tt.transactions {
				t.Errorf("saved %q with the counts %s and %q, want %q, %s and %q", saved, counts, transactions, tt.saved, tt.counts, tt.transactions)
			}
		})
	}
}

func TestReadKeys(t *testing.T) {
	for _, tt := range []struct {
		name, here, there string
		cut               int64
		saved             string
		revived           int64
	}{
		{"equal", "a=1 b=2", "a=1 b=2", 2, "", 0},
		{"compacted at different times", "a=1 _ a=3 b=4 b=-", "_ _ a=3 _ _ c=5", 5, "", 0},
		{"lost there", "a=1 b=2 c=3 d=4", "_ b=2 _ d=4", 4, "13", 0},
		{"an older value remains there", "a=1 a=2 b=3", "a=1 _ b=3", 3, "2", 0},
		{"replaced there", "a=1 b=2", "_ _ a=3 b=-", 2, "", 0},
		{"deleted and purged there", "a=1 b=2", "_ b=2 _ c=3", 2, "1", 0},
		{"the tombstone is lost there", "a=1 a=- b=2", "a=1 _ b=2", 3, "", 1},
		{"deleted and purged here", "_ b=2 _ c=3", "a=1 b=2", 2, "", 1},
		{"replaced here", "_ b=2 a=3", "a=1 b=2", 2, "", 0},
		{"aborted", "1a=1 1! b=2", "_ _ b=2", 3, "", 0},
		{"an aborted record replaces nothing", "a=1 b=2 1a=3 1!", "_ b=2", 2, "1", 0},
		{"committed only here", "1a=1 b=2 1+", "_ b=2 1!", 2, "", 0},
		{"committed only there", "1a=1 b=2 1!", "1a=1 b=2 1+", 2, "", 0},
		{"aborted there", "_ _ b=2", "1a=1 1! b=2", 3, "", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := &Partition{
				Discard: mirrors.Discard{Cut: tt.cut, End: length(tt.here), Recopied: true}, CommitLimit: length(tt.there),
				Local: logOf(t, tt.here), ReadOther: readerOf(t, tt.there),
			}
			read, err := p.Read(t.Context(), collect(new(string)))
			if err != nil {
				t.Fatal(err)
			}
			var saved string
			got, err := p.ReadKeys(t.Context(), read, collect(&saved))
			if err != nil {
				t.Fatal(err)
			}
			if want := (Keys{Removed: int64(len(tt.saved)), Revived: tt.revived}); *got != want || saved != tt.saved {
				t.Errorf("got %+v and saved %q, want %+v and %q", *got, saved, want, tt.saved)
			}
		})
	}
}

func TestReadRemoved(t *testing.T) {
	for _, tt := range []struct {
		name, here, there string
		cut, replaced     int64
		saved             string
	}{
		{"equal", "a b c", "a b x", 2, 2, ""},
		{"gaps", "a b c d e f g", "_ b _ _ e _ x", 6, 6, "acdf"},
		{"a gap in the kept part", "a b c d", "_ b _ d", 4, 2, "c"},
		{"nothing is replaced", "a b", "_ b", 2, 0, ""},
		{"a gap here", "_ b _ d", "a _ c d", 4, 4, "b"},
		{"another record", "a b", "x b", 2, 2, "a"},
		{"transactions", "1a 2b 1! 2+ c", "_ _ _ _ c", 5, 5, "b"},
		{"already counted as lost", "1a b c 1+", "_ _ c 1!", 3, 3, "b"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := &Partition{
				Discard: mirrors.Discard{Cut: tt.cut, End: length(tt.here), Replaced: tt.replaced}, CommitLimit: length(tt.there),
				Local: logOf(t, tt.here), ReadOther: readerOf(t, tt.there),
			}
			read, err := p.Read(t.Context(), collect(new(string)))
			if err != nil {
				t.Fatal(err)
			}
			var saved string
			count, err := p.ReadRemoved(t.Context(), read, collect(&saved))
			if err != nil || saved != tt.saved || count != int64(len(tt.saved)) {
				t.Errorf("counted %d and saved %q, %v; want %q", count, saved, err, tt.saved)
			}
		})
	}
}

func TestOnlyTheMissingRecordsOfABatchAreRemoved(t *testing.T) {
	batchOf := func(values ...string) record.Batch {
		builder := record.NewBuilder()
		for _, v := range values {
			builder.Add(1, nil, []byte(v))
		}
		b, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		b.SetFrame(0, 0)
		return b
	}
	p := &Partition{
		Discard: mirrors.Discard{Cut: 3, End: 3, Replaced: 3},
		Local:   func(context.Context, int64) ([]byte, error) { return batchOf("a", "b", "c"), nil },
		ReadOther: func(context.Context, int64, bool) (*adminv1.ReadSourceResponse, error) {
			return &adminv1.ReadSourceResponse{Batches: batchOf("a", "b"), HighWatermark: 3, LastStable: 3}, nil
		},
	}
	lacking, err := p.lacking(t.Context(), 0)
	if err != nil || fmt.Sprint(lacking) != "[{2 3}]" {
		t.Errorf("the other cluster lacks %v, %v; want only offset 2", lacking, err)
	}
}

func TestAMarkerThatTheOtherClusterHasLost(t *testing.T) {
	const compacted = -1
	for _, tt := range []struct {
		name, here, there string
		replaced          int64
		saved             string
		revived           int64
	}{
		{"the next transaction aborts", "1a 1+ 1b 1! c", "1a _ 1b 1! c", 5, "a", 0},
		{"the next transaction commits", "1a 1+ 1b 1+ c", "1a _ 1b 1+ c", 5, "", 0},
		{"it commits after the cut", "1a 1+ c", "1a _ c 1b 1+", 3, "", 0},
		{"no marker follows", "1a 1+ 2b 2+ c", "1a _ 2b 2+ c", 5, "a", 0},
		{"an abort marker", "1a 1! 1b 1+ c", "1a _ 1b 1+ c", 5, "", 1},
		{"two markers", "1a 1+ 1b 1+ 1c 1+ 1d 1+ 1! e", "1a _ 1b 1+ 1c _ 1d _ 1! e", 10, "cd", 0},
		{"the records are kept", "1a 1+ 1b 1c 1+ 1d 1! e", "1a 1+ 1b 1c _ 1d 1! e", 4, "bc", 0},
		{"the marker is kept", "1a 1+ 1b 1! c", "1a _ 1b 1! c", 3, "", 0},
		{"a record is lost too", "1a 1b 1+ 1! c", "_ 1b _ 1! c", 5, "ab", 0},
		{"an aborted transaction is lost completely", "x 1a 1! 1b 1+", "x _ _ 1b 1+", 4, "", 0},
		{"a compacted log", "1a=1 1+ 1b=2 1! c=3", "1a=1 _ 1b=2 1! c=3", compacted, "1", 0},
		{"an abort marker of a compacted log", "1a=1 1! 1b=2 1+", "1a=1 _ 1b=2 1+", compacted, "", 1},
		{"compaction has removed the transaction", "1a=1 1+ a=2", "_ _ a=2", compacted, "", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			end := length(tt.here)
			p := &Partition{
				Discard:          mirrors.Discard{Cut: end, End: end, Replaced: max(tt.replaced, 0), Recopied: tt.replaced == compacted},
				TransactionStart: end, CommitLimit: end, Undecided: Aborted, Local: logOf(t, tt.here), ReadOther: readerOf(t, tt.there),
			}
			var saved string
			read, err := p.Read(t.Context(), collect(&saved))
			if err != nil {
				t.Fatal(err)
			}
			keys := &Keys{}
			if p.Recopied {
				keys, err = p.ReadKeys(t.Context(), read, collect(&saved))
			} else {
				_, err = p.ReadRemoved(t.Context(), read, collect(&saved))
			}
			if err != nil || saved != tt.saved || read.Lost != int64(len(tt.saved)) || read.Revived != tt.revived || *keys != (Keys{}) {
				t.Errorf("saved %q with %+v and %+v, %v; want %q and %d revived", saved, read, keys, err, tt.saved, tt.revived)
			}
		})
	}
}

func TestKeysAreComparedAboveAnOpenTransaction(t *testing.T) {
	there := logOf(t, "1a=1 _ c=3 _ d=5")
	p := &Partition{
		Discard: mirrors.Discard{Cut: 4, End: 5, Recopied: true}, CommitLimit: 5, Undecided: Open, Local: logOf(t, "1a=1 b=2 c=3 d=4 1!"),
		ReadOther: func(ctx context.Context, offset int64, committed bool) (resp *adminv1.ReadSourceResponse, err error) {
			resp = &adminv1.ReadSourceResponse{HighWatermark: 5}
			if !committed {
				resp.Batches, err = there(ctx, offset)
			}
			return resp, err
		},
	}
	read, err := p.Read(t.Context(), collect(new(string)))
	if err != nil {
		t.Fatal(err)
	}
	var saved string
	keys, err := p.ReadKeys(t.Context(), read, collect(&saved))
	if err != nil || saved != "2" || *keys != (Keys{Removed: 1}) {
		t.Errorf("got %+v and saved %q, %v", keys, saved, err)
	}
}

func TestKeysFollowTheMarkersOfTheOtherCluster(t *testing.T) {
	// Compaction has removed the aborted transaction here. The other cluster has lost its marker, but not its index entry.
	there := readerOf(t, "1a=1 _ 1b=2 1+")
	p := &Partition{
		Discard: mirrors.Discard{Cut: 4, End: 4, Recopied: true}, Local: logOf(t, "_ _ 1b=2 1+"),
		ReadOther: func(ctx context.Context, offset int64, committed bool) (*adminv1.ReadSourceResponse, error) {
			resp, err := there(ctx, offset, committed)
			resp.Aborted = []*adminv1.ReadSourceResponse_Aborted{{ProducerId: 1}}
			return resp, err
		},
	}
	keys, err := p.ReadKeys(t.Context(), &Records{}, collect(new(string)))
	if err != nil || *keys != (Keys{Revived: 1}) {
		t.Errorf("got %+v, %v", keys, err)
	}
}

func TestAKeyThatTheOtherClusterKeepsReplacingIsNotLost(t *testing.T) {
	// The value of a moves to the end of the log before each of the first reads that would return it.
	const shared = "_ b=1 "
	states := []string{
		shared + "x=1 x=2 x=3 x=4 x=5 x=6 x=7 a=2",
		shared + "x=1 x=2 x=3 x=4 x=5 x=6 x=7 _ y=1 y=2 y=3 y=4 y=5 y=6 a=3",
		shared + "x=1 x=2 x=3 x=4 x=5 x=6 x=7 _ y=1 y=2 y=3 y=4 y=5 y=6 _ z=1 z=2 a=4",
	}
	p := &Partition{
		Discard: mirrors.Discard{Cut: 2, End: 2, Recopied: true}, Local: logOf(t, "a=1 b=1"),
		ReadOther: func(ctx context.Context, offset int64, committed bool) (*adminv1.ReadSourceResponse, error) {
			if len(states) > 1 && offset >= length(states[0])-2 {
				states = states[1:]
			}
			return readerOf(t, states[0])(ctx, offset, committed)
		},
	}
	keys, err := p.ReadKeys(t.Context(), &Records{}, collect(new(string)))
	if err != nil || *keys != (Keys{}) {
		t.Errorf("got %+v, %v", keys, err)
	}
}

func TestKeysAreComparedWithALogThatOutgrowsTheReads(t *testing.T) {
	there := "a=1"
	p := &Partition{
		Discard: mirrors.Discard{Cut: 1, End: 1, Recopied: true}, Local: logOf(t, there),
		ReadOther: func(ctx context.Context, offset int64, committed bool) (*adminv1.ReadSourceResponse, error) {
			there += " x=1 x=2"
			if length(there) > 200 {
				return nil, errors.New("the reads do not end")
			}
			return readerOf(t, there)(ctx, offset, committed)
		},
	}
	keys, err := p.ReadKeys(t.Context(), &Records{}, collect(new(string)))
	if err != nil || *keys != (Keys{}) {
		t.Errorf("got %+v, %v", keys, err)
	}
}

func TestAnOpenTransactionIsListedOnceWhateverCompactionHasLeft(t *testing.T) {
	for _, here := range []string{"a=1 1a=2 1!", "a=1 _ 1!", "a=1 _ _"} {
		p := &Partition{
			Discard: mirrors.Discard{Cut: 2, End: 4, Recopied: true}, CommitLimit: 3, Undecided: Open,
			Local: logOf(t, here+" b=1"), ReadOther: readerOf(t, "a=1 1a=2 2c=1"),
		}
		read, err := p.Read(t.Context(), collect(new(string)))
		if err == nil {
			_, err = p.ReadKeys(t.Context(), read, collect(new(string)))
		}
		if err != nil || len(read.Transactions) != 1 || read.Transactions[0].FirstOffset != 1 || read.Transactions[0].There != Open {
			t.Errorf("%s: got %+v, %v", here, read, err)
		}
	}
}

func TestARevivedTransactionLosesNoKeysWhateverCompactionHasLeft(t *testing.T) {
	for _, here := range []string{"1a=- 1b=3 1c=4 c=5 1!", "_ _ 1c=4 c=5 1!", "_ _ _ c=5 1!", "_ _ _ c=5 _"} {
		p := &Partition{
			Discard: mirrors.Discard{Cut: 6, End: 8, Recopied: true}, CommitLimit: 7, Undecided: Open,
			Local: logOf(t, "a=1 b=2 "+here+" d=6"), ReadOther: readerOf(t, "_ b=2 1a=- 1b=3 1c=4 _ 1+"),
		}
		read, err := p.Read(t.Context(), collect(new(string)))
		if err != nil {
			t.Fatal(err)
		}
		var saved string
		keys, err := p.ReadKeys(t.Context(), read, collect(&saved))
		if err != nil || *keys != (Keys{Removed: 1}) || saved != "5" { // the other cluster has lost that later value
			t.Errorf("%s: got %+v and saved %q, %v", here, keys, saved, err)
		}
		if len(read.Transactions) != 1 || read.Transactions[0].There != Committed {
			t.Errorf("%s: the transactions are %v", here, read.Transactions)
		}
	}
}

func TestEachDeletedRecordIsSavedOnce(t *testing.T) {
	p := partitionOf(t, "gone a 1b 2c 3d 1! e 2+", "3+ f", "3!")
	p.Start, p.SourceStart, p.Deleted = 1, 5, 4
	var lost, deleted string
	read, err := p.Read(t.Context(), collect(&lost))
	if err == nil {
		err = p.ReadDeleted(t.Context(), read, collect(&deleted))
	}
	if err != nil || lost != "df" || deleted != "ac" {
		t.Errorf("lost %q and deleted %q, %v", lost, deleted, err)
	}
}

func TestAnIncompleteReadIsAnError(t *testing.T) {
	p := partitionOf(t, "a", "b", "")
	p.End++
	_, err := p.Read(t.Context(), collect(new(string)))
	if err == nil || !strings.Contains(err.Error(), "at offset 2: the broker returns no records") {
		t.Errorf("a log that ends early: %v", err)
	}

	full := errors.New("the disk is full")
	_, err = partitionOf(t, "a", "b", "").Read(t.Context(), func(*kgo.Record) error { return full })
	if !errors.Is(err, full) {
		t.Errorf("a record that cannot be saved: %v", err)
	}
}

func TestSavedRecordsKeepTimestampsBeyondTheRangeOfNanoseconds(t *testing.T) {
	want := []int64{1_800_000_000_000, 1_800_000_000_000_000, -1, 1_800_000_000_000_000_000}
	builder := record.NewBuilder()
	builder.Add(1, nil, []byte("below the cut"))
	for _, millis := range want {
		builder.Add(millis, nil, []byte("v"))
	}
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	var got []int64
	log := Log(func(context.Context, int64) ([]byte, error) { return b, nil })
	err = log.records(t.Context(), 1, b.LastOffset()+1, func(_ record.Batch, r *kgo.Record) error {
		got = append(got, r.Timestamp.UnixMilli())
		return nil
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got timestamps %v and error %v, want %v", got, err, want)
	}
}

func TestATransactionThatMayHaveLostItsMarkerIsSaved(t *testing.T) {
	for _, tt := range []struct {
		name, shared, here, saved string
		uncommitted               int64
	}{
		{"open after a gap", "1a", "1b ? 2c", "ab", 1},
		{"the next transaction is aborted", "x", "1a ? 1b 1! 2c", "a", 1},
		{"it spans the cut", "1a", "1b ? 1c 1!", "ab", 0},
		{"the gap precedes it", "x", "? 1a 1! 1b", "", 1},
		{"no coordinator knows it", "x", "1a 3b", "b", 1},
	} {
		p := partitionOf(t, tt.shared, tt.here, "1!")
		p.Hangs = func(open *Transaction) bool { return open.ProducerID == 3 }
		var saved string
		got, err := p.Read(t.Context(), collect(&saved))
		if err != nil || saved != tt.saved || got.Unknown != int64(len(tt.saved)) || got.Lost != got.Unknown || got.Uncommitted != tt.uncommitted {
			t.Errorf("%s: saved %q with %+v and the error %v, want %q and %d uncommitted", tt.name, saved, got, err, tt.saved, tt.uncommitted)
		}
	}
}
