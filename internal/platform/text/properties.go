package text

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// maxSmall is the size of the largest text that ReadSmall reads.
const maxSmall = 1 << 20

// ReadSmall returns a short text, such as a password or a list of properties, as Decode does and without trailing
// line endings.
func ReadSmall(in io.Reader) (string, error) {
	content, err := readSmall(in)
	if err == nil && !utf8.ValidString(content) {
		return "", errNoText
	}
	return content, err
}

// ReadProperties is ReadSmall for a file of properties. One that is not in UTF-8 is in ISO-8859-1, as Java reads them all.
func ReadProperties(in io.Reader) (string, error) {
	content, err := readSmall(in)
	if err != nil || utf8.ValidString(content) {
		return content, err
	}
	letters := make([]rune, len(content))
	for i := range letters {
		letters[i] = rune(content[i])
	}
	return string(letters), nil
}

var errNoText = errors.New("not UTF-8 text")

func readSmall(in io.Reader) (string, error) {
	content, err := io.ReadAll(io.LimitReader(NewReader(in), maxSmall+1))
	switch {
	case err != nil:
		return "", err
	case len(content) > maxSmall:
		return "", errors.New("larger than 1 MiB")
	case bytes.IndexByte(content, 0) >= 0:
		return "", errNoText
	}
	return strings.TrimRight(toLineFeeds.Replace(string(content)), "\n"), nil
}

// Property is a line of a file of properties.
type Property struct {
	Name, Value string
	Line        int    // the first one of those that it takes
	BeyondASCII bool   // has other characters that are not written as escapes
	Padding     string // the spaces after Value, which Java keeps
}

// IsPadded reports whether the value starts or ends with white space when Java reads it.
func (p Property) IsPadded() bool { return p.Value+p.Padding != strings.TrimSpace(p.Value) }

// LineError says which line of a file cannot be read.
type LineError struct {
	Line int
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }
func (e *LineError) Unwrap() error { return e.Err }

// Properties reads a text as java.util.Properties does, but for spaces at the end of a value, which nobody sees. An error is a *LineError.
func Properties(content string) ([]Property, error) {
	lines := logicalLines(content)
	list := make([]Property, 0, len(lines))
	for _, l := range lines {
		name, value, err := l.split()
		if err != nil {
			return nil, &LineError{l.number, err}
		}
		padding := l.text[len(strings.TrimRight(l.text, " \t")):]
		if value == "" { // the spaces belong to the separator
			padding = ""
		}
		list = append(list, Property{name, value, l.number, !IsASCII(l.text), padding})
	}
	return list, nil
}

// IsASCII reports whether a text has only ASCII characters.
func IsASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf })
}

// PropertyValue resolves the escapes and continued lines of a single value.
func PropertyValue(value string) (string, error) {
	var lines []string
	for _, l := range logicalLines("=" + value) { // a value may start with a comment character
		lines = append(lines, l.text)
	}
	return unescape(strings.Join(lines, "\n")[1:])
}

// logicalLine is a line with those that continue it.
type logicalLine struct {
	text   string
	number int
}

// logicalLines joins lines that end in a backslash with the next one, and leaves out comments and empty lines.
func logicalLines(content string) []logicalLine {
	var list []logicalLine
	var open bool
	var b strings.Builder
	number := 0
	for line := range strings.Lines(toLineFeeds.Replace(content)) {
		number++
		line = strings.TrimLeft(strings.TrimSuffix(line, "\n"), " \t\f")
		if !open && (line == "" || line[0] == '#' || line[0] == '!' || line == `\`) {
			continue
		}
		if !open {
			list = append(list, logicalLine{number: number})
			b.Reset()
		}
		body := strings.TrimRight(line, `\`)
		open = (len(line)-len(body))%2 == 1
		if open {
			line = line[:len(line)-1]
		}
		b.WriteString(line)
		if !open {
			list[len(list)-1].text = b.String()
		}
	}
	if open {
		list[len(list)-1].text = b.String()
	}
	return list
}

// split separates the name from the value: at the first =, colon or space that has no backslash before it.
func (l logicalLine) split() (name, value string, err error) {
	end := len(l.text)
	for i := 0; i < len(l.text); i++ {
		if l.text[i] == '\\' {
			i++
		} else if strings.IndexByte("=: \t\f", l.text[i]) >= 0 {
			end = i
			break
		}
	}
	rest := strings.TrimLeft(l.text[end:], " \t\f")
	if rest != "" && (rest[0] == '=' || rest[0] == ':') {
		rest = strings.TrimLeft(rest[1:], " \t\f")
	}
	if name, err = unescape(l.text[:end]); err != nil {
		return "", "", err
	}
	value, err = unescape(strings.TrimRight(rest, " \t"))
	return name, value, err
}

// unescape replaces \t, \n, \r, \f and \uXXXX, and drops other backslashes.
func unescape(s string) (string, error) {
	var b strings.Builder
	var units []uint16 // of characters that may take two
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+1 < len(s) && s[i+1] == 'u' {
			n, err := strconv.ParseUint(s[i+2:min(i+6, len(s))], 16, 16)
			if err != nil || i+6 > len(s) {
				return "", errors.New(`\u must be followed by four hexadecimal digits`)
			}
			units = append(units, uint16(n))
			i += 5
			continue
		}
		b.WriteString(string(utf16.Decode(units)))
		units = units[:0]
		if s[i] != '\\' {
			b.WriteByte(s[i])
			continue
		}
		i++
		if i == len(s) {
			break
		}
		if at := strings.IndexByte("tnrf", s[i]); at >= 0 {
			b.WriteByte("\t\n\r\f"[at])
		} else {
			b.WriteByte(s[i])
		}
	}
	b.WriteString(string(utf16.Decode(units)))
	return b.String(), nil
}
