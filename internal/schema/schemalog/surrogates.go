package schemalog

import (
	"bytes"
	"regexp"
)

// escapes matches, in this order of preference, a surrogate pair, half of one, and the start of any other escape in JSON.
var escapes = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|\\ud[89a-f]..|\\.`)

// replaceLoneSurrogates returns valid JSON with a question mark for each half of a surrogate pair, which is how Java encodes
// it in UTF-8. It returns nil if there is none.
func replaceLoneSurrogates(data []byte) []byte {
	if !bytes.Contains(data, []byte(`\uD`)) && !bytes.Contains(data, []byte(`\ud`)) {
		return nil
	}
	replaced := escapes.ReplaceAllFunc(data, func(escape []byte) []byte {
		if len(escape) == len(`\uD800`) {
			return []byte("?")
		}
		return escape
	})
	if len(replaced) == len(data) {
		return nil
	}
	return replaced
}
