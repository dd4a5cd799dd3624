package jsonschema

import (
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// followLeniently resolves a $ref that has no target by the specification, but has one in Confluent, whose parser is stricter
// from draft 2019-09 on. r is the resource at the location of the $ref, or nil.
func (c *compiler) followLeniently(l link, r *resource, fragment string) (*input.Value, *resource) {
	own := l.from.resource.document
	if v := own.withID(l.to); v != nil && v != l.from.source {
		return v, own.root
	}
	fragment = strings.ReplaceAll(fragment, "+", " ")
	if own.root.draft >= draft2019 {
		return c.follow(r, fragment)
	}
	fragment = strings.TrimRight(fragment, "/")
	if strings.HasPrefix(l.to, "#") { // even within a subschema that has an $id
		return c.follow(own.root, fragment)
	}
	named := c.dependencies[l.to]
	if named == nil {
		return c.follow(r, fragment)
	}
	if v, within := c.follow(named.root, fragment); v != nil {
		return v, within
	}
	return named.root.source, named.root
}

// withID returns the first object whose $id is exactly a text, even under an unknown keyword, or nil.
func (d *document) withID(id string) *input.Value {
	if d.ids == nil {
		d.ids = map[string]*input.Value{}
		d.addIDs(d.root.source)
	}
	return d.ids[id]
}

func (d *document) addIDs(v *input.Value) {
	if id := d.root.draft.idOf(v); id != "" && d.ids[id] == nil {
		d.ids[id] = v
	}
	for _, m := range v.Members() {
		d.addIDs(m.Value)
	}
	for _, item := range v.Items() {
		d.addIDs(item)
	}
}
