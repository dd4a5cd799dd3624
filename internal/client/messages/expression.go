package messages

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/client"
)

const (
	maxParentheses     = 32
	operatorCharacters = "=!<>~"
)

// expressionParser reads this grammar:
//
//	or         = and {"||" and}
//	and        = term {"&&" term}
//	term       = "(" or ")" | comparison
//	comparison = word [operator word]
//
// A word needs quotes only if it would be ambiguous. It has no escapes, so that a backslash is always itself.
type expressionParser struct {
	rest  string
	scope scope
	// single is set for a lone comparison, in which no parenthesis can close a group.
	single bool
}

func newExpressionParser(text string, in scope) *expressionParser {
	text = strings.TrimSpace(text)
	return &expressionParser{rest: text, scope: in, single: !strings.HasPrefix(text, "(") && !strings.Contains(text, "&&") && !strings.Contains(text, "||")}
}

// parseExpression returns a warning if the text is valid only with literal values.
func parseExpression(text string, in scope) (_ predicate, warning string, _ error) {
	p := newExpressionParser(text, in)
	match, err := p.or(0)
	if err == nil && p.rest != "" {
		err = p.expected("&& or ||")
	}
	if err == nil {
		return match, "", nil
	}
	if match, ok := parseLiterally(text, in); ok {
		return match, fmt.Sprintf("comparing the values in %.200q as literal text: %v", text, err), nil
	}
	return nil, "", client.Invalidf("invalid field condition %.200q: %v", text, err)
}

// parseLiterally reads comparisons between " && " whose value is all text after the operator. Scripts and saved URLs
// have conditions such as age=<18 or version=~1.2, which cannot be distinguished from a mistyped operator.
func parseLiterally(text string, in scope) (_ predicate, ok bool) {
	var comparisons []predicate
	for part := range strings.SplitSeq(text, " && ") {
		p := newExpressionParser(part, in)
		match, err := p.comparison(p.literalOperand)
		if err != nil || !p.single || p.rest != "" {
			return nil, false
		}
		comparisons = append(comparisons, match)
	}
	return allOf(comparisons), true
}

func (p *expressionParser) accept(token string) (ok bool) {
	p.rest, ok = strings.CutPrefix(strings.TrimSpace(p.rest), token)
	return ok
}

func (p *expressionParser) expected(what string) error {
	if p.rest == "" {
		return fmt.Errorf("expected %s at the end", what)
	}
	return fmt.Errorf("expected %s before %.20q", what, p.rest)
}

func (p *expressionParser) or(depth int) (predicate, error) {
	operands, err := p.list("||", p.and, depth)
	return anyOf(operands), err
}

func (p *expressionParser) and(depth int) (predicate, error) {
	operands, err := p.list("&&", p.term, depth)
	return allOf(operands), err
}

func (p *expressionParser) list(separator string, item func(int) (predicate, error), depth int) (items []predicate, _ error) {
	for {
		next, err := item(depth)
		if items = append(items, next); err != nil || !p.accept(separator) {
			return items, err
		}
	}
}

func (p *expressionParser) term(depth int) (predicate, error) {
	if !p.accept("(") {
		return p.comparison(p.operand)
	}
	if depth == maxParentheses {
		return nil, fmt.Errorf("more than %d nested parentheses", maxParentheses)
	}
	group, err := p.or(depth + 1)
	if err == nil && !p.accept(")") {
		err = p.expected("a closing parenthesis")
	}
	return group, err
}

func (p *expressionParser) comparison(readOperand func(operator string) (string, error)) (predicate, error) {
	path, quoted, err := p.word(operatorCharacters)
	if err != nil {
		return nil, err
	}
	if !quoted && (strings.Trim(path, "&|") != path || strings.Contains(path, " & ") || strings.Contains(path, " | ")) {
		return nil, ambiguous(path)
	}
	// JSONPath and jq start a path with $. and with a dot.
	if path = strings.TrimPrefix(strings.TrimPrefix(path, "$."), "."); path == "" {
		return nil, p.expected("a path, such as user.id,")
	}
	operator, operand := p.operator(), ""
	if operator != "" {
		operand, err = readOperand(operator)
	}
	f := newField(path, operator, operand)
	return p.scope.anyPart(f.inPayload, f.inHeader), err
}

