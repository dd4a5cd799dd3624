package client

import (
	"testing"
	"time"
)

// FuzzWhere: a place in a log as a person writes it is one, and lies within the log, or an error.
func FuzzOffsetSpec(f *testing.F) {
	for _, text := range []string{"start", "end", "-5", "+7", "100", "@2026-01-02T03:04:05Z", "-1h", "@1700000000000", "end-3"} {
		f.Add(text)
	}
	now := time.UnixMilli(1_700_000_000_000)
	f.Fuzz(func(t *testing.T, text string) {
		spec, err := ParseOffsetSpec("--offset", text, now)
		if err != nil {
			if err.Error() == "" {
				t.Error("no reason is given")
			}
			return
		}
		if at := spec.Resolve(10, 20, 15); at < 10 || at > 20 {
			t.Errorf("%q is offset %d of 10 to 20", text, at)
		}
	})
}

func TestParseOffsetSpec(t *testing.T) {
	const second = 1_764_000_000_000 // 2025-11-24T16:00:00Z
	now := time.UnixMilli(second)
	for text, want := range map[string]OffsetSpec{
		"start": {Kind: AtStart}, "end": {Kind: AtEnd}, "0": {AtOffset, 0}, "47": {AtOffset, 47}, "-3": {FromEnd, 3},
		"@1000": {AtTime, 1000}, "@-1h": {AtTime, second - 3_600_000},
		"@-1d": {AtTime, second - 86_400_000}, "@-1w1.5d1h": {AtTime, second - (8.5*24+1)*3_600_000}, "@2025-11-24T16:00:00Z": {AtTime, second},
	} {
		if got, err := ParseOffsetSpec("--offset", text, now); err != nil || got != want {
			t.Errorf("%s: %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "begin", "@", "@yesterday", "1.5", "--1", "@-5", "@-1day", "@-d", "@-9999999999d", "@1d"} {
		if got, err := ParseOffsetSpec("--offset", text, now); err == nil {
			t.Errorf("%s is taken for %v", text, got)
		}
	}
}
