package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/chronik-stream/chronik/internal/platform/text"
)

// file reads a configuration file. A valid YAML configuration is YAML under any name. Otherwise, the name and the content
// decide whether the file is a Java properties file.
func (l *loader) file(path string) {
	content, err := os.ReadFile(path)
	if err != nil {
		l.fail(&Error{Why: "cannot read the configuration file: " + reason(err), Hint: "check the path in --config or CHRONIK_CONFIG"}, path)
		return
	}
	l.yaml(path, content)
	if len(l.errs) > 0 && isProperties(path, content) {
		l.found, l.errs = Inputs{}, nil
		l.properties(path, content)
	}
}

func isProperties(path string, content []byte) bool {
	switch strings.ToLower(filepath.Ext(path)) {
	case ".properties":
		return true
	case ".yaml", ".yml":
		return false
	}
	return propertyLine.Match(text.Decode(content))
}

// properties reads a Java properties file for the translator.
func (l *loader) properties(path string, content []byte) {
	decoded, err := text.ReadProperties(bytes.NewReader(content))
	var list []text.Property
	if err == nil {
		list, err = text.Properties(decoded)
	}
	if err != nil {
		l.fail(&Error{Why: "cannot read the properties file: " + err.Error()}, path)
	}
	isUTF8, hasByteOrderMark := utf8.Valid(content), bytes.HasPrefix(content, []byte("\ufeff"))
	for _, p := range list {
		unicode := isUTF8 && p.BeyondASCII || hasByteOrderMark && p.Line == 1 || strings.TrimSpace(p.Value) != strings.Trim(p.Value, " \t\n\v\f\r")
		origin := Origin{FromFile, fmt.Sprintf("%s:%d", path, p.Line)}
		l.foreign = append(l.foreign, Foreign{p.Name, Input{Text: strings.TrimSpace(p.Value), Origin: origin, Unicode: unicode}, p.IsPadded()})
	}
}

// yaml reads the text of the file at path: one mapping of property names to scalars, or lists of scalars.
func (l *loader) yaml(path string, content []byte) {
	content = text.Decode(content)
	line := 0
	for part := range bytes.Lines(content) {
		line++
		if !utf8.Valid(part) || bytes.IndexByte(part, 0) >= 0 { // a 0 is in UTF-16 and UTF-32 without a mark
			l.fail(&Error{Why: "is not valid UTF-8; save the file as UTF-8"}, fmt.Sprintf("%s:%d", path, line))
			return
		}
	}
	d := yaml.NewDecoder(bytes.NewReader(content))
	var root *yaml.Node
	for {
		var doc yaml.Node
		err := d.Decode(&doc)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			place, e := notYAML(path, content, err)
			l.fail(e, place)
			return
		}
		switch next := doc.Content[0]; {
		case next.Kind == yaml.ScalarNode && next.Tag == "!!null": // nothing between two marks, or comments
		case root != nil:
			l.fail(&Error{Why: "is in a second YAML document, which starts after a --- line", Hint: "remove that line; all properties must be in one document"},
				fmt.Sprintf("%s:%d", path, next.Line))
			return
		default:
			root = next
		}
	}
	if root == nil {
		return // an empty file sets nothing
	}
	if root.Kind != yaml.MappingNode {
		l.fail(&Error{Why: "must contain lines of the form name: value", Hint: fromProperties(content)}, fmt.Sprintf("%s:%d", path, root.Line))
		return
	}
	seen := map[string]int{}
	for i := 0; i+1 < len(root.Content); i += 2 {
		key, value := root.Content[i], root.Content[i+1]
		place := fmt.Sprintf("%s:%d", path, key.Line)
		name := ShownName(key.Value)
		if line, twice := seen[key.Value]; twice {
			l.fail(&Error{Name: name, Why: fmt.Sprintf("is already set in line %d", line), Hint: "remove one"}, place)
			continue
		}
		seen[key.Value] = key.Line
		content, e := yamlText(name, value)
		if e == nil {
			e = cutByComment(name, value)
		}
		if e != nil {
			l.fail(e, place)
			continue
		}
		l.set(key.Value, content, Origin{FromFile, place})
	}
}

