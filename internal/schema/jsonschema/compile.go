package jsonschema

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// maxPatterns bounds the different patterns of a schema and its dependencies, whose compiled form is large.
const maxPatterns = 2000

var typeNames = []string{"null", "boolean", "integer", "number", "string", "array", "object"}

// compiler builds the nodes of a schema and its dependencies. After an error, its results are incomplete.
type compiler struct {
	nodes        map[*input.Value]*node
	byURL        map[string]*resource
	byName       map[string]*resource // the dependencies, without "./"
	dependencies map[string]*document // by their exact names
	patterns     map[string]*pattern
	links        []link
	unions       []*node
	size         int // of the texts
	err          error

	prefersNames bool // see resourceAt
	ambiguous    bool // that preference has changed a target

	reference string // the name of the dependency that is being compiled
	current   *node  // whose keywords are being compiled
	uses      map[*node][]*node
	faults    map[*node]error
	irregular bool // see Schema.Irregular
}

// expect reports a value that is present, but not of a kind.
func (c *compiler) expect(v *input.Value, kind input.Kind, keyword string) *input.Value {
	if v != nil && v.Kind() != kind {
		c.fail(fmt.Errorf("%.200s must be %s", keyword, map[input.Kind]string{
			input.Bool: "a boolean", input.Number: "a number", input.String: "a string", input.Array: "an array", input.Object: "an object",
		}[kind]))
		return nil
	}
	return v
}

// schema compiles a value. Errors call it by a name.
func (c *compiler) schema(v *input.Value, in *resource, name string) *node {
	if v == nil || c.err != nil {
		return c.nodes[v]
	}
	n := c.nodes[v]
	if n == nil {
		n = &node{source: v, resource: in, never: v.Literal() == "false"}
		c.nodes[v] = n
		c.within(n, func() { keywords{c, n}.compile(name) })
	}
	c.use(n)
	return n
}

// keywords reads the keywords of one schema.
type keywords struct {
	c *compiler
	n *node
}

func (k keywords) compile(name string) {
	n := k.n
	if n.source.Kind() == input.Bool || k.c.expect(n.source, input.Object, name) == nil {
		return
	}
	k.c.identify(n)
	k.c.unused(func() {
		k.schemaMap("definitions")
		k.schemaMap("$defs")
	})
	k.link("$ref", false)
	if !n.ignoresSiblings() {
		k.general()
		n.stringRules, n.numberRules, n.arrayRules, n.objectRules = k.stringRules(), k.numberRules(), k.arrayRules(), k.objectRules()
	}
}

// since holds the first draft of the keywords that draft 4 lacks. Earlier drafts ignore them.
func since(keyword string) draft {
	switch keyword {
	case "const", "contains", "propertyNames":
		return draft6
	case "if", "then", "else":
		return draft7
	case "$recursiveRef", "dependentRequired", "dependentSchemas", "minContains", "maxContains", "unevaluatedItems", "unevaluatedProperties":
		return draft2019
	case "$dynamicRef", "prefixItems":
		return draft2020
	}
	return draft4
}

func (k keywords) raw(keyword string) *input.Value {
	if k.n.resource.draft < since(keyword) {
		return nil
	}
	return k.n.source.Get(keyword)
}

func (k keywords) has(keywords ...string) bool {
	return slices.ContainsFunc(keywords, func(keyword string) bool { return k.raw(keyword) != nil })
}

func (k keywords) get(keyword string, kind input.Kind) *input.Value {
	return k.c.expect(k.raw(keyword), kind, keyword)
}

func (k keywords) schema(keyword string) *node {
	return k.c.schema(k.raw(keyword), k.n.resource, keyword)
}

// schemaList returns nil only if the keyword is absent.
func (k keywords) schemaList(keyword string) (list []*node) {
	v := k.get(keyword, input.Array)
	if v != nil {
		list = []*node{}
	}
	for _, item := range v.Items() {
		list = append(list, k.c.schema(item, k.n.resource, "an element of "+keyword))
	}
	return list
}

