package messages

import (
	"bytes"
	"encoding/binary"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// containsFold returns a test for a substring that ignores case.
func containsFold(substring string) func([]byte) bool {
	needle := []byte(strings.ToLower(substring))
	switch {
	case !utf8.ValidString(substring) || string(needle) == strings.ToUpper(substring):
		needle = []byte(substring)
		return func(data []byte) bool { return bytes.Contains(data, needle) }
	case utf8.RuneCountInString(substring) < len(substring):
		return func(data []byte) bool { return bytes.Contains(bytes.ToLower(data), needle) }
	}
	buffers := sync.Pool{New: func() any { return new([]byte) }}
	return func(data []byte) bool {
		if len(data) < len(needle) {
			return false
		}
		buffer := buffers.Get().(*[]byte)
		defer buffers.Put(buffer)
		*buffer = append((*buffer)[:0], data...)
		lowerASCII(*buffer)
		return bytes.Contains(*buffer, needle)
	}
}

// lowerASCII converts A to Z in place, eight bytes at a time. With bytes.ToLower, this step dominates a search.
func lowerASCII(b []byte) {
	const each = 0x0101010101010101
	for ; len(b) >= 8; b = b[8:] {
		word := binary.LittleEndian.Uint64(b)
		// An addition sets the top bit of the bytes that are at or above its bound.
		low := word & (0x7f * each)
		upper := (low + (0x80-'A')*each) &^ (low + (0x80-'Z'-1)*each) &^ word & (0x80 * each)
		binary.LittleEndian.PutUint64(b, word|upper>>2)
	}
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
}

// matchRegexp returns re.Match behind a test for the literals that a match requires, which is many times faster.
func matchRegexp(re *regexp.Regexp) func([]byte) bool {
	tree, err := syntax.Parse(re.String(), syntax.Perl)
	if err != nil {
		return re.Match
	}
	possible := mayMatch(tree)
	return func(data []byte) bool { return possible(data) && re.Match(data) }
}

// mayMatch returns a test that is true for all data that contains a match of the expression.
func mayMatch(re *syntax.Regexp) func([]byte) bool {
	var parts []func([]byte) bool
	for _, sub := range re.Sub {
		parts = append(parts, mayMatch(sub))
	}
	some := func(data []byte, want bool) bool {
		return slices.ContainsFunc(parts, func(part func([]byte) bool) bool { return part(data) == want })
	}
	switch re.Op {
	case syntax.OpLiteral:
		switch literal := []byte(string(re.Rune)); {
		case re.Flags&syntax.FoldCase == 0 && !slices.Contains(re.Rune, utf8.RuneError): // which matches invalid UTF-8
			return func(data []byte) bool { return bytes.Contains(data, literal) }
		case len(literal) == len(re.Rune):
			// The Kelvin sign and the long s are the only other characters that fold to ASCII.
			contains, kelvin, longS := containsFold(string(literal)), []byte("\u212a"), []byte("\u017f")
			return func(data []byte) bool {
				return contains(data) || bytes.Contains(data, kelvin) || bytes.Contains(data, longS)
			}
		}
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus:
		return func(data []byte) bool { return !some(data, false) }
	case syntax.OpAlternate:
		return func(data []byte) bool { return some(data, true) }
	}
	return func([]byte) bool { return true }
}
