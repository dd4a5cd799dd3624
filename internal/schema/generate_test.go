package schema

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
)

type object = map[string]any

func marshal(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// avroGenerator generates Avro schemas. Each choice depends on the seed and on its position, so two generators with one seed
// produce schemas that differ only where noise has changed a choice.
type avroGenerator struct {
	seed    uint64
	noise   *rand.Rand
	defined map[string]bool
}

func avroPair(seed uint64) (reader, writer string) {
	noise := rand.New(rand.NewPCG(seed, 1))
	generate := func() string {
		g := avroGenerator{seed, noise, map[string]bool{}}
		t, _ := g.schema("", "", 3, true)
		return marshal(t)
	}
	return generate(), generate()
}

func (g *avroGenerator) choose(position string, n int) int {
	if g.noise.IntN(25) == 0 {
		return g.noise.IntN(n)
	}
	h := fnv.New64()
	_, _ = h.Write([]byte(position))
	return rand.New(rand.NewPCG(g.seed, h.Sum64())).IntN(n)
}

func (g *avroGenerator) oneOf(position string, values ...string) string {
	return values[g.choose(position, len(values))]
}

// schema returns a type, and the name under which a union may hold it once.
func (g *avroGenerator) schema(at, namespace string, depth int, mayBeUnion bool) (any, string) {
	kind := g.oneOf(at+"kind", "record", "record", "record", "record", "union", "union", "enum", "fixed", "array", "map", "primitive", "decimal")
	if depth == 0 || kind == "union" && !mayBeUnion {
		kind = g.oneOf(at+"leaf", "primitive", "primitive", "primitive", "enum", "decimal")
	}
	switch kind {
	case "primitive":
		name := g.oneOf(at+"primitive", "null", "boolean", "int", "long", "float", "double", "bytes", "string")
		return []any{name, object{"type": name}, object{"type": name, "logicalType": "date"}}[g.choose(at+"form", 3)], name
	case "decimal":
		return object{"type": "bytes", "logicalType": "decimal", "precision": 4 + g.choose(at+"precision", 3), "scale": g.choose(at+"scale", 3)}, "bytes"
	case "array", "map":
		element, _ := g.schema(at+"/e", namespace, depth-1, true)
		return object{"type": kind, map[string]string{"array": "items", "map": "values"}[kind]: element}, kind
	case "union":
		branches, names := []any{}, []string{}
		for i := range g.choose(at+"branches", 5) {
			trial := avroGenerator{g.seed, g.noise, map[string]bool{}}
			for name := range g.defined {
				trial.defined[name] = true
			}
			if branch, name := trial.schema(fmt.Sprint(at, "/", i), namespace, depth-1, false); !slices.Contains(names, name) {
				branches, names, g.defined = append(branches, branch), append(names, name), trial.defined
			}
		}
		return branches, kind
	}
	return g.named(at, kind, namespace, depth)
}

func (g *avroGenerator) named(at, kind, enclosing string, depth int) (any, string) {
	name := strings.ToUpper(kind[:1]) + g.oneOf(at+"name", "a", "b", "ü")
	namespace := g.oneOf(at+"namespace", enclosing, enclosing, enclosing, "x", "y.z")
	full := strings.TrimPrefix(namespace+"."+name, ".")
	if g.defined[full] {
		return full, full
	}
	g.defined[full] = true
	t := object{"type": kind, "name": name, "namespace": namespace}
	if g.choose(at+"aliased", 2) == 0 {
		t["aliases"] = []string{g.oneOf(at+"prefix", "", "", "x.", ".") + name[:1] + g.oneOf(at+"alias", "a", "b", "ü")}
		t["doc"], t["owner"] = "<\"\n>", object{"b": 1, "a": nil}
	}
	switch kind {
	case "fixed":
		t["size"] = g.choose(at+"size", 3)
	case "enum":
		t["symbols"] = []string{"A", "B", "C", "D"}[g.choose(at+"from", 2) : 2+g.choose(at+"to", 3)]
		if g.choose(at+"default", 3) == 0 {
			t["default"] = "B"
		}
	default:
		t["fields"] = g.fields(at, namespace, depth)
	}
	return t, full
}

func (g *avroGenerator) fields(record, namespace string, depth int) []any {
	fields := []any{}
	for _, name := range []string{"p", "q", "r"} {
		at := record + "/" + name
		if g.choose(at+"present", 3) == 0 {
			continue
		}
		field := object{"name": name + g.oneOf(at+"suffix", "", "", "2")}
		field["type"], _ = g.schema(at, namespace, depth-1, true)
		if g.choose(at+"default", 2) == 0 {
			field["default"], field["order"] = nil, "descending"
		}
		if g.choose(at+"aliased", 5) == 0 {
			field["aliases"] = []string{g.oneOf(at+"alias", name+"2", name+"2", name, "p", "old")}
		}
		fields = append(fields, field)
	}
	return fields
}

// jsonGenerator generates JSON schemas and documents from a vocabulary that is small enough for them to interact.
type jsonGenerator struct {
	*rand.Rand
	draft string
}

func (g jsonGenerator) pick(values ...any) any { return values[g.IntN(len(values))] }

func (g jsonGenerator) name() string { return g.pick("a", "b", "ab", "ü").(string) }

func (g jsonGenerator) number() any {
	return g.pick(0, 1, 2, -3, 10, 1.5, json.Number("1.0"), json.Number("1e1"), json.Number("9007199254740993"), json.Number("9007199254740992"))
}

func (g jsonGenerator) document(depth int) any {
	switch kind := g.IntN(4); {
	case depth > 0 && kind == 0:
		items := []any{}
		for range g.IntN(4) {
			items = append(items, g.document(depth-1))
		}
		return items
	case depth > 0 && kind == 1:
		members := object{}
		for range g.IntN(4) {
			members[g.name()] = g.document(depth - 1)
		}
		return members
	}
	return g.pick(nil, true, g.name(), g.name(), g.number(), g.number())
}

func (g jsonGenerator) schema(depth int) object {
	s := object{}
	sub := func() any {
		if g.IntN(6) == 0 {
			return g.pick(true, false)
		}
		return g.schema(depth - 1)
	}
	for range 1 + g.IntN(3) {
		switch kind := g.IntN(14); {
		case kind == 0:
			s["type"] = g.pick("integer", "number", "object", "array", []string{"string", "null"})
		case kind == 1:
			s[g.pick("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum").(string)] = g.number()
		case kind == 2:
			s[g.pick("min", "max").(string)+g.pick("Length", "Items", "Properties", "Contains").(string)] = g.IntN(3)
		case kind == 3:
			s["enum"] = []any{g.document(1), "b2"}
		case kind == 4 || depth == 0:
			rules := []object{
				{"const": g.document(1)},
				{"multipleOf": g.pick(2, 0.5)},
				{"pattern": "^a"},
				{"uniqueItems": true},
				{"required": []string{g.name()}},
				{"dependentRequired": object{"a": []string{"b"}}},
				{"dependencies": object{"b": []string{"a"}}},
				{"items": object{"$ref": "#"}},
			}
			for keyword, value := range rules[g.IntN(len(rules))] {
				s[keyword] = value
			}
		case kind <= 7:
			s[g.pick("not", "items", "contains", "additionalItems", "additionalProperties", "propertyNames", "unevaluatedItems", "unevaluatedProperties").(string)] = sub()
		case kind <= 9:
			s[g.pick("properties", "properties", "patternProperties", "dependentSchemas").(string)] = object{g.name(): sub(), g.name(): sub()}
		case kind <= 11:
			s[g.pick("allOf", "anyOf", "oneOf").(string)] = []any{sub(), sub()}
		case kind == 12:
			s["if"], s["then"], s["else"] = sub(), sub(), sub()
		case strings.Contains(g.draft, "2020"):
			s["prefixItems"] = []any{sub()}
		default:
			s["items"] = []any{sub()}
		}
	}
	return s
}
