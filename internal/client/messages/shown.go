package messages

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/serde"
)

// The console changes the escapes and the white space of JSON, and prints binary data in hexadecimal. The tests in this
// file also find text that was copied from such a display.

// containsShown returns a test for a text in data or in its displayed form, ignoring case.
func containsShown(text string) func([]byte) bool {
	tests := []func([]byte) bool{orUnescaped(containsFold(text))}
	for _, inString := range []bool{false, true} { // a selection can start anywhere
		if needle, punctuated := skeleton([]byte(text), inString); punctuated {
			contains := containsFold(string(needle))
			tests = append(tests, func(data []byte) bool {
				if !startsLikeJSON(data) {
					return false
				}
				bare, _ := skeleton(serde.Unescape(data), false)
				return contains(bare) && serde.Detect(data).IsJSON()
			})
		}
	}
	pairs := strings.Fields(text)
	if needle, err := hex.DecodeString(strings.Join(pairs, "")); err == nil && len(pairs) > 1 && len(needle) == len(pairs) {
		tests = append(tests, func(data []byte) bool { return bytes.Contains(data, needle) && serde.Detect(data) == serde.Binary })
	}
	return func(data []byte) bool {
		return slices.ContainsFunc(tests, func(test func([]byte) bool) bool { return test(data) })
	}
}

// orUnescaped extends a test to JSON without its optional escapes.
func orUnescaped(test func([]byte) bool) func([]byte) bool {
	return func(data []byte) bool {
		if found := test(data); found || !startsLikeJSON(data) {
			return found
		}
		plain := serde.Unescape(data)
		return len(plain) < len(data) && test(plain)
	}
}

func startsLikeJSON(data []byte) bool {
	data = bytes.TrimSpace(data)
	return len(data) > 0 && (data[0] == '{' || data[0] == '[' || data[0] == '"')
}

// skeleton removes the white space between the tokens of a JSON fragment. It turns their punctuation into control
// characters, which no JSON string contains, so that "a, b" does not match the string "a,b".
func skeleton(fragment []byte, inString bool) (out []byte, punctuated bool) {
	out = make([]byte, 0, len(fragment))
	escaped := false
	for _, c := range fragment {
		switch {
		case escaped || c == '\\':
			escaped = !escaped
		case c == '"':
			inString = !inString
		case inString:
		case c <= ' ':
			continue
		default:
			if i := strings.IndexByte("{}[],:", c); i >= 0 {
				c, punctuated = byte(i), true
			}
		}
		out = append(out, c)
	}
	return out, punctuated
}
