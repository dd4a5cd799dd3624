package jsonschema

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"

	"github.com/dlclark/regexp2/v2"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/schema/input"
)

const (
	maxPattern = 4096
	// patternTimeout bounds each match, and the effort that one validation or comparison spends on patterns.
	patternTimeout = time.Second
)

var errPatternTimeout = input.Exceeded("matching the schema's patterns takes more than %v or too much memory", patternTimeout)

// pattern is a regular expression. Lookaheads need a backtracking engine, whose time only a timeout can bound.
type pattern struct {
	text      string
	matches   func(text string) (bool, error)
	irregular bool // see Schema.Irregular
}

func compilePattern(text string) (*pattern, error) {
	if len(text) > maxPattern {
		return nil, input.Exceeded("a pattern is longer than %d bytes", maxPattern)
	}
	translated := translateClasses(text, posixClass)
	re, err := compileRegexp(translated)
	irregular := err != nil
	if java := translateSyntax(translated); irregular || java != translated {
		if javaRegexp, javaErr := compileJavaProperties(java); irregular || javaErr == nil { // otherwise, it is not meant for Java
			re, err = javaRegexp, javaErr
		}
	}
	if err != nil {
		return nil, fmt.Errorf("invalid pattern: %w", err)
	}
	re.MatchTimeout = patternTimeout
	return &pattern{text, re.MatchString, irregular}, nil
}

func compileRegexp(text string) (*regexp2.Regexp, error) {
	// In RE2 mode, as in ECMAScript, \d and \w are ASCII, and $ does not match before a final line feed.
	return regexp2.Compile(text, regexp2.RE2, regexp2.OptionMaxBacktrackingStackSize(1<<22))
}

// syntaxToken matches a surrogate pair, a quotation, an escape, a POSIX class, an intersection of sets, or a bracket.
var syntaxToken = regexp.MustCompile(`(?s)\\u(?i:d[89ab][\da-f]{2})\\u(?i:d[c-f][\da-f]{2})|\\Q.*?(?:\\E|$)|\\.|\[:\^?\w+:]|&&\[\^?|[\[\]]`)

// translateSyntax rewrites the syntax of Java that the engine would read as separate characters.
func translateSyntax(text string) string {
	const horizontalSpace = `\t\p{Zs}`
	inSet := false
	return syntaxToken.ReplaceAllStringFunc(text, func(token string) string {
		switch {
		case strings.HasPrefix(token, `\u`) && token != `\u`:
			pair, _ := strconv.ParseUint(strings.ReplaceAll(token, `\u`, ""), 16, 32) // it has eight digits
			return string(utf16.DecodeRune(rune(pair>>16), rune(pair&0xffff)))
		case token == `\R` && !inSet:
			return `(?:\r\n|[\n-\r\x85\u2028\u2029])`
		case token == `\h` && inSet:
			return horizontalSpace
		case token == `\h`:
			return "[" + horizontalSpace + "]"
		case token == "&&[^" && inSet:
			return "-[" // a subtraction
		case token == "&&[" && inSet:
			return "-[^"
		case token == "[" || token == "]" || token[0] == '&':
			inSet = token != "]"
		}
		return token
	})
}

var javaClasses = []string{"Alnum", "Alpha", "ASCII", "Blank", "Cntrl", "Digit", "Graph", "Lower", "Print", "Punct", "Space", "Upper", "XDigit"}

// posixClass rewrites Java's \p{Alpha} as POSIX's [:alpha:].
func posixClass(escape, name string) string {
	if !slices.Contains(javaClasses, name) {
		return ""
	}
	return "[:" + map[string]string{`\P`: "^"}[escape] + strings.ToLower(name) + ":]"
}

// compileJavaProperties compiles a pattern with Java's names of Unicode properties, such as \p{IsLatin}. If Go has no table for
// a property, as for blocks, the pattern matches every text.
func compileJavaProperties(text string) (*regexp2.Regexp, error) {
	lacksTable := false
	re, err := compileRegexp(translateClasses(text, func(escape, name string) string {
		for _, prefix := range []string{"Is", "script=", "sc=", "general_category=", "gc="} {
			property, found := strings.CutPrefix(name, prefix)
			if found && (unicode.Scripts[property] != nil || unicode.Categories[property] != nil) {
				return escape + "{" + property + "}"
			}
		}
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		if unicode.Scripts[name] != nil || !slices.ContainsFunc([]string{"Is", "In", "block=", "blk=", "java"}, hasPrefix) {
			return ""
		}
		lacksTable = true
		return `\w`
	}))
	if err == nil && lacksTable {
		return compileRegexp("")
	}
	return re, err
}

// translateClasses replaces \p{name} and \P{name} with the members of a set that translate returns, unless that is "".
// Confluent compiles patterns with Java, so registered schemas use Java's classes.
func translateClasses(text string, translate func(escape, name string) string) string {
	var out strings.Builder
	for inSet := false; text != ""; {
		token := text[:1]
		switch token {
		case "[", "]":
			inSet = token == "["
		case `\`:
			token = text[:min(2, len(text))]
		}
		text = text[len(token):]
		if (token == `\p` || token == `\P`) && strings.HasPrefix(text, "{") {
			name, rest, closed := strings.Cut(text[1:], "}")
			if members := translate(token, name); closed && members != "" {
				token, text = members, rest
				if !inSet {
					token = "[" + members + "]"
				}
			}
		}
		out.WriteString(token)
	}
	return out.String()
}

// matcher runs the matches of one validation or comparison.
type matcher struct{ effort clock.Effort }

func (m *matcher) match(p *pattern, text string) (bool, error) {
	for range 2 { // a pause of the process also causes a timeout
		start := time.Now()
		ok, err := p.matches(text)
		if m.effort.Add(time.Since(start)) > patternTimeout {
			break
		}
		if err == nil {
			return ok, nil
		}
	}
	return false, errPatternTimeout // the engine's error quotes the text
}
