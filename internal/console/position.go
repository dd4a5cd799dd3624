package console

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
)

// position returns a parameter in the syntax of consume's --offset, or in any form that the console prints.
func (r *request) position(name, fallback string) (client.OffsetSpec, error) {
	value := cmp.Or(r.get(name), fallback)
	if at, err := client.ParseOffsetSpec(name, ungroup(value), time.Now()); err == nil {
		return at, nil
	}
	if millis, err := parseTime(value, time.Now()); err == nil {
		return client.OffsetSpec{Kind: client.AtTime, N: millis}, nil
	}
	return client.OffsetSpec{}, client.Invalidf("invalid position %q; expected start, end, an offset, or a time such as -15m or 2026-01-02 15:04", value)
}

// ungroup turns 1,234,567 into 1234567. It leaves other texts alone, such as the list 1,2.
func ungroup(text string) string {
	groups := strings.Split(text, ",")
	for _, group := range groups[1:] {
		if len(group) != 3 {
			return text
		}
	}
	digits := strings.Join(groups, "")
	if _, err := strconv.ParseInt(digits, 10, 64); err != nil {
		return text
	}
	return digits
}

// parseTime extends ops.ParseTime by the labels of charts: "now", "1.5 min ago", and a time within the last 24 hours.
func parseTime(text string, now time.Time) (millis int64, _ error) {
	const day = 24 * time.Hour
	for _, layout := range []string{time.TimeOnly, "15:04"} {
		if clock, err := time.Parse(layout, strings.TrimSuffix(text, " UTC")); err == nil {
			at := now.Truncate(day).Add(clock.Sub(clock.Truncate(day)))
			if at.After(now) {
				at = at.Add(-day)
			}
			return at.UnixMilli(), nil
		}
	}
	if text == "now" {
		return now.UnixMilli(), nil
	}
	if span, ago := strings.CutSuffix(text, " ago"); ago || strings.HasPrefix(text, "-") {
		text = "-" + strings.NewReplacer(" ", "", "min", "m", "days", "d").Replace(strings.TrimPrefix(span, "-"))
	}
	return client.ParseTime("value", text, now)
}