func (p *expressionParser) operand(operator string) (string, error) {
	operand, quoted, err := p.word("")
	if err == nil && !quoted {
		err = checkBareOperand(operator, operand)
	}
	return operand, err
}

// literalOperand reads the remaining text, unless that continues the operator, a number or the condition.
func (p *expressionParser) literalOperand(operator string) (string, error) {
	text := strings.TrimSpace(p.rest)
	first, _ := utf8.DecodeRuneInString(text)
	if strings.HasPrefix(p.rest, "=") || anotherCondition().MatchString(text) ||
		strings.ContainsAny(operator, "<>") && (!unicode.IsLetter(first) || strings.ContainsAny(text, operatorCharacters)) {
		return p.operand(operator)
	}
	p.rest = ""
	if n := len(text); n >= 2 && text[0] == text[n-1] && (first == '"' || first == '\'') {
		return text[1 : n-1], nil
	}
	return text, nil
}

func (p *expressionParser) operator() string {
	for _, operator := range []string{"==", "!=", "<=", ">=", "=", "<", ">", "~"} {
		if p.accept(operator) {
			return operator
		}
	}
	return ""
}

// word reads a path or a value. Without quotes, it also ends at any character of stop.
func (p *expressionParser) word(stop string) (word string, quoted bool, _ error) {
	for _, quote := range []string{`"`, `'`} {
		if p.accept(quote) {
			word, err := p.quoted(quote)
			return word, true, err
		}
	}
	end, open := 0, 0
	for ; end < len(p.rest); end++ {
		c, rest := p.rest[end], p.rest[end:]
		if strings.IndexByte(stop, c) >= 0 || strings.HasPrefix(rest, "&&") || strings.HasPrefix(rest, "||") || c == ')' && open == 0 && !p.single {
			break
		}
		switch c {
		case '(':
			open++
		case ')':
			open--
		}
	}
	word, p.rest = strings.TrimSpace(p.rest[:end]), p.rest[end:]
	if open > 0 && stop != "" { // such as not(a=1)
		return "", false, ambiguous(word)
	}
	return word, false, nil
}

// quoted reads up to the closing quote. A lone comparison may contain that quote again, as in name='O'Brien'.
func (p *expressionParser) quoted(quote string) (string, error) {
	word, rest, closed := strings.Cut(p.rest, quote)
	if !closed {
		return "", errors.New("a quote is not closed")
	}
	if p.single && strings.HasSuffix(rest, quote) && !strings.ContainsAny(rest, operatorCharacters+"|&") {
		word, rest = strings.TrimSuffix(p.rest, quote), ""
	}
	p.rest = rest
	return word, nil
}

// anotherCondition matches a value that continues with a condition, as in "x and b=2" or "x & b=2".
var anotherCondition = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)\s(and\s|or\s|[&|])[^=<>~]+[=<>~]`)
})

// checkBareOperand rejects values that are almost certainly a mistyped operator or conjunction.
func checkBareOperand(operator, operand string) error {
	orders := strings.ContainsAny(operator, "<>")
	switch {
	case operand == "" && orders:
		return fmt.Errorf("expected a value after %s", operator)
	case operand == "":
		return nil
	case operand[0] == '=', operand[0] == '>' && operator != "~",
		operator == "=" && (operand[0] == '<' && !strings.Contains(operand, ">") || operand[0] == '~' && !strings.HasPrefix(operand, "~/")):
		return fmt.Errorf("unknown operator %s%c; use = != < <= > >= or ~, or quote the value", operator, operand[0])
	case orders && strings.ContainsAny(operand, "=<>~&|()"), anotherCondition().MatchString(operand):
		return ambiguous(operand)
	}
	return nil
}

func ambiguous(word string) error {
	return fmt.Errorf("%.100q is ambiguous; join conditions with && or ||, or quote this text", word)
}
