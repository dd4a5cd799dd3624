package losses

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/record"
)

// logOf returns a log with one batch for each word: "v" for a record, "-" for a tombstone, "1v" for a record in a
// transaction of producer 1, "1+" and "1!" for its commit and abort markers, and "_" for a compacted offset. Each
// read returns two batches and a part of the next.
func logOf(t *testing.T, text string) Log {
	var batches []record.Batch
	for offset, word := range strings.Fields(text) {
		builder := record.NewBuilder()
		if word[0] >= '1' && word[0] <= '9' {
			builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence, builder.Transactional = int64(word[0]-'0'), 0, 0, true
			word = word[1:]
		}
		value := []byte(word)
		if word == "-" {
			value = nil
		}
		builder.Add(1, []byte("key"), value)
		b, err := builder.Build()
		switch {
		case err != nil:
			t.Fatal(err)
		case word == "_":
			continue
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

// partitionOf returns a partition whose logs continue differently after a shared part.
func partitionOf(t *testing.T, shared, here, there string) *Partition {
	count := func(text string) int64 { return int64(len(strings.Fields(text))) }
	cut := count(shared)
	return &Partition{
		Discard: mirrors.Discard{Cut: cut, End: cut + count(here)}, CommitLimit: cut + count(there), Undecided: Open,
		Local: logOf(t, shared+" "+here), Other: logOf(t, shared+" "+there),
	}
}

func collect(values *string) func(*kgo.Record) error {
	return func(r *kgo.Record) error {
		*values += string(r.Value)
		return nil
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

func TestCompactedOffsetsAfterTheCutAreCounted(t *testing.T) {
	for here, want := range map[string]int64{"": 0, "1b 1+ -": 0, "_ b _ _ c": 3} {
		p := partitionOf(t, "_ a", here, "")
		p.Recopied = true
		got, err := p.Read(t.Context(), collect(new(string)))
		if err != nil || got.Compacted != want {
			t.Errorf("%q: got %+v, %v, want %d compacted offsets", here, got, err, want)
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
