package client

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// OffsetKind says how a place in a log is meant.
type OffsetKind int8

const (
	AtStart OffsetKind = iota
	AtEnd
	AtOffset // the offset n
	FromEnd  // n records before the end
	AtTime   // the first record at or after n milliseconds
)

// OffsetSpec is a place in a log as a person names it; it is another offset in every partition.
type OffsetSpec struct {
	Kind OffsetKind
	N    int64
}

// ParseOffsetSpec reads a value of --offset, --until or --before.
func ParseOffsetSpec(flag, text string, now time.Time) (OffsetSpec, error) {
	switch text {
	case "start", "beginning", "earliest":
		return OffsetSpec{Kind: AtStart}, nil
	case "end", "latest":
		return OffsetSpec{Kind: AtEnd}, nil
	}
	if at, ok := strings.CutPrefix(text, "@"); ok {
		ms, err := ParseTime(flag, at, now)
		return OffsetSpec{AtTime, ms}, err
	}
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err != nil:
		return OffsetSpec{}, Invalidf("%s %s: must be start, end, N, -N or @TIME", flag, text)
	case n < 0:
		return OffsetSpec{FromEnd, -n}, nil
	default:
		return OffsetSpec{AtOffset, n}, nil
	}
}

// dateLayouts also match a fraction after the seconds.
var dateLayouts = []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04Z07:00", "2006-01-02T15:04", time.DateOnly}

// ParseDate reads a date with an optional time, after a T or a space. The default zone is UTC, as in Kafka's tools.
func ParseDate(text string) (time.Time, bool) {
	text = strings.Replace(strings.TrimSuffix(text, " UTC"), " ", "T", 1)
	for _, layout := range dateLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// ParseTime reads a time as milliseconds, a date, or a span before now.
func ParseTime(flag, text string, now time.Time) (int64, error) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= 0 {
		return ms, nil
	}
	if d, err := ParseSpan(text); err == nil && (strings.HasPrefix(text, "-") || d == 0) {
		return max(0, now.Add(d).UnixMilli()), nil
	}
	if t, ok := ParseDate(text); ok && t.UnixMilli() >= 0 {
		return t.UnixMilli(), nil
	}
	return 0, Invalidf("%s: invalid time %q; expected milliseconds (1764000000000), a date (2026-01-02T15:04:05Z) or a time relative to now (-1h, -7d)", flag, text)
}

// longUnits are the units of a span that Go does not have: d is 24 hours, w is 7 days.
var longUnits = regexp.MustCompile(`([0-9]+\.?[0-9]*|\.[0-9]+)([dw])`)

// ParseSpan reads a duration as Go writes it, which may have days and weeks too.
func ParseSpan(text string) (time.Duration, error) {
	return time.ParseDuration(longUnits.ReplaceAllStringFunc(text, func(part string) string {
		hours := 24.
		if strings.HasSuffix(part, "w") {
			hours *= 7
		}
		n, _ := strconv.ParseFloat(part[:len(part)-1], 64) // the pattern lets nothing else through
		return strconv.FormatFloat(n*hours, 'f', -1, 64) + "h"
	}))
}

// Resolve returns the offset in a partition with this start and end. timed is the partition's offset for a timestamp.
func (o OffsetSpec) Resolve(start, end, timed int64) int64 {
	at := start
	switch o.Kind {
	case AtEnd:
		at = end
	case AtOffset:
		at = o.N
	case FromEnd:
		at = end - o.N
	case AtTime:
		at = timed
	}
	return min(max(at, start), end)
}
