package schemalog

import (
	"bytes"
	"regexp"
	"strconv"
)

// A Java string can contain half a surrogate pair, which decoding into a Go string would lose. The last private-use characters
// therefore stand in for the halves.
const firstSurrogate, firstStandIn = 0xD800, 0x10F800

// escapes matches, in this order of preference, a surrogate pair, half of one, and the start of any other escape in JSON.
var escapes = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|\\ud[89a-f]..|\\.`)

// replaceLoneSurrogates returns valid JSON with a stand-in for each half of a surrogate pair, or nil if there is none.
func replaceLoneSurrogates(data []byte) []byte {
	if !bytes.Contains(data, []byte(`\uD`)) && !bytes.Contains(data, []byte(`\ud`)) {
		return nil
	}
	replaced := escapes.ReplaceAllFunc(data, func(escape []byte) []byte {
		half, err := strconv.ParseUint(string(escape[len(`\u`):]), 16, 16)
		if err != nil { // a pair, or another escape
			return escape
		}
		return []byte(string(rune(half) - firstSurrogate + firstStandIn))
	})
	if len(replaced) == len(data) {
		return nil
	}
	return replaced
}

// Surrogate returns the half of a surrogate pair for which a character in Schema.Hashed stands, if any.
func Surrogate(r rune) (half uint16, ok bool) {
	return uint16(r - firstStandIn + firstSurrogate), r >= firstStandIn
}
