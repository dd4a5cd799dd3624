package avro

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// maxName bounds a full name. Every use of a name within a namespace repeats the namespace.
const maxName = 1000

// Parse parses a schema whose dependencies each follow those that they use. Like Confluent, it does not validate the
// defaults of fields, and it accepts any characters in names.
func Parse(text string, dependencies []input.Dependency) (*Schema, error) {
	return parse(text, dependencies, false)
}

// ParseLax also accepts invalid aliases, sort orders and enum defaults, which other registries may store and which do
// not affect the binary encoding.
func ParseLax(text string, dependencies []input.Dependency) (*Schema, error) {
	return parse(text, dependencies, true)
}

func parse(text string, dependencies []input.Dependency, lax bool) (*Schema, error) {
	p := parser{named: map[string]*Type{}, lax: lax}
	for _, d := range dependencies {
		if p.document(d.Text); p.err != nil {
			return nil, fmt.Errorf("reference %.200s: %w", d.Name, p.err)
		}
	}
	for _, t := range p.named {
		t.referenced = true
	}
	root := p.document(text)
	if p.err != nil {
		return nil, p.err
	}
	for _, t := range p.named {
		if namespace, name := splitName(t.Name); t.referenced && namespace != "" && p.named[name] != nil {
			p.named[name].homonyms = append(p.named[name].homonyms, namespace)
		}
	}
	// A type that is used before its definition moves there, which can nest the text more deeply.
	printed := format(root, style{})
	if err := input.CheckLimits(string(printed)); err != nil {
		return nil, err
	}
	return &Schema{root: root, text: string(printed), irregular: p.irregular, blurred: p.blurred}, nil
}

// parser builds the types of a schema and its dependencies. After an error, its results are incomplete but not nil.
type parser struct {
	named     map[string]*Type
	forward   []*Type // used before their definition
	repeated  []*Type // further definitions of a name
	lax       bool
	irregular bool   // see Schema.Irregular
	blurred   string // see Schema.BlurredName
	err       error
}

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf(format, args...)
	}
}

// reject reports a fault that does not affect the binary encoding.
func (p *parser) reject(format string, args ...any) {
	if !p.lax {
		p.fail(format, args...)
	}
}

func (p *parser) document(text string) *Type {
	tree, err := input.ParseJSON(input.BlankComments(text))
	if err != nil {
		p.err = err
		return nil
	}
	p.forward, p.repeated = nil, nil
	root := p.parse(tree, "")
	for _, t := range p.forward {
		if t.Kind == undefined {
			p.fail("unknown type %.200q; define it, or add a reference to it", t.Name)
		}
	}
	for _, t := range p.repeated {
		if p.err == nil && !bytes.Equal(format(t, style{outline: true}), format(p.named[t.Name], style{outline: true})) {
			p.fail("type %s has two different definitions", t.Name)
		}
	}
	return root
}

func (p *parser) parse(v *input.Value, namespace string) *Type {
	if p.err != nil {
		return &Type{}
	}
	switch v.Kind() {
	case input.String:
		return p.find(v.Text(), namespace)
	case input.Array:
		return p.union(v, namespace)
	}
	var t *Type
	switch name := v.Get("type").Text(); name {
	case "":
		p.err = errors.New(`expected a type: a name, an array, or an object whose "type" is a string`)
		return &Type{}
	case "record", "error":
		return p.define(v, namespace, Record, p.fields)
	case "enum":
		return p.define(v, namespace, Enum, p.symbols)
	case "fixed":
		return p.define(v, namespace, Fixed, p.size)
	case "array":
		t = &Type{Kind: Array, Element: p.parse(p.require(v, "items", "an array"), namespace)}
	case "map":
		t = &Type{Kind: Map, Element: p.parse(p.require(v, "values", "a map"), namespace)}
	default:
		if t = p.find(name, namespace); !t.Kind.primitive() {
			return t
		}
	}
	t.annotate(v)
	return t
}

func (p *parser) require(v *input.Value, member, of string) *input.Value {
	if v.Get(member) == nil {
		p.fail("%.200s has no %q", of, member)
	}
	return v.Get(member)
}

func (p *parser) list(v *input.Value, member, of string) []*input.Value {
	if p.require(v, member, of).Kind() != input.Array {
		p.fail("%q of %.200s is not an array", member, of)
	}
	return v.Get(member).Items()
}

func primitiveKind(name string) (Kind, bool) {
	kind := Kind(slices.Index(kindNames[:], name))
	return kind, kind.primitive()
}

// find returns the type that a name denotes, which may be defined later.
func (p *parser) find(name, namespace string) *Type {
	if kind, ok := primitiveKind(name); ok {
		return &Type{Kind: kind}
	}
	full := qualify(name, namespace)
	if own, bare := p.named[full], p.named[name]; own != nil && own.open && bare != nil && bare.Kind != undefined && !bare.open {
		own.ambiguous = true
	}
	if own := p.named[name]; own != nil && own.open {
		if short := relative(name, namespace); short != name && p.named[short] != nil && p.named[short].Kind != undefined && !p.named[short].open {
			p.blurred = name
		}
	}
	for _, t := range []*Type{p.named[full], p.named[name]} {
		if t != nil && t.Kind != undefined {
			return t
		}
	}
	if p.named[full] == nil {
		p.named[full] = &Type{Name: full}
		p.forward = append(p.forward, p.named[full])
	}
	return p.named[full]
}

