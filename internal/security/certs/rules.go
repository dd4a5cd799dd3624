package certs

import (
	"errors"
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/security/javaregexp"
)

// Rules turn the subject of a certificate into the name of a user (ssl.principal.mapping.rules). The first that matches the whole subject counts:
//
//	DEFAULT                        the subject as it is
//	RULE:pattern/replacement/      every match of the pattern is replaced
//	RULE:pattern/replacement/L     the same in lower case; U: in upper case
type Rules []rule

type rule struct {
	pattern     *javaregexp.Pattern // nil: DEFAULT
	replacement javaregexp.Replacement
	lettering   func(string) string // nil: as it is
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
			rules, room = append(rules, r), room-r.pattern.Size()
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
	r.pattern, err = javaregexp.Compile(pattern, room)
	if errors.Is(err, javaregexp.ErrTooLarge) {
		err = errRulesTooLarge
	}
	if err != nil {
		return r, "", err
	}
	if r.replacement, err = r.pattern.LenientReplacement(replacement); err != nil {
		return r, "", err
	}
	switch {
	case strings.HasPrefix(rest, "L"):
		r.lettering, rest = javaregexp.ToLower, rest[1:]
	case strings.HasPrefix(rest, "U"):
		r.lettering, rest = javaregexp.ToUpper, rest[1:]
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

// Name returns the name of the user for a subject.
func (rules Rules) Name(subject string) (string, error) {
	for i := range rules {
		r := &rules[i]
		if r.pattern == nil {
			return subject, nil
		}
		if !r.pattern.Matches(subject) {
			continue
		}
		name := r.pattern.ReplaceAll(subject, r.replacement)
		if r.lettering != nil {
			name = r.lettering(name)
		}
		return name, nil
	}
	return "", fmt.Errorf("%w to %q", ErrNoRule, subject)
}
