package console

import (
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
)

func TestPositionsAcceptWhatTheConsolePrints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // at 2000-01-01 00:00 UTC
		ago := func(d time.Duration) client.OffsetSpec {
			return client.OffsetSpec{Kind: client.AtTime, N: time.Now().Add(-d).UnixMilli()}
		}
		var invalid client.OffsetSpec
		for text, want := range map[string]client.OffsetSpec{
			"1,234,567": {Kind: client.AtOffset, N: 1234567}, "-1,000": {Kind: client.FromEnd, N: 1000}, "1,2": invalid, "soon": invalid,
			"1999-12-31 23:59:59.750": ago(250 * time.Millisecond), "1999-12-31 23:59:00.000 UTC": ago(time.Minute),
			"1999-12-31 23:59": ago(time.Minute), "1999-12-31T23:59Z": ago(time.Minute), "23:59:00 UTC": ago(time.Minute), "23:00": ago(time.Hour),
			"now": ago(0), "1.5 min ago": ago(90 * time.Second), "-2 days": ago(48 * time.Hour), "-15m": ago(15 * time.Minute),
		} {
			if got, err := (&request{form: url.Values{"from": {text}}}).position("from", ""); got != want || (err != nil) != (want == invalid) {
				t.Errorf("%s: got %v, %v; want %v", text, got, err, want)
			}
		}
	})
}
