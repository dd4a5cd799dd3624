package state

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

func TestFitsRequestCountsOnlyTheEscapesThatACopySends(t *testing.T) {
	for character, want := range map[string]bool{"<": true, "\x01": false} {
		theirs := &schemalog.Schema{Text: strings.Repeat(character, MaxRequestBytes/5)}
		if got := FitsRequest(theirs); got != want {
			t.Errorf("%q: fits=%t, want %t", character, got, want)
		}
	}
}
