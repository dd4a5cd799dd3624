package serde

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/twmb/avro"
)

// reference is a schema that another schema uses.
type reference struct{ name, source string }

// avroType is a node of a schema with its names resolved. A recursive schema has cycles.
type avroType struct {
	*avro.SchemaNode
	logical  string      // "" unless the logical type is valid
	children []*avroType // the fields, the branches, or the element
	// ambiguous marks a union of several records, whose JSON does not reveal the branch.
	ambiguous bool
}

// parseAvro expects each reference after those that it uses. It accepts the invalid names, defaults and logical types
// that registries store, because none of them affects the binary encoding.
func parseAvro(source string, references []reference) (*avroType, error) {
	var cache avro.SchemaCache
	parse := func(source string) (*avro.Schema, error) {
		var tree any
		if err := json.Unmarshal([]byte(source), &tree); err != nil {
			return nil, fmt.Errorf("invalid JSON: %w", err)
		}
		relax(tree)
		relaxed, err := json.Marshal(tree)
		if err != nil {
			return nil, err
		}
		return cache.Parse(string(relaxed), avro.WithLaxNames(func(string) error { return nil }))
	}
	for _, r := range references {
		if _, err := parse(r.source); err != nil {
			return nil, fmt.Errorf("%s: %w", r.name, err)
		}
	}
	parsed, err := parse(source)
	if err != nil {
		return nil, err
	}
	return resolveAvro(parsed.Root())
}

// relax removes the attributes that only schema resolution uses, and invalid decimal annotations.
func relax(tree any) {
	switch node := tree.(type) {
	case []any:
		for _, child := range node {
			relax(child)
		}
	case map[string]any:
		for _, attribute := range []string{"default", "aliases", "order"} {
			delete(node, attribute)
		}
		if kind, ok := node["type"].(string); ok && node["logicalType"] == "decimal" {
			size, _ := node["size"].(float64)
			if n := (avro.SchemaNode{Type: kind, Size: int(size), Props: node}); !n.OkLogicalType() {
				delete(node, "logicalType")
			}
		}
		for _, attribute := range []string{"type", "fields", "items", "values"} {
			relax(node[attribute])
		}
	}
}

// avroNames collects the definitions and the uses of named types. A use may precede its definition.
type avroNames struct {
	defined map[string]*avroType
	used    map[*avroType]string // the enclosing namespace
	unions  []*avroType
}

func resolveAvro(node *avro.SchemaNode) (*avroType, error) {
	names := avroNames{defined: map[string]*avroType{}, used: map[*avroType]string{}}
	root := names.build(node, "")
	for use, namespace := range names.used {
		definition := cmp.Or(names.defined[fullName(namespace, use.Type)], names.defined[use.Type])
		if definition == nil {
			return nil, fmt.Errorf("unknown type %s", use.Type)
		}
		*use = *definition
	}
	for _, union := range names.unions {
		records := 0
		for _, branch := range union.children {
			if branch.isRecord() {
				records++
			}
		}
		union.ambiguous = records > 1
	}
	return root, nil
}

func (n *avroNames) build(node *avro.SchemaNode, namespace string) *avroType {
	t := &avroType{SchemaNode: node}
	if node.OkLogicalType() {
		t.logical = node.LogicalType
	}
	switch node.Type {
	case "null", "boolean", "int", "long", "float", "double", "string", "bytes":
	case "record", "error", "enum", "fixed":
		n.defined[fullName(node.Namespace, node.Name)] = t
		for i := range node.Fields {
			t.children = append(t.children, n.build(&node.Fields[i].Type, node.Namespace))
		}
	default:
		switch {
		case node.Type == "array" && node.Items != nil:
			t.children = []*avroType{n.build(node.Items, namespace)}
		case node.Type == "map" && node.Values != nil:
			t.children = []*avroType{n.build(node.Values, namespace)}
		case node.Branches != nil:
			n.unions = append(n.unions, t)
			for i := range node.Branches {
				t.children = append(t.children, n.build(&node.Branches[i], namespace))
			}
		default:
			n.used[t] = namespace
		}
	}
	return t
}

func (t *avroType) isRecord() bool { return t.Type == "record" || t.Type == "error" }

func fullName(namespace, name string) string {
	if !strings.Contains(name, ".") {
		name = namespace + "." + name
	}
	return strings.TrimPrefix(name, ".")
}
