package verify

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/record"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// logOf returns a reader of a log with one batch for each word. A word is "_" for a compacted offset, "k=v" for a
// record, "k" for a tombstone, "!k=v" for an aborted record and "!" for its marker. "@n" sets the leader epoch.
// Each read returns two batches and a part of the next.
func logOf(t *testing.T, text string) mirrors.Reader {
	var batches []record.Batch
	var aborted []*adminv1.ReadSourceResponse_Aborted
	words := strings.Fields(text)
	for offset, word := range words {
		word, epoch, _ := strings.Cut(word, "@")
		word, transactional := strings.CutPrefix(word, "!")
		b := record.NewBuilder()
		if transactional {
			b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 7, 0, 0, true
		}
		if key, value, ok := strings.Cut(word, "="); ok {
			b.Add(1, []byte(key), []byte(value))
		} else {
			b.Add(1, []byte(key), nil)
		}
		batch, err := b.Build()
		switch {
		case err != nil:
			t.Fatal(err)
		case word == "_":
			continue
		case word == "":
			batch = record.NewMarker(7, 0, record.Marker{}, 1)
		case transactional:
			aborted = append(aborted, &adminv1.ReadSourceResponse_Aborted{ProducerId: 7, FirstOffset: int64(offset)})
		}
		var leaderEpoch int32
		_, _ = fmt.Sscan(epoch, &leaderEpoch)
		batch.SetFrame(int64(offset), leaderEpoch)
		batches = append(batches, batch)
	}
	return func(_ context.Context, offset int64, _ bool) (*adminv1.ReadSourceResponse, error) {
		resp := &adminv1.ReadSourceResponse{HighWatermark: int64(len(words)), LastStable: int64(len(words)), Aborted: aborted}
		rest := slices.DeleteFunc(slices.Clone(batches), func(b record.Batch) bool { return b.LastOffset() < offset })
		for i, b := range rest[:min(3, len(rest))] {
			if i == 2 {
				b = b[:30]
			}
			resp.Batches = append(resp.Batches, b...)
		}
		return resp, nil
	}
}

func pairOf(t *testing.T, source, copied string) pair {
	return pair{source: logOf(t, source), copied: logOf(t, copied), to: int64(len(strings.Fields(copied)))}
}

func TestCompareBatches(t *testing.T) {
	for _, tt := range []struct{ source, copied, want string }{
		{"a=1 _ b=2 c=3 d=4 e=5", "a=1 _ b=2 c=3 d=4", ""},
		{"a=1 b=2 c=3 d=4", "a=1 b=2 c=3 d=5", "the batch at offset 3 differs"},
		{"a=1 b=2 c=3", "a=1 _ c=3", "the copy lacks the batch at offset 1"},
		{"a=1 _ c=3", "a=1 b=2 c=3", "the source lacks the batch at offset 1"},
		{"a=1@3 b=2@-1 c=3@2", "a=1@3 b=2@3 c=3@3", ""},
		{"a=1@3 b=2@3", "a=1@3 b=2@4", "the batch at offset 1 has leader epoch 3 at the source, but 4 here"},
		{"a=1@3", "a=1@2", "the batch at offset 0 has leader epoch 3 at the source, but 2 here"},
	} {
		if got, err := pairOf(t, tt.source, tt.copied).compareBatches(t.Context()); got != tt.want || err != nil {
			t.Errorf("%q and %q: got %q, %v; want %q", tt.source, tt.copied, got, err, tt.want)
		}
	}
}

func TestALostMarkerCanChangeTheOutcomeOfATransaction(t *testing.T) {
	const log = "!a=1 _ !b=2 ! c=3" // the commit marker at offset 1 is lost
	for firstAborted, want := range map[int64]string{0: "", 2: "the transaction of producer 7 from offset 0 is committed at the source, but aborted here"} {
		logs := pairOf(t, log, log)
		logs.source = func(ctx context.Context, offset int64, committed bool) (*adminv1.ReadSourceResponse, error) {
			resp, err := logs.copied(ctx, offset, committed)
			resp.Aborted = []*adminv1.ReadSourceResponse_Aborted{{ProducerId: 7, FirstOffset: firstAborted}}
			return resp, err
		}
		got, err := logs.compareBatches(t.Context())
		if got, _, _ = strings.Cut(got, ", because"); got != want || err != nil {
			t.Errorf("the source aborts from offset %d: got %q, %v; want %q", firstAborted, got, err, want)
		}
	}
}

func TestCompareLive(t *testing.T) {
	for _, tt := range []struct{ source, copied, want string }{
		{"_ b=1 a=2 _ c=2", "a=1 b=1 a=2 c=1 c=2", ""},
		{"_ _ z=1", "a=1 a z=1", ""},
		{"_ b=1 a=2", "a=1 b=1", ""}, // the source has compacted for a record that is not copied yet
		{"a=1 _ ! z=1", "a=1 !a=2 ! z=1", ""},
		{"_ _ z=1", "a=1 _ z=1", "the record at offset 0 is live here, but not at the source"},
		{"a=1 a z=1", "a=1 _ z=1", "the record at offset 0 is live here, but not at the source"},
		{"a=1 b=1 a=2 z=1", "a=1 b=1 _ z=1", "the record at offset 2 is live at the source, but not here"},
		{"_ a=2 b=1 c=1 d=1", "a=1 a=3 b=1 c=1 d=1", "the live record at offset 1 differs"},
	} {
		for _, limit := range []int{1, 100} {
			if got, err := pairOf(t, tt.source, tt.copied).compareLive(t.Context(), limit); got != tt.want || err != nil {
				t.Errorf("%q and %q with %d keys: got %q, %v; want %q", tt.source, tt.copied, limit, got, err, tt.want)
			}
		}
	}
}
