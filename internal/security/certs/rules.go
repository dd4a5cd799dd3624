package certs

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Rules turn the subject of a certificate into the name of a user (ssl.principal.mapping.rules). The first that matches the whole subject counts:
//
//	DEFAULT                        the subject as it is
//	RULE:pattern/replacement/      every match of the pattern is replaced
//	RULE:pattern/replacement/L     the same in lower case; U: in upper case
type Rules []rule

type rule struct {
	pattern     *regexp.Regexp // nil: DEFAULT
	whole       *regexp.Regexp // matches a subject that the pattern matches as a whole
	source      string
	size        int  // of the pattern, as sizeOf counts
	matchesNone bool // the pattern can match an empty text
	replacement []piece
	lettering   func(string) string // nil: as it is
}

// piece is a part of a replacement.
type piece struct {
	text  string
	group int // of the pattern, if text is empty
}

// ErrNoRule says that no rule applies, so that the client has no name and is not let in.
var ErrNoRule = errors.New("no rule in ssl.principal.mapping.rules applies")

// Rules take up to a kilobyte of memory for each unit of their size, in which x{1000} counts as what it stands for.
const (
	maxPattern   = 16 << 10 // bytes
	maxRulesSize = 50_000
)

var errRulesTooLarge = fmt.Errorf("the rules exceed %d characters with repetitions expanded; use fewer rules, or + instead of repetition counts", maxRulesSize)

// ParseRules reads a list of rules, separated by commas. Patterns are expressions of Java. An error says which of them Go cannot take.
func ParseRules(text string) (Rules, error) {
	if len(text) > maxRulesSize {
		return nil, errRulesTooLarge
	}
	var rules Rules
	room := maxRulesSize
	for rest := strings.TrimSpace(text); rest != ""; {
		var r rule
		var err error
		if after, ok := strings.CutPrefix(rest, "RULE:"); ok {
			if r, rest, err = parseRule(after, room); err != nil {
				return nil, err
			}
			rules, room = append(rules, r), room-r.size
		} else if after, ok := strings.CutPrefix(rest, "DEFAULT"); ok {
			rules, rest = append(rules, rule{}), after
		}
		rest = strings.TrimSpace(rest)
		after, ok := strings.CutPrefix(rest, ",")
		if !ok && rest != "" {
			return nil, fmt.Errorf("invalid rule %q; use DEFAULT or RULE:pattern/replacement/, optionally followed by L or U", rest)
		}
		rest = strings.TrimSpace(after)
	}
	return rules, nil
}

// parseRule reads what follows RULE: and returns the rest. The size of its pattern may be room at the most.
func parseRule(text string, room int) (r rule, rest string, err error) {
	pattern, rest, ok := upToSlash(text)
	replacement, rest, ok2 := upToSlash(rest)
	if !ok || !ok2 {
		return r, "", fmt.Errorf("rule %q is incomplete; use RULE:pattern/replacement/", text)
	}
	if len(pattern) > maxPattern {
		return r, "", fmt.Errorf("pattern %.40q... exceeds %d KiB; split it into several rules", pattern, maxPattern>>10)
	}
	if r.source, err = fromJava(pattern); err != nil {
		return r, "", err
	}
	tree, err := syntax.Parse(r.source, syntax.Perl)
	if err == nil {
		if r.size, r.matchesNone = sizeOf(tree), mayBeEmpty(tree); r.size > room {
			return r, "", errRulesTooLarge
		}
		r.pattern, err = regexp.Compile(r.source)
	}
	if err == nil {
		r.whole, err = regexp.Compile(`\A(?:` + r.source + `)\z`)
	}
	if err != nil {
		return r, "", fmt.Errorf("unsupported pattern %q: %w", pattern, err)
	}
	if r.replacement, err = parseReplacement(replacement, r.pattern.NumSubexp()); err != nil {
		return r, "", err
	}
	switch {
	case strings.HasPrefix(rest, "L"):
		r.lettering, rest = lower, rest[1:]
	case strings.HasPrefix(rest, "U"):
		r.lettering, rest = upper, rest[1:]
	}
	return r, rest, nil
}

// upToSlash cuts text at the first slash without a backslash before it.
func upToSlash(text string) (before, after string, ok bool) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '/':
			return text[:i], text[i+1:], true
		}
	}
	return text, "", false
}

// anyInJava is what a dot matches in Java: anything but the end of a line.
const anyInJava = `[^\n\r\x{85}\x{2028}\x{2029}]`

// fromJava writes a pattern of Java so that it means the same to Go. It refuses character classes within others, which Go reads in another way:
// [a[b]] and [a&&b].
func fromJava(pattern string) (string, error) {
	var b strings.Builder
	inside := false
	for i := 0; i < len(pattern); i++ {
		c := pattern[i]
		switch {
		case strings.HasPrefix(pattern[i:], `\Q`):
			quoted, _, _ := strings.Cut(pattern[i:], `\E`)
			b.WriteString(quoted)
			i += len(quoted) - 1
			continue
		case c == '\\' && i+1 < len(pattern):
			b.WriteByte(c)
			i++
			c = pattern[i]
		case inside && (c == '[' || strings.HasPrefix(pattern[i:], "&&")):
			return "", fmt.Errorf("unsupported pattern %q: nested character class", pattern)
		case c == '.' && !inside && !strings.Contains(pattern, "(?s"):
			b.WriteString(anyInJava)
			continue
		case c == '[':
			inside = true
		case c == ']':
			inside = false
		}
		b.WriteByte(c)
	}
	return b.String(), nil
}

