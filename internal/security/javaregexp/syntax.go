package javaregexp

import (
	"fmt"
	"regexp/syntax"
	"strings"
)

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
		case !inside && strings.HasPrefix(pattern[i:], "(?U)"): // selects Unicode classes in Java, but lazy matching in Go
			i += len("(?U)") - 1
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
