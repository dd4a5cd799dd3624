package jsonschema

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlclark/regexp2/v2"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

const (
	maxPattern = 4096
	// patternTimeout bounds the time that one validation or comparison spends on patterns.
	patternTimeout = time.Second
)

var errPatternTimeout = input.Exceeded("matching the schema's patterns takes more than %v or too much memory", patternTimeout)

// pattern is a regular expression. Lookaheads need a backtracking engine, whose time only a timeout can bound.
type pattern struct {
	text   string
	regexp *regexp2.Regexp
}

func compilePattern(text string) (*pattern, error) {
	if len(text) > maxPattern {
		return nil, input.Exceeded("a pattern is longer than %d bytes", maxPattern)
	}
	// In RE2 mode, as in ECMAScript, \d and \w are ASCII, and $ does not match before a final line feed.
	re, err := regexp2.Compile(translateClasses(text), regexp2.RE2, regexp2.OptionMaxBacktrackingStackSize(1<<22))
	if err != nil {
		return nil, fmt.Errorf("invalid pattern: %w", err)
	}
	re.MatchTimeout = patternTimeout
	return &pattern{text, re}, nil
}

var javaClasses = []string{"Alnum", "Alpha", "ASCII", "Blank", "Cntrl", "Digit", "Graph", "Lower", "Print", "Punct", "Space", "Upper", "XDigit"}

// translateClasses rewrites Java's \p{Alpha} as POSIX's [:alpha:]. Confluent compiles patterns with Java, so registered
// schemas use these classes.
func translateClasses(text string) string {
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
		if negation, ok := map[string]string{`\p`: "", `\P`: "^"}[token]; ok && strings.HasPrefix(text, "{") {
			if name, rest, closed := strings.Cut(text[1:], "}"); closed && slices.Contains(javaClasses, name) {
				if token, text = "[:"+negation+strings.ToLower(name)+":]", rest; !inSet {
					token = "[" + token + "]"
				}
			}
		}
		out.WriteString(token)
	}
	return out.String()
}

// matcher runs the matches of one validation or comparison.
type matcher struct{ spent time.Duration }

func (m *matcher) match(p *pattern, text string) (bool, error) {
	start := time.Now()
	ok, err := p.regexp.MatchString(text)
	if m.spent += time.Since(start); err != nil || m.spent > patternTimeout {
		return false, errPatternTimeout // the engine's error quotes the text
	}
	return ok, nil
}
