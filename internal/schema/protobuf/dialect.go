package protobuf

import (
	"bytes"
	"errors"
	"regexp"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Confluent's parser reads more than protoc's grammar. For example, Kafka Connect derives packages from names that often have
// a hyphen. What has no equivalent in that grammar is hidden from the parser behind these escapes, and restored afterward.
const (
	hyphenEscape = "_HYPHEN__"
	dotEscape    = "_DOT__"
	listEscape   = "_LIST__: " // the only field of a message value that stands for a list
)

var (
	// tokens splits a text into strings, comments, numbers, names, white space and punctuation. An open string or comment
	// extends to the end, which keeps the search linear.
	tokens = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"?|'(?:[^'\\]|\\.)*'?|//[^\n]*|/\*.*?(?:\*/|$)|` +
		`\d[\w.]*|\.?[A-Za-z_][\w.-]*|\s+|.`)
	escapeOrControl = regexp.MustCompile(`(?s)\\.|[\n\x00]`)
	dotBeforeDigit  = regexp.MustCompile(`\.(\d)`)
	nameToken       = regexp.MustCompile(`^\.?[A-Za-z_]`)
	suffixedFloat   = regexp.MustCompile(`^\d+(?:\.\d*)?[fF]$`)
	paddedDecimal   = regexp.MustCompile(`^0\d*[89]\d*$`)

	unescaper = strings.NewReplacer(hyphenEscape, "-", dotEscape, ".")
)

func isString(token string) bool { return token[0] == '"' || token[0] == '\'' }

func isComment(token string) bool {
	return strings.HasPrefix(token, "//") || strings.HasPrefix(token, "/*")
}

// parseText parses protoc's grammar or, for a lenient compiler, Confluent's. A syntax error has its place in the original text.
func (c *compiler) parseText(name, text string) (*ast.FileNode, error) {
	parse := func(text string) (*ast.FileNode, error) {
		if err := checkText(text); err != nil {
			return nil, err
		}
		return parser.Parse(name, strings.NewReader(text), reporter.NewHandler(nil))
	}
	tree, err := parse(text)
	if err == nil && countPackages(tree) <= 1 || !c.lenient {
		return tree, err
	}
	translated, translatedErr := parse(translate(text))
	if translatedErr != nil && err != nil {
		return nil, err
	}
	return translated, translatedErr
}

func countPackages(tree *ast.FileNode) (n int) {
	for _, declaration := range tree.Decls {
		if _, ok := declaration.(*ast.PackageNode); ok {
			n++
		}
	}
	return n
}

// translate converts Confluent's grammar to protoc's.
func translate(text string) string {
	all := tokens.FindAllString(text, -1)
	var code []*string
	for i, token := range all {
		if strings.TrimSpace(token) != "" && !isComment(token) {
			code = append(code, &all[i])
		}
	}
	translateStatements(code)
	dropFloatSuffixes(code)
	previous := ""
	var closers []string // for each open bracket
	for i, token := range code {
		original := *token
		switch {
		case original == "Inf" && (previous == "+" || previous == "-"): // as Go's serializer prints it
			*code[i-1], *token = strings.TrimPrefix(previous, "+"), "inf"
		case original == "[" && previous == "=":
			*token, closers = "{"+listEscape+"[", append(closers, "]}")
		case original == "[":
			closers = append(closers, "]")
		case original == "]" && len(closers) > 0:
			*token, closers = closers[len(closers)-1], closers[:len(closers)-1]
		case original != "":
			*token = translateLiteral(original, previous == "=" || previous == ":")
		}
		previous = original
	}
	return strings.Join(all, "")
}

// translateStatements keeps only the last package, quotes the paths of imports, and splits mixed reservations.
func translateStatements(code []*string) {
	var lastPackage []*string
	start, depth := 0, 0
	for end, token := range code {
		switch *token {
		case "{":
			start, depth = end+1, depth+1
		case "}":
			start, depth = end+1, depth-1
		case ";":
			statement := code[start : end+1]
			start = end + 1
			switch keyword := *statement[0]; {
			case keyword == "package" && depth == 0:
				for _, earlier := range lastPackage {
					*earlier = ""
				}
				lastPackage = statement
			case keyword == "import" && depth == 0 && !isString(*code[end-1]):
				*code[end-1] = `"` + *code[end-1] + `"`
			case keyword == "reserved" && !nameToken.MatchString(*statement[1]):
				splitReservation(statement)
			}
		}
	}
}

// dropFloatSuffixes changes 1.5f to 1.5 in an aggregate option, and in the default of a floating-point field. Elsewhere, Java can
// read that token as a string.
func dropFloatSuffixes(code []*string) {
	var kind, name, operator string // the type of the current field, and the last two tokens except for a sign
	for i, token := range code {
		switch {
		case *token == "-":
			continue
		case *token == ";":
			kind = ""
		case *token == "=" && kind == "" && i >= 2:
			kind = *code[i-2]
		case suffixedFloat.MatchString(*token) && (operator == ":" || name == "default" && (kind == "float" || kind == "double")):
			*token = strings.TrimRight(*token, "fF")
		}
		name, operator = operator, *token
	}
}

func splitReservation(statement []*string) {
	for i := 1; i < len(statement)-1; i++ {
		if *statement[i] == "," && isString(*statement[i-1]) != isString(*statement[i+1]) {
			*statement[i] = "; reserved "
		}
	}
}

func translateLiteral(token string, isValue bool) string {
	switch {
	case isString(token):
		return escapeOrControl.ReplaceAllStringFunc(token, translateEscape)
	case paddedDecimal.MatchString(token):
		return strings.TrimLeft(token, "0")
	case !nameToken.MatchString(token):
		return token
	case isValue:
		token = strings.ReplaceAll(token, ".", dotEscape)
	}
	return strings.ReplaceAll(dotBeforeDigit.ReplaceAllString(token, dotEscape+"$1"), "-", hyphenEscape)
}

// translateEscape drops the backslash of an unknown escape, as Confluent does.
func translateEscape(escape string) string {
	character := strings.TrimPrefix(escape, `\`)
	switch {
	case character == "\n":
		return `\n`
	case character == "\x00":
		return `\000`
	case strings.ContainsAny(character, `abfnrtvxXuU01234567?'"\`):
		return escape
	}
	return character
}

// restoreEscapes undoes the escapes of translate in the values of options, and wherever a package can appear.
func restoreEscapes(file *descriptorpb.FileDescriptorProto) error {
	restore := func(names ...*string) {
		for _, name := range names {
			if name != nil {
				*name = unescaper.Replace(*name)
			}
		}
	}
	restore(file.Package)
	eachPart(file, func(f *descriptorpb.FieldDescriptorProto) { restore(f.TypeName, f.Extendee) })
	eachPart(file, func(m *descriptorpb.MethodDescriptorProto) { restore(m.InputType, m.OutputType) })
	eachPart(file, func(part *descriptorpb.UninterpretedOption_NamePart) { restore(part.NamePart) })
	eachPart(file, func(option *descriptorpb.UninterpretedOption) {
		if list, ok := strings.CutPrefix(option.GetAggregateValue(), listEscape); ok {
			option.IdentifierValue, option.AggregateValue = &list, nil // the printer writes an identifier verbatim
		}
		restore(option.IdentifierValue, option.AggregateValue)
	})
	encoded := marshal(file)
	if bytes.Contains(encoded, []byte(hyphenEscape)) || bytes.Contains(encoded, []byte(dotEscape)) {
		return errors.New("only the name of a package can contain a hyphen, or a part that starts with a digit")
	}
	return nil
}