func (k keywords) schemaMap(keyword string) map[string]*node {
	members := k.get(keyword, input.Object).Members()
	if members == nil {
		return nil
	}
	schemas := map[string]*node{}
	for _, m := range members {
		schemas[m.Name] = k.c.schema(m.Value, k.n.resource, keyword+"/"+m.Name)
	}
	return schemas
}

func (k keywords) strings(v *input.Value, keyword string) (list []string) {
	for _, item := range k.c.expect(v, input.Array, keyword).Items() {
		list = append(list, k.c.expect(item, input.String, "an element of "+keyword).Text())
	}
	slices.Sort(list)
	return slices.Compact(list)
}

func (k keywords) link(keyword string, dynamic bool) {
	if v := k.get(keyword, input.String); v != nil {
		k.c.links = append(k.c.links, link{k.n, v.Text(), dynamic})
	}
}

func (k keywords) number(keyword string) *number {
	v := k.get(keyword, input.Number)
	if v == nil {
		return nil
	}
	rounded, _ := strconv.ParseFloat(v.Literal(), 64) // infinite if it is out of range
	return &number{exact(v.Literal()), rounded, isShort(v.Literal())}
}

func (k keywords) span(noun string) span {
	count := func(keyword string) int {
		n := k.number(keyword)
		if n == nil {
			return -1
		}
		if !n.exact.IsInt() {
			k.c.fail(fmt.Errorf("%s must be an integer", keyword))
		}
		if n.exact.Sign() < 0 { // generators write -1 for "unlimited"
			k.c.irregular = true
			return -1
		}
		return int(min(n.rounded, math.MaxInt32))
	}
	return span{count("min" + noun), count("max" + noun)}
}

func (k keywords) pattern(text string) *pattern {
	c := k.c
	if c.patterns[text] == nil && c.err == nil {
		p, err := compilePattern(text)
		c.fail(err)
		c.patterns[text], c.irregular = p, c.irregular || p != nil && p.irregular
	}
	if len(c.patterns) > maxPatterns {
		c.fail(input.Exceeded("the schema has more than %d patterns", maxPatterns))
	}
	return c.patterns[text]
}

func (k keywords) general() {
	n := k.n
	k.get("title", input.String)
	k.get("description", input.String)
	k.link("$dynamicRef", true)
	if n.resource.draft == draft2019 {
		k.link("$recursiveRef", true)
	}
	if v := k.raw("type"); v.Kind() == input.String {
		n.types = []string{v.Text()}
	} else if n.types = k.strings(v, "type"); v != nil && n.types == nil {
		k.c.fail(fmt.Errorf("type must name at least one of %v", typeNames))
	}
	for _, name := range n.types {
		if !slices.Contains(typeNames, name) {
			k.c.fail(fmt.Errorf("type %.200q is not one of %v", name, typeNames))
		}
	}
	if v := k.get("enum", input.Array); v != nil {
		n.enum = keys(v.Items()...)
	}
	if v := k.raw("const"); v != nil {
		n.constant = keys(v)
	}
	n.allOf, n.anyOf, n.oneOf = k.schemaList("allOf"), k.schemaList("anyOf"), k.schemaList("oneOf")
	if len(n.anyOf) > 1 || len(n.oneOf) > 1 {
		k.c.unions = append(k.c.unions, n)
	}
	n.not, n.condition = k.schema("not"), k.schema("if")
	if n.condition != nil {
		n.then, n.otherwise = k.schema("then"), k.schema("else")
		return
	}
	k.c.unused(func() {
		k.schema("then")
		k.schema("else")
	})
}

func keys(values ...*input.Value) map[string]bool {
	set := map[string]bool{}
	for _, v := range values {
		set[string(appendKey(nil, v))] = true
	}
	return set
}

