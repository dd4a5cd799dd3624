package javaregexp

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// Exact is a Pattern that knows for which texts its results are certain to be Java's.
type Exact struct {
	*Pattern
	asciiOnly  bool // has \b, \B or (?U), which treat other letters differently in Java
	foldsCase  bool
	categories bool // has \p or \P
}

// lexeme splits a pattern into quotations, escapes, flags, repetition counts, starts of classes, and characters.
var lexeme = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\[pPx]\{[^}]*}|\\.|\(\?[a-zA-Z-]*[:)]|\{(?:0|[1-9]\d*)(?:,|,0|,[1-9]\d*)?}|\[\^?]?|.`)
})

// CompileExact is like Compile, but also rejects the patterns that Go and Java read differently.
func CompileExact(pattern string, maxSize int) (*Exact, error) {
	compiled, err := Compile(pattern, maxSize)
	if err != nil {
		return nil, err
	}
	e := &Exact{Pattern: compiled}
	if problem := e.inspect(pattern); problem != "" {
		return nil, fmt.Errorf("unsupported pattern %q: %s", pattern, problem)
	}
	return e, nil
}

// inspect records what a pattern uses. It returns why the pattern is unsupported, or "".
func (e *Exact) inspect(pattern string) (problem string) {
	inClass, beyondASCII := false, !isASCII(pattern)
	var outside []string // the lexemes that are not in a class
	words := lexeme().FindAllString(pattern, -1)
	for i, word := range words {
		if !inClass {
			outside = append(outside, word)
		}
		switch {
		case i > 0 && isZeroWidth(words[i-1]) && strings.Contains("*+?{", word[:1]): // Go would repeat what is before it
			return "nothing to repeat after " + words[i-1]
		case word == "[]" || word == "[^]" || word == "{" && !inClass:
			return "escape " + word[len(word)-1:] + " with a backslash"
		case word[0] == '[' || word == "]":
			inClass = word != "]"
		case word == `\b` || word == `\B` || word == "(?U)":
			e.asciiOnly = true
		case strings.HasPrefix(word, "(?") && strings.Contains(word, "U"):
			return "write the flag U separately, as (?U)"
		case strings.HasPrefix(word, "(?"):
			e.foldsCase = e.foldsCase || strings.Contains(word, "i")
		case word[0] != '\\':
		case word[1] == 'p' || word[1] == 'P':
			e.categories = true
			if name := strings.Trim(word[2:], "{}"); name != "" && name != "ASCII" && unicode.Categories[name] == nil {
				return word + " has another meaning in Java; list the characters in brackets"
			}
		case word[1] == 'x':
			beyondASCII = true
		case word[1] >= '0' && word[1] <= '9':
			return "backreferences and octal escapes are not supported"
		}
	}
	if e.foldsCase && (beyondASCII || e.categories) {
		return `(?i) applies only to ASCII in Java, and cannot be combined with other letters, \x or \p; list both cases in brackets`
	}
	if repeatsInnerGroup(outside) {
		return "a repeated group contains a capturing group; start the inner group with (?:"
	}
	if tree, _ := syntax.Parse(e.source, syntax.Perl); repeatsEmpty(tree) { // Compile has checked the syntax
		return "a repeated group can match an empty text; make the group match at least one character"
	}
	return ""
}

// isZeroWidth reports whether a lexeme is a setting of flags or an empty quotation.
func isZeroWidth(word string) bool {
	return word == `\Q\E` || strings.HasPrefix(word, "(?") && strings.HasSuffix(word, ")")
}

// repeatsInnerGroup reports whether a pattern has a loop such as (?:(a))*. When Java backtracks out of the loop, the inner
// group keeps its text. Go's syntax tree cannot distinguish that loop from (a)*.
func repeatsInnerGroup(words []string) bool {
	captures := 0
	var open []int // for each open group, the number of capturing groups before its content
	for i, word := range words {
		switch {
		case word == "(":
			captures++
			open = append(open, captures)
		case strings.HasPrefix(word, "(?") && strings.HasSuffix(word, ":"):
			open = append(open, captures)
		case word == ")" && len(open) > 0:
			last := len(open) - 1
			if captures > open[last] && i+1 < len(words) && strings.Contains("*+{", words[i+1][:1]) {
				return true
			}
			open = open[:last]
		}
	}
	return false
}

// repeatsEmpty reports whether an expression has a loop such as (a*)*, in which Java makes one more empty iteration.
func repeatsEmpty(e *syntax.Regexp) bool {
	loops := e.Op == syntax.OpStar || e.Op == syntax.OpPlus || e.Op == syntax.OpRepeat
	return loops && mayBeEmpty(e.Sub[0]) || slices.ContainsFunc(e.Sub, repeatsEmpty)
}

// IsExactFor reports whether matches and replacements in a text are certain to be Java's.
func (e *Exact) IsExactFor(text string) bool {
	const lastInOneUnit = 0xffff // Java can find a match between the two UTF-16 units of a later character
	return !strings.ContainsFunc(text, func(r rune) bool {
		switch {
		case unicode.IsControl(r) || r == '\u2028' || r == '\u2029' || r > lastInOneUnit: // $ and \s differ for line ends
			return true
		case e.foldsCase && (r == '\u212a' || r == '\u017f'): // Go takes the Kelvin sign for k, and the long s for s
			return true
		}
		return e.asciiOnly && r > unicode.MaxASCII || e.categories && !unicode.Is(settled, r)
	})
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII })
}

// settled has common characters whose category and case are the same in all versions of Unicode since Java 17.
var settled = &unicode.RangeTable{R16: []unicode.Range16{
	{Lo: 0x0000, Hi: 0x019a, Stride: 1}, // Latin
	{Lo: 0x019c, Hi: 0x024f, Stride: 1},
	{Lo: 0x0300, Hi: 0x05ff, Stride: 1}, // accents, Greek, Cyrillic, Armenian and Hebrew
	{Lo: 0x0620, Hi: 0x06ff, Stride: 1}, // Arabic
	{Lo: 0x1e00, Hi: 0x1fff, Stride: 1}, // more Latin and Greek
	{Lo: 0x3041, Hi: 0x30ff, Stride: 1}, // Japanese
	{Lo: 0x4e00, Hi: 0x9fa5, Stride: 1}, // Chinese
	{Lo: 0xac00, Hi: 0xd7a3, Stride: 1}, // Korean
	{Lo: 0xfb00, Hi: 0xfb06, Stride: 1}, // Latin ligatures
}}

// IsCaseExact reports whether converted, the result of ToLower or ToUpper for a text, is certain to be Java's.
func IsCaseExact(text, converted string) bool {
	isCased := func(r rune) bool { return unicode.In(r, unicode.Lu, unicode.Ll) }
	if strings.ContainsFunc(text, func(r rune) bool { return !unicode.Is(settled, r) && !isCaseless(r) }) {
		return false
	}
	// A sigma has another lower case at the end of a word, and Java finds the ends of words in another way.
	lowersSigma := strings.Contains(text, "Σ") && !strings.Contains(converted, "Σ")
	return !lowersSigma || !strings.ContainsFunc(text, func(r rune) bool { return !isCased(r) })
}

// isCaseless reports whether Unicode has assigned a character, and has given it no case.
func isCaseless(r rune) bool {
	return unicode.In(r, unicode.Lo, unicode.Mn, unicode.Mc, unicode.Nd, unicode.P, unicode.Z)
}
