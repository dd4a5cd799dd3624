package copier

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/replica"
)

func TestOnlyMatchingEpochsReplaceAnUnreadableBatch(t *testing.T) {
	earlier := time.Now().Add(-batchPatience)
	for name, tt := range map[string]struct {
		since    time.Time
		epochEnd int64
		want     error
	}{
		"first failure":    {time.Time{}, 5, replica.ErrRemote},
		"truncated source": {earlier, 4, replica.ErrRemote},
		"unknown epoch":    {earlier, -1, replica.ErrRemote},
		"matching epoch":   {earlier, 5, nil},
	} {
		p := &partition{m: &Manager{o: Options{Logger: slog.New(slog.DiscardHandler)}}, unreadableSince: tt.since}
		c := comparison{p: p, tail: mirror.Tail{End: 5}, history: mirror.History{EpochEnd: tt.epochEnd}, unreadable: replica.ErrRemote}
		if err := c.result(); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
	}
}
