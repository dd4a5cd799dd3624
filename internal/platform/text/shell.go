package text

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ShellWord escapes a path or a name for a command that a message suggests. Clients choose some of those names, and an
// operator may paste the command. It uses backslashes, because messages already enclose commands in quotes.
func ShellWord(s string) string {
	if s == "" {
		return `""`
	}
	var word strings.Builder
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		switch {
		case r == utf8.RuneError || !unicode.IsPrint(r):
			for i := range size {
				fmt.Fprintf(&word, `$'\x%02x'`, s[i])
			}
		case unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("%+,-./:=@_", r):
			word.WriteRune(r)
		default:
			word.WriteByte('\\')
			word.WriteRune(r)
		}
		s = s[size:]
	}
	return word.String()
}