// cutByComment refuses a value that lacks its end, because YAML takes a # behind a space for the begin of a comment, also in a password.
func cutByComment(name string, n *yaml.Node) *Error {
	end := ""
	switch {
	case strings.HasSuffix(name, "sasl.jaas.config"):
		end = ";"
	case name == "initial.users":
		end = "]"
	}
	if end == "" || n.LineComment == "" || strings.HasSuffix(strings.TrimSpace(n.Value), end) {
		return nil
	}
	return &Error{Name: name, Why: "is truncated at #, which starts a comment in YAML", Hint: "put the whole value in single quotes"}
}

func yamlText(name string, n *yaml.Node) (string, *Error) {
	switch n.Kind {
	case yaml.ScalarNode:
		mark := ""
		switch {
		case n.Anchor != "" && n.Value == "":
			mark = "&"
		case strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!"):
			mark = "!"
		}
		if mark != "" { // the value would be what stands behind the word: nothing, of most passwords
			return "", &Error{Name: name, Why: "starts with " + mark + ", which is a special character in YAML", Hint: "put the value in single quotes"}
		}
		value := n.Value
		if n.Tag == "!!null" {
			value = ""
		}
		if value == "" && emptyMisleads(name) {
			return "", isEmpty(name)
		}
		return value, nil
	case yaml.SequenceNode:
		var items []string
		for _, item := range n.Content {
			if item.Kind != yaml.ScalarNode {
				return "", &Error{Name: name, Why: "list items must be scalar values"}
			}
			items = append(items, item.Value)
		}
		return strings.Join(items, ","), nil
	case yaml.MappingNode:
		return "", &Error{Name: name, Why: "is a nested mapping, but property names are flat", Hint: "write num.partitions: 3, not num: {partitions: 3}"}
	default:
		return "", &Error{Name: name, Why: "must be a scalar value or a list of scalar values"}
	}
}

// notYAML makes an Error and its place from an error of the YAML library, "yaml: line 3: ...". Tabs, which look like the spaces that
// YAML needs, get an error of their own.
func notYAML(path string, content []byte, err error) (place string, e *Error) {
	line := 0
	for part := range bytes.Lines(content) {
		line++
		text := bytes.TrimLeft(part, " \t")
		if indent := part[:len(part)-len(text)]; bytes.IndexByte(indent, '\t') >= 0 && len(bytes.TrimSpace(text)) > 0 && text[0] != '#' {
			return fmt.Sprintf("%s:%d", path, line), &Error{Why: "is indented with a tab, but YAML requires spaces"}
		}
	}
	why := strings.TrimPrefix(err.Error(), "yaml: ")
	if number, rest, ok := strings.Cut(strings.TrimPrefix(why, "line "), ": "); ok && strings.HasPrefix(why, "line ") {
		path, why = path+":"+number, rest
	}
	if m := unknownAnchor.FindStringSubmatch(why); m != nil { // it may be a password
		if before, _, found := bytes.Cut(content, []byte("*"+m[1])); found {
			path = fmt.Sprintf("%s:%d", path, bytes.Count(before, []byte("\n"))+1)
		}
		return path, &Error{Why: "has a value that starts with *, which is a special character in YAML", Hint: "put the value in single quotes"}
	}
	hint := fromProperties(content)
	if hint == "" && strings.Contains(why, "cannot start any token") {
		hint = "put a value that starts with a special character in single quotes"
	}
	return path, &Error{Why: "is not valid YAML: " + why, Hint: hint}
}

var unknownAnchor = regexp.MustCompile(`^unknown anchor '(.*)' referenced$`)

var propertyLine = regexp.MustCompile(`(?m)^[a-z][\w.-]*[ \t]*=`)

// fromProperties returns the hint for a YAML file with lines of the form name=value, and "" for others.
func fromProperties(content []byte) string {
	if !propertyLine.Match(content) {
		return ""
	}
	return "if this is a Java properties file, give it a name that ends in .properties"
}
