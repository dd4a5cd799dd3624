package serde

import (
	"bytes"
	"strconv"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Unescape replaces the optional escapes of visible characters in JSON, or in a fragment of it. The result has the
// same meaning. It is how the console shows strings, and therefore how searches see them.
func Unescape(data []byte) []byte {
	var out []byte
	copied := 0
	for at := 0; at < len(data); {
		i := bytes.IndexByte(data[at:], '\\')
		if i < 0 {
			break
		}
		at += i
		r, size := escapedRune(data[at:])
		if r != '"' && r != '\\' && unicode.IsPrint(r) {
			out, copied = utf8.AppendRune(append(out, data[copied:at]...), r), at+size
		}
		at += size
	}
	if copied == 0 {
		return data
	}
	return append(out, data[copied:]...)
}

// loneSurrogate returns the first escape in JSON that is half of a surrogate pair without the other, or nil.
func loneSurrogate(data []byte) []byte {
	for {
		at := bytes.IndexByte(data, '\\')
		if at < 0 {
			return nil
		}
		r, size := escapedRune(data[at:])
		if utf16.IsSurrogate(r) {
			return data[at : at+size]
		}
		data = data[min(at+size, len(data)):] // invalid JSON may end with the backslash
	}
}

// escapedRune reads \/ or \uXXXX, also as a surrogate pair. It returns 0 for other escapes.
func escapedRune(escape []byte) (r rune, size int) {
	const unitSize = len(`\u0000`)
	unit := func(b []byte) rune {
		if len(b) < unitSize || b[0] != '\\' || b[1] != 'u' {
			return 0
		}
		n, _ := strconv.ParseUint(string(b[2:unitSize]), 16, 16)
		return rune(n)
	}
	if bytes.HasPrefix(escape, []byte(`\/`)) {
		return '/', 2
	}
	if r = unit(escape); r == 0 {
		return 0, 2
	}
	if pair := utf16.DecodeRune(r, unit(escape[unitSize:])); pair != unicode.ReplacementChar {
		return pair, 2 * unitSize
	}
	return r, unitSize
}