func (k keywords) stringRules() *stringRules {
	if !k.has("minLength", "maxLength", "pattern") {
		return nil
	}
	r := &stringRules{length: k.span("Length")}
	if v := k.get("pattern", input.String); v != nil {
		r.pattern = k.pattern(v.Text())
	}
	return r
}

func (k keywords) numberRules() *numberRules {
	if !k.has("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf") {
		return nil
	}
	r := &numberRules{minimum: k.number("minimum"), maximum: k.number("maximum"), multipleOf: k.number("multipleOf")}
	if r.multipleOf != nil && r.multipleOf.exact.Sign() <= 0 {
		k.c.irregular = true
		if r.multipleOf.exact.Sign() == 0 {
			k.c.fail(errors.New("multipleOf must be positive, but is 0"))
		}
	}
	if k.n.resource.draft > draft4 {
		r.exclusiveMinimum, r.exclusiveMaximum = k.number("exclusiveMinimum"), k.number("exclusiveMaximum")
		return r
	}
	if k.get("exclusiveMinimum", input.Bool).Literal() == "true" {
		r.exclusiveMinimum = r.minimum
	}
	if k.get("exclusiveMaximum", input.Bool).Literal() == "true" {
		r.exclusiveMaximum = r.maximum
	}
	return r
}

func (k keywords) arrayRules() *arrayRules {
	if !k.has("items", "prefixItems", "additionalItems", "minItems", "maxItems", "uniqueItems", "contains", "unevaluatedItems") {
		return nil
	}
	r := &arrayRules{
		count: k.span("Items"), unique: k.get("uniqueItems", input.Bool).Literal() == "true",
		contains: k.schema("contains"), containsCount: k.span("Contains"), unevaluatedItems: k.schema("unevaluatedItems"),
	}
	if r.containsCount.min < 0 {
		r.containsCount.min = 1
	}
	if k.n.resource.draft < draft2020 {
		r.additionalItems = k.schema("additionalItems")
	}
	if k.n.resource.draft < draft2020 && k.raw("items").Kind() == input.Array {
		r.tuple = k.schemaList("items")
	} else if r.tuple, r.items = k.schemaList("prefixItems"), k.schema("items"); r.tuple != nil {
		r.additionalItems, r.items = r.items, nil
	} else if k.n.resource.draft >= draft2020 && r.items != nil && r.items.never { // a closed tuple without items
		r.tuple, r.additionalItems, r.items = []*node{}, r.items, nil
	} else if r.items != nil && r.additionalItems != nil && r.additionalItems.never { // no effect without a tuple
		r.additionalItems = nil
	}
	return r
}

func (k keywords) objectRules() *objectRules {
	if !k.has("properties", "required", "minProperties", "maxProperties", "patternProperties", "additionalProperties", "propertyNames",
		"dependencies", "dependentRequired", "dependentSchemas", "unevaluatedProperties") {
		return nil
	}
	r := &objectRules{
		size: k.span("Properties"), required: k.strings(k.raw("required"), "required"), properties: k.schemaMap("properties"),
		additional: k.schema("additionalProperties"), propertyNames: k.schema("propertyNames"), unevaluatedProperties: k.schema("unevaluatedProperties"),
	}
	patterns := k.schemaMap("patternProperties")
	for _, m := range k.raw("patternProperties").Members() {
		r.patternProperties = append(r.patternProperties, patternProperty{k.pattern(m.Name), patterns[m.Name]})
	}
	for _, keyword := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
		for _, m := range k.get(keyword, input.Object).Members() {
			if r.dependentRequired == nil {
				r.dependentRequired, r.dependentSchemas = map[string][]string{}, map[string]*node{}
			}
			if keyword == "dependentRequired" || keyword == "dependencies" && m.Value.Kind() == input.Array {
				r.dependentRequired[m.Name] = k.strings(m.Value, keyword+"/"+m.Name)
			} else {
				r.dependentSchemas[m.Name] = k.c.schema(m.Value, k.n.resource, keyword+"/"+m.Name)
			}
		}
	}
	return r
}
