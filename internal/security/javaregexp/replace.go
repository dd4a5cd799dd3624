package javaregexp

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Replacement is the parsed text that replaces the matches of one Pattern.
type Replacement []piece

type piece struct {
	text  string
	group int // of the pattern, if text is empty
}

// Replacement parses a replacement, in which $1 is a group and a backslash quotes the next character.
func (p *Pattern) Replacement(text string) (Replacement, error) {
	return p.parseReplacement(text, false)
}

// LenientReplacement is like Replacement, but $4 is plain text if the pattern has one to three groups. Kafka reads
// ssl.principal.mapping.rules that way.
func (p *Pattern) LenientReplacement(text string) (Replacement, error) {
	return p.parseReplacement(text, true)
}

func (p *Pattern) parseReplacement(text string, lenient bool) (Replacement, error) {
	var pieces Replacement
	groups := p.anywhere.NumSubexp()
	digitAt := func(i int) bool { return i < len(text) && text[i] >= '0' && text[i] <= '9' }
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text):
			i++
			pieces = append(pieces, piece{text: text[i : i+1]})
		case c == '$' && digitAt(i+1):
			group := int(text[i+1] - '0')
			switch {
			case group <= groups:
				for i++; digitAt(i+1) && group*10+int(text[i+1]-'0') <= groups; i++ {
					group = group*10 + int(text[i+1]-'0')
				}
				pieces = append(pieces, piece{group: group})
			case groups == 0:
				return nil, fmt.Errorf("replacement %q refers to a group, but the pattern has none", text)
			case lenient:
				pieces = append(pieces, piece{text: "$"})
			default:
				return nil, fmt.Errorf("replacement %q refers to group %d, but the pattern has only %d", text, group, groups)
			}
		case c == '$' || c == '\\':
			return nil, fmt.Errorf("replacement %q has a stray %c; escape it with a backslash", text, c)
		default:
			pieces = append(pieces, piece{text: text[i : i+1]})
		}
	}
	return pieces, nil
}

// expand returns the replacement for a match in text.
func (r Replacement) expand(text string, match []int) string {
	var b strings.Builder
	for _, p := range r {
		if p.text != "" {
			b.WriteString(p.text)
		} else if from := match[2*p.group]; from >= 0 {
			b.WriteString(text[from:match[2*p.group+1]])
		}
	}
	return b.String()
}

// ReplaceFirst replaces the first match.
func (p *Pattern) ReplaceFirst(text string, with Replacement) string {
	match := p.anywhere.FindStringSubmatchIndex(text)
	if match == nil {
		return text
	}
	return text[:match[0]] + with.expand(text, match) + text[match[1]:]
}

// ReplaceAll replaces every match. Unlike Go, Java also finds an empty match right after another match, so .* matches
// a text twice.
func (p *Pattern) ReplaceAll(text string, with Replacement) string {
	var b strings.Builder
	end := 0
	for _, match := range p.anywhere.FindAllStringSubmatchIndex(text, -1) {
		b.WriteString(text[end:match[0]])
		b.WriteString(with.expand(text, match))
		end = match[1]
		if match[0] < match[1] && p.mayBeEmpty {
			if empty := p.emptyAt(text, end); empty != nil {
				b.WriteString(with.expand(text, empty))
			}
		}
	}
	return b.String() + text[end:]
}

// emptyAt returns the match at an offset of text if it is empty, and otherwise nil.
func (p *Pattern) emptyAt(text string, offset int) []int {
	const maxRepeat = 1000 // the limit of package regexp
	n := utf8.RuneCountInString(text[:offset])
	before := strings.Repeat(`(?s:.{`+strconv.Itoa(maxRepeat)+`})`, n/maxRepeat) + `(?s:.{` + strconv.Itoa(n%maxRepeat) + `})`
	anchored, err := regexp.Compile(`\A` + before + `(` + p.source + `)`)
	if err != nil {
		return nil
	}
	match := anchored.FindStringSubmatchIndex(text)
	if match == nil || match[2] != match[3] {
		return nil
	}
	return match[2:]
}
