package avro

import (
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// style selects a form of a schema's text.
type style struct {
	sorted bool // sort properties and aliases
	inline bool // define the types of dependencies
	// outline writes only what two definitions of a name must agree on: no docs, no aliases, and other named types by name.
	outline  bool
	identity bool // see Schema.Identity
	coerced  bool // see Schema.CoercedIdentity
	rounded  bool // see Schema.RoundedIdentity
	java     bool // see Schema.JavaIdentity
}

type printer struct {
	style
	out     []byte
	root    *Type
	defined map[string]bool
}

func format(root *Type, s style) []byte {
	s.sorted = s.sorted || s.outline
	p := printer{style: s, root: root, defined: map[string]bool{}}
	p.value(root, "")
	return p.out
}

func (p *printer) raw(text string)    { p.out = append(p.out, text...) }
func (p *printer) string(text string) { p.out = input.AppendString(p.out, text) }

// comma precedes an element or a member, unless it is the first.
func (p *printer) comma() {
	if last := p.out[len(p.out)-1]; last != '[' && last != '{' {
		p.raw(",")
	}
}

func (p *printer) key(name string) {
	p.comma()
	p.string(name)
	p.raw(":")
}

func (p *printer) text(name, value string) {
	p.key(name)
	p.string(value)
}

func (p *printer) member(name string, v *input.Value) {
	if v != nil {
		p.key(name)
		p.json(v)
	}
}

func (p *printer) json(v *input.Value) {
	if p.identity {
		p.identityValue(v)
	} else {
		p.out = v.Append(p.out, p.sorted)
	}
}

func (p *printer) strings(name string, list []string) {
	p.key(name)
	p.raw("[")
	for _, s := range list {
		p.comma()
		p.string(s)
	}
	p.raw("]")
}

func (p *printer) value(t *Type, namespace string) {
	switch {
	case t.Name != "":
		p.named(t, namespace)
	case t.Kind == Union:
		p.raw("[")
		for _, branch := range t.Branches {
			p.comma()
			p.value(branch, namespace)
		}
		p.raw("]")
	case t.Kind.primitive() && len(t.properties) == 0:
		p.string(t.Kind.String())
	default:
		p.raw("{")
		p.text("type", t.Kind.String())
		switch t.Kind {
		case Array:
			p.key("items")
			p.value(t.Element, namespace)
		case Map:
			p.key("values")
			p.value(t.Element, namespace)
		}
		p.properties(t.properties, t.Logical)
		p.raw("}")
	}
}

func (p *printer) named(t *Type, enclosing string) {
	namespace, name := splitName(t.Name)
	byName := t.referenced && !p.inline
	if p.outline {
		byName = t != p.root
	}
	if byName || p.defined[t.Name] {
		if namespace == "" && (p.defined[enclosing+"."+name] || !p.inline && slices.Contains(t.homonyms, enclosing)) {
			p.string("." + name)
		} else {
			p.string(relative(t.Name, enclosing))
		}
		return
	}
	p.defined[t.Name] = true
	p.raw("{")
	if t.isError && !p.coerced {
		p.text("type", "error")
	} else {
		p.text("type", t.Kind.String())
	}
	p.text("name", name)
	if p.coerced && namespace == "" {
		namespace = enclosing
	}
	if namespace != enclosing {
		p.text("namespace", namespace)
	}
	if !p.coerced || t.doc.Text() != "" {
		p.doc(t.doc)
	}
	switch t.Kind {
	case Record:
		p.fields(t.Fields, namespace)
	case Enum:
		p.strings("symbols", t.Symbols)
		p.member("default", t.defaultSymbol)
	case Fixed:
		p.key("size")
		p.raw(strconv.Itoa(t.Size))
	}
	p.properties(t.properties, t.Logical)
	p.aliases(t.aliases, namespace)
	p.raw("}")
}

// relative shortens a full name within its namespace, unless it would read as a keyword.
func relative(full, enclosing string) string {
	if namespace, name := splitName(full); namespace == enclosing && !slices.Contains(kindNames[:], name) {
		return name
	}
	return full
}

func (p *printer) fields(fields []Field, namespace string) {
	p.key("fields")
	p.raw("[")
	for _, f := range fields {
		p.comma()
		p.raw("{")
		p.text("name", f.Name)
		p.key("type")
		p.value(f.Type, namespace)
		p.doc(f.doc)
		p.fieldDefault(f)
		if f.order != "" {
			p.text("order", f.order)
		}
		p.aliases(f.aliases, "")
		p.properties(f.properties, "")
		p.raw("}")
	}
	p.raw("]")
}

func (p *printer) doc(text *input.Value) {
	if !p.outline {
		p.member("doc", text)
	}
}

func (p *printer) aliases(aliases []string, namespace string) {
	if len(aliases) == 0 || p.outline {
		return
	}
	aliases = slices.Clone(aliases)
	for i, alias := range aliases {
		if space, _ := splitName(alias); p.java && space == "" {
			aliases[i] = qualify(alias, namespace)
		}
	}
	if p.sorted {
		slices.Sort(aliases)
	}
	for i, alias := range aliases {
		if space, _ := splitName(alias); space == "" && namespace != "" {
			aliases[i] = "." + alias
		} else {
			aliases[i] = relative(alias, namespace)
		}
	}
	p.strings("aliases", aliases)
}

// properties writes custom properties. Sorted, those of a logical type come first, as Confluent has them.
func (p *printer) properties(members []input.Member, logical string) {
	leads := func(m input.Member) bool {
		return logical != "" && m.Name == "logicalType" || logical == "decimal" && (m.Name == "precision" || m.Name == "scale")
	}
	if p.sorted {
		sorted := input.SortMembers(members)
		members = slices.DeleteFunc(slices.Clone(sorted), func(m input.Member) bool { return !leads(m) })
		members = append(members, slices.DeleteFunc(sorted, leads)...)
	}
	for _, m := range members {
		p.member(m.Name, m.Value)
	}
}
