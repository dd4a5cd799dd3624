// Package javaregexp matches and replaces text as java.util.regex does, for the rules that map certificate subjects
// and Kerberos principals to user names. It uses Go's engine, so matching takes linear time, and patterns that need
// backtracking are rejected.
//
// A Pattern is immutable. The package has no state.
package javaregexp

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
)

// Pattern is a compiled Java regular expression.
type Pattern struct {
	source     string // in Go's syntax
	anywhere   *regexp.Regexp
	whole      *regexp.Regexp
	size       int
	mayBeEmpty bool
}

// ErrTooLarge means that a pattern exceeds the size that the caller allows.
var ErrTooLarge = errors.New("the pattern is too large")

// Compile parses a pattern whose Size is at most maxSize.
func Compile(pattern string, maxSize int) (*Pattern, error) {
	source, err := fromJava(pattern)
	if err != nil {
		return nil, err
	}
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return nil, fmt.Errorf("unsupported pattern %q: %w", pattern, err)
	}
	p := &Pattern{source: source, size: sizeOf(tree), mayBeEmpty: mayBeEmpty(tree)}
	if p.size > maxSize {
		return nil, ErrTooLarge
	}
	p.anywhere, err = regexp.Compile(source)
	if err == nil {
		p.whole, err = regexp.Compile(`\A(?:` + source + `)\z`)
	}
	if err != nil {
		return nil, fmt.Errorf("unsupported pattern %q: %w", pattern, err)
	}
	return p, nil
}

// Size approximates the length of the pattern with its repetitions expanded. Each unit takes up to a kilobyte of memory.
func (p *Pattern) Size() int { return p.size }

// Matches reports whether the pattern matches the whole text.
func (p *Pattern) Matches(text string) bool { return p.whole.MatchString(text) }