// sizeOf returns about how many characters an expression has with its repetitions written out.
func sizeOf(e *syntax.Regexp) int {
	size := 1 + len(e.Rune)
	if e.Op == syntax.OpCharClass {
		size = 1 + len(e.Rune)/16 // \pL has hundreds of ranges, of which each is small
	}
	for _, sub := range e.Sub {
		size += sizeOf(sub) * max(1, e.Min, e.Max)
	}
	return size
}

// mayBeEmpty reports whether an expression can match an empty text.
func mayBeEmpty(e *syntax.Regexp) bool {
	switch e.Op {
	case syntax.OpLiteral, syntax.OpCharClass, syntax.OpAnyChar, syntax.OpAnyCharNotNL, syntax.OpNoMatch:
		return false
	case syntax.OpCapture, syntax.OpPlus:
		return mayBeEmpty(e.Sub[0])
	case syntax.OpRepeat:
		return e.Min == 0 || mayBeEmpty(e.Sub[0])
	case syntax.OpConcat:
		for _, s := range e.Sub {
			if !mayBeEmpty(s) {
				return false
			}
		}
		return true
	case syntax.OpAlternate:
		for _, s := range e.Sub {
			if mayBeEmpty(s) {
				return true
			}
		}
		return false
	}
	return true
}

// parseReplacement reads a replacement as Java does: $1 is a group, and a backslash takes the next character as it is. As in Kafka, $4 is text if there
// are groups, but not so many.
func parseReplacement(text string, groups int) ([]piece, error) {
	var pieces []piece
	literal := func(s string) { pieces = append(pieces, piece{text: s}) }
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text):
			i++
			literal(text[i : i+1])
		case c == '$' && i+1 < len(text) && text[i+1] >= '0' && text[i+1] <= '9':
			group := int(text[i+1] - '0')
			if group > groups {
				if groups == 0 {
					return nil, fmt.Errorf("replacement %q refers to a group, but the pattern has none", text)
				}
				literal("$")
				continue
			}
			for i++; i+1 < len(text) && text[i+1] >= '0' && text[i+1] <= '9' && group*10+int(text[i+1]-'0') <= groups; i++ {
				group = group*10 + int(text[i+1]-'0')
			}
			pieces = append(pieces, piece{group: group})
		case c == '$' || c == '\\':
			return nil, fmt.Errorf("replacement %q has a stray %c; escape it with a backslash", text, c)
		default:
			literal(text[i : i+1])
		}
	}
	return pieces, nil
}

// Name returns the name of the user for a subject.
func (rules Rules) Name(subject string) (string, error) {
	for i := range rules {
		r := &rules[i]
		if r.pattern == nil {
			return subject, nil
		}
		if !r.whole.MatchString(subject) {
			continue
		}
		name := r.replaceAll(subject)
		if r.lettering != nil {
			name = r.lettering(name)
		}
		return name, nil
	}
	return "", fmt.Errorf("%w to %q", ErrNoRule, subject)
}

// replaceAll replaces every match. Java finds an empty match behind another one too, and Go does not: .* matches a text twice in Java.
func (r *rule) replaceAll(subject string) string {
	var b strings.Builder
	end := 0
	replace := func(match []int) {
		for _, p := range r.replacement {
			if p.text != "" {
				b.WriteString(p.text)
			} else if from := match[2*p.group]; from >= 0 {
				b.WriteString(subject[from:match[2*p.group+1]])
			}
		}
	}
	for _, match := range r.pattern.FindAllStringSubmatchIndex(subject, -1) {
		b.WriteString(subject[end:match[0]])
		replace(match)
		end = match[1]
		if match[0] < match[1] && r.matchesNone {
			if empty := r.emptyAt(subject, end); empty != nil {
				replace(empty)
			}
		}
	}
	return b.String() + subject[end:]
}

// emptyAt returns the match of the pattern at a place of the subject if it is empty, else nil.
func (r *rule) emptyAt(subject string, at int) []int {
	const most = 1000 // of what regexp lets a repetition have
	n := utf8.RuneCountInString(subject[:at])
	before := strings.Repeat(`(?s:.{`+strconv.Itoa(most)+`})`, n/most) + `(?s:.{` + strconv.Itoa(n%most) + `})`
	p, err := regexp.Compile(`\A` + before + `(` + r.source + `)`)
	if err != nil {
		return nil
	}
	match := p.FindStringSubmatchIndex(subject)
	if match == nil || match[2] != match[3] {
		return nil
	}
	return match[2:]
}

// lower and upper change the case as Java does for English, with ß in upper case as SS.
func lower(s string) string { return strings.ToLower(s) }

func upper(s string) string { return strings.ToUpper(strings.ReplaceAll(s, "ß", "SS")) }
