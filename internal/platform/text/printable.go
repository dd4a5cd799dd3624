package text

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Printable returns a text as it can stand in a line of a table or a log: one that would break the line, or that a terminal would carry out, with
// escapes as in Go, every other as it is.
func Printable(s string) string {
	if !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsGraphic(r) && r != joiner && r != nonJoiner }) && utf8.ValidString(s) {
		return s
	}
	s = strconv.QuoteToGraphic(s)
	return strings.ReplaceAll(s[1:len(s)-1], `\"`, `"`)
}

// joiner and nonJoiner belong to the spelling of some languages, and to emoji.
const joiner, nonJoiner = '\u200d', '\u200c'