func (p *parser) union(v *input.Value, namespace string) *Type {
	t, seen := &Type{Kind: Union}, map[string]bool{}
	for _, item := range v.Items() {
		branch := p.parse(item, namespace)
		if branch.Kind == Union {
			p.fail("a union contains another union")
		} else if seen[branch.FullName()] {
			p.fail("a union contains %.200s twice", branch.FullName())
		}
		seen[branch.FullName()] = true
		t.Branches = append(t.Branches, branch)
	}
	return t
}

// define parses a named type. A name may be defined again in the same way, as happens if two dependencies contain it.
func (p *parser) define(v *input.Value, namespace string, kind Kind, body func(*Type, *input.Value)) *Type {
	if own := v.Get("namespace"); own.Kind() == input.String {
		namespace = own.Text()
	}
	full := qualify(v.Get("name").Text(), namespace)
	namespace, name := splitName(full)
	if _, isPrimitive := primitiveKind(full); isPrimitive || name == "" {
		p.fail("the name of a type of kind %s is missing, or is that of a primitive type", kind)
	} else if len(full) > maxName {
		p.err = cmp.Or(p.err, input.Exceeded("the name %.50s... is longer than %d bytes", full, maxName))
	}
	if p.checkName(name); p.err != nil {
		return &Type{}
	}
	if p.named[full] == nil {
		p.named[full] = &Type{Name: full}
	}
	t := p.named[full]
	if t.Kind != undefined {
		t = &Type{Name: full}
		p.repeated = append(p.repeated, t)
	}
	t.Kind, t.doc, t.isError = kind, doc(v), v.Get("type").Text() == "error"
	for _, alias := range p.aliases(v, namespace) {
		_, simple := splitName(alias)
		p.checkName(simple)
		t.aliases = append(t.aliases, alias)
	}
	t.open = true
	body(t, v)
	t.open = false
	t.annotate(v)
	return p.named[full]
}

func (p *parser) fields(t *Type, v *input.Value) {
	namespace, _ := splitName(t.Name)
	t.index = map[string]int{}
	for _, item := range p.list(v, "fields", t.Name) {
		f := Field{Name: item.Get("name").Text(), Default: item.Get("default"), doc: doc(item)}
		if item.Get("name").Kind() != input.String {
			p.fail("a field of %s has no name", t.Name)
		}
		p.declare(t, f.Name)
		f.Type = p.parse(p.require(item, "type", "field "+f.Name), namespace)
		switch order := strings.ToLower(item.Get("order").Text()); {
		case order == "descending" || order == "ignore":
			f.order = order
		case order != "ascending" && item.Get("order") != nil:
			p.reject("the order of field %.200s is not ascending, descending or ignore", f.Name)
		}
		f.aliases = p.aliases(item, "")
		f.properties = properties(item, "name", "type", "doc", "default", "order", "aliases")
		t.Fields = append(t.Fields, f)
	}
}

func (p *parser) symbols(t *Type, v *input.Value) {
	t.index = map[string]int{}
	for _, item := range p.list(v, "symbols", t.Name) {
		if item.Kind() != input.String {
			p.reject("a symbol of enum %s is not a string", t.Name)
		}
		p.declare(t, item.Text())
		t.Symbols = append(t.Symbols, item.Text())
	}
	if symbol := v.Get("default"); symbol.Kind() == input.String {
		if _, ok := t.index[symbol.Text()]; !ok {
			p.reject("the default of enum %s is not one of its symbols", t.Name)
		}
		t.defaultSymbol = symbol
	}
}

func (p *parser) size(t *Type, v *input.Value) {
	size, ok := integer(v.Get("size"))
	if !ok || size < 0 {
		p.fail("fixed %s has no valid size", t.Name)
	}
	t.Size = size
}

// declare adds the name of the next field or symbol.
func (p *parser) declare(t *Type, name string) {
	p.checkName(name)
	if _, ok := t.index[name]; ok {
		p.fail("%s declares %.200q twice", t.Name, name)
	}
	t.index[name] = len(t.index)
}

// checkName records whether a name, without its namespace, violates the specification. Connectors derive names from those
// of tables and columns.
func (p *parser) checkName(name string) {
	valid := name != ""
	for i, r := range name {
		valid = valid && (r == '_' || unicode.IsLetter(r) || i > 0 && unicode.IsDigit(r))
	}
	p.irregular = p.irregular || !valid
}

func (p *parser) aliases(v *input.Value, namespace string) (names []string) {
	list := v.Get("aliases")
	if list == nil {
		return nil
	}
	valid, seen := list.Kind() == input.Array, map[string]bool{}
	for _, item := range list.Items() {
		valid = valid && item.Kind() == input.String
		if name := qualify(item.Text(), namespace); !seen[name] {
			names, seen[name] = append(names, name), true
		}
	}
	if !valid {
		p.reject("the aliases of %.200s are not an array of strings", v.Get("name").Text())
	}
	return names
}

func doc(v *input.Value) *input.Value {
	if text := v.Get("doc"); text.Kind() == input.String {
		return text
	}
	return nil
}

// annotate sets the custom properties and the logical type.
func (t *Type) annotate(v *input.Value) {
	reserved := []string{"type", "name", "namespace", "doc", "aliases", "fields", "items", "values", "size", "symbols"}
	if t.Kind == Enum {
		reserved = append(reserved, "default")
	}
	t.properties = properties(v, reserved...)
	t.setLogical(v)
}

func properties(v *input.Value, reserved ...string) (custom []input.Member) {
	for _, m := range v.Members() {
		if !slices.Contains(reserved, m.Name) {
			custom = append(custom, m)
		}
	}
	return custom
}
