package mirror

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
)

func TestAnOpenTransactionMayBeCommitted(t *testing.T) {
	committed := pendingCommits{transactions: []kadm.DescribedTransaction{{ProducerID: 7, Topics: kadm.TopicsSet{"t": {0: {}}}}}}
	offline := pendingCommits{err: errors.New("offline")}
	for name, tt := range map[string]struct {
		earlier, now pendingCommits
		uncommitted  int64
		want         string
	}{
		"still open":          {uncommitted: 1},
		"already counted":     {earlier: committed, now: committed, uncommitted: 1},
		"committed since":     {now: committed, uncommitted: 1, want: "t-0 was committed"},
		"no coordinator":      {now: offline, uncommitted: 1, want: "t-0 may be committed"},
		"no open transaction": {now: offline},
	} {
		got := tt.now.doubt(tt.earlier, []loss{{Discard: mirrors.Discard{Topic: "t"}, Records: &losses.Records{Uncommitted: tt.uncommitted}}})
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestATransactionHangsOnlyIfItPrecedesTheListing(t *testing.T) {
	c := pendingCommits{
		ends:       kadm.ListedOffsets{"t": {0: {Offset: 5}}},
		unfinished: []kadm.DescribedTransaction{{ProducerID: 1, Topics: kadm.TopicsSet{"t": {0: {}}}}, {ProducerID: 2, Topics: kadm.TopicsSet{"other": {0: {}}}}},
	}
	hangs := c.hangs(mirrors.Discard{Topic: "t", End: 9})
	for producer, want := range map[int64]bool{1: false, 2: true, 3: true} {
		if hangs(&losses.Transaction{ProducerID: producer, FirstOffset: 4}) != want {
			t.Errorf("the transaction of producer %d hangs: %t, want %t", producer, !want, want)
		}
	}
	if hangs(&losses.Transaction{ProducerID: 3, FirstOffset: 5}) {
		t.Error("a transaction that is newer than the listing hangs")
	}
	if !c.hangs(mirrors.Discard{Topic: "other"})(&losses.Transaction{ProducerID: 3, FirstOffset: 5}) {
		t.Error("a transaction counts as open, although its partition's earlier end is unknown")
	}
}
