package view

import (
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/text"
)

// numeric adapts a format to any number or pointer to one. Nil and negative numbers are unknown.
func numeric(format func(float64) string) func(any) string {
	return func(number any) string {
		switch v := reflect.Indirect(reflect.ValueOf(number)); {
		case v.CanInt() && v.Int() >= 0:
			return format(float64(v.Int()))
		case v.CanFloat() && v.Float() >= 0:
			return format(v.Float())
		}
		return "–"
	}
}

// count formats 1234567 as 1,234,567.
func count(n float64) string {
	digits := strconv.FormatFloat(n, 'f', 0, 64)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

func plural(number any, noun string) string {
	n := numeric(count)(number)
	if n != "1" {
		noun += "s"
	}
	return n + " " + noun
}

// short formats 1234567 as 1.2M.
func short(n float64) string {
	suffixes := []string{"", "k", "M", "B", "T"}
	for n >= 999.5 && len(suffixes) > 1 {
		n, suffixes = n/1000, suffixes[1:]
	}
	return rounded(n) + suffixes[0]
}

func rounded(n float64) string {
	if n >= 100 {
		return count(n)
	}
	return strings.TrimSuffix(strconv.FormatFloat(n, 'f', 1, 64), ".0")
}

func size(n float64) string { return text.FormatBytes(int64(n)) }

// Seconds formats a duration in the largest unit that fits.
func Seconds(s float64) string {
	const minute, hour, day = 60, 3600, 86400
	switch {
	case s >= 2*day:
		return rounded(s/day) + " days"
	case s >= hour:
		return rounded(s/hour) + " h"
	case s >= minute:
		return rounded(s/minute) + " min"
	case s > 0 && s < 1:
		return count(s*1000) + " ms"
	}
	return rounded(s) + " s"
}

// trend formats a change per second.
func trend(slope float64) string {
	switch {
	case slope >= 0.05:
		return "+" + short(slope) + "/s"
	case slope <= -0.05:
		return "−" + short(-slope) + "/s"
	}
	return "steady"
}

// unit returns the value of a setting as a duration or size, or "" if that would not help.
func unit(name, value string) string {
	n, err := strconv.ParseFloat(value, 64)
	switch {
	case err != nil:
	case n >= math.MaxInt64 || n == -1 && strings.Contains(name, "retention"):
		return "unlimited"
	case n >= 1000 && strings.HasSuffix(name, ".ms"):
		return Seconds(n / 1000)
	case n >= 1024 && strings.HasSuffix(name, ".bytes"):
		return size(n)
	case n >= 1024 && strings.HasSuffix(name, "_byte_rate"):
		return size(n) + "/s"
	}
	return ""
}

// word formats DESCRIBE_CONFIGS as "Describe configs".
func word(constant any) string {
	return capitalize(strings.ReplaceAll(strings.ToLower(fmt.Sprint(constant)), "_", " "))
}

// capitalize leaves a first word alone that looks like a name, such as retention.ms or orders:0.
func capitalize(s string) string {
	first, _, _ := strings.Cut(s, " ")
	if first == "" || strings.ContainsFunc(first, func(r rune) bool { return r < 'a' || r > 'z' }) {
		return s
	}
	return strings.ToUpper(s[:1]) + s[1:]
}

// sentence turns an error message into a sentence, and marks the quoted commands in it.
func sentence(message string) (spans []span) {
	const program = "chronik-server "
	rest := capitalize(strings.TrimSuffix(strings.ToValidUTF8(message, "\uFFFD"), ".")) + "."
	for {
		before, quoted, _ := strings.Cut(rest, "'"+program)
		arguments, after, ok := strings.Cut(quoted, "'")
		if !ok {
			return append(spans, span{Text: rest})
		}
		spans, rest = append(spans, span{Text: before}, span{"command", program + arguments}), after
	}
}

// tone returns the color class for the state of a node, group, transaction or replay.
func tone(state string) string {
	switch state {
	case "serving", "Stable", "done", "active", "mirroring":
		return "good"
	case "down", "unreachable", "Dead", "aborted", "stopped":
		return "bad"
	case "Ongoing", "counting", "ready", "running":
		return "info"
	case "Empty", "drained", "canceled", "closed", "promoted", "failed-over":
		return ""
	}
	return "warn"
}
