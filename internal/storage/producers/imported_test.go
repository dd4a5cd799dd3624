package producers

import (
	"errors"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

func TestOnlyAnImportedTransactionMayLackItsMarker(t *testing.T) {
	open := &producer{epoch: 1, txnStart: 5}
	laterCommit := record.NewMarker(1, 3, record.Marker{Commit: true}, 0)
	for _, c := range []struct {
		importedEnd, lostFrom int64
		want                  error
	}{{6, 0, nil}, {5, 0, ErrLostMarker}, {6, 6, ErrLostMarker}} {
		s := New()
		s.LostTail(c.lostFrom)
		if err := s.checkLostMarker(open, laterCommit, Rules{Version2: true, ImportedEnd: c.importedEnd}); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
