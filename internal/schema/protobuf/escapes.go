package protobuf

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

var (
	literalOrComment = regexp.MustCompile(`(?s)//[^\n]*|/\*.*?\*/|'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"`)
	escapeSequence   = regexp.MustCompile(`(?s)\\(?:[xX][[:xdigit:]]{1,2}|[0-7]{1,3}|.)`)
	indentedControl  = regexp.MustCompile(`[\x00-\x1f] *`)
	// codePoint is what Karapace leaves of a Unicode escape.
	codePoint = regexp.MustCompile(`u[[:xdigit:]]{4}|U[[:xdigit:]]{8}`)
	highBytes = regexp.MustCompile(`[\x80-\xff]+`)
	// quoting removes what printers spell differently.
	quoting = strings.NewReplacer(`"`, "", `\`, "", "\x7f", "")
)

// maxPrints bounds the time for a text in which each resolved escape forms another one.
const maxPrints = 8

// WithoutEscapes returns one text for a file and for each of Karapace's prints of it. Karapace resolves the escapes of a string
// whenever it reads one, prints the result without escapes, and indents its line breaks. The text suits only comparisons.
func WithoutEscapes(text string) string {
	return literalOrComment.ReplaceAllStringFunc(text, func(token string) string {
		if token[0] != '"' {
			return token
		}
		content := token[1 : len(token)-1]
		for range maxPrints {
			content = escapeSequence.ReplaceAllStringFunc(content, resolveEscape)
		}
		content = codePoint.ReplaceAllStringFunc(content, resolveCodePoint)
		content = highBytes.ReplaceAllStringFunc(content, decodeUTF8)
		return `"` + quoting.Replace(indentedControl.ReplaceAllString(content, "")) + `"`
	})
}

// resolveEscape follows Karapace, which drops the backslash of a sequence that it does not know.
func resolveEscape(sequence string) string {
	rest := sequence[1:]
	if strings.Contains("abfnrtv", rest) {
		return "\n" // all control characters are removed
	}
	digits, base := rest, 8
	if rest[0] == 'x' || rest[0] == 'X' {
		digits, base = rest[1:], 16
	}
	if code, err := strconv.ParseInt(digits, base, 32); err == nil {
		return string(rune(code))
	}
	return rest
}

// resolveCodePoint returns the replacement character for a surrogate and for a value out of range, as the parser does.
func resolveCodePoint(sequence string) string {
	code, _ := strconv.ParseInt(sequence[1:], 16, 32)
	return string(rune(code))
}

// decodeUTF8 joins the characters that stand for the bytes of another, as they do after escapes of single bytes.
func decodeUTF8(characters string) string {
	var encoded []byte
	for _, r := range characters {
		encoded = append(encoded, byte(r))
	}
	if !utf8.Valid(encoded) {
		return characters
	}
	return string(encoded)
}
