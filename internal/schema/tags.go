package schema

import (
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// Tag is an inline tag of a field or a type. Rules, such as an encryption, select fields by their tags.
type Tag struct{ Path, Name string }

// Tags returns the inline tags of the schema, without those of its references.
func (s *Schema) Tags() (tags []Tag) {
	visit := func(path, name string) { tags = append(tags, Tag{path, name}) }
	if file := s.Protobuf(); file != nil {
		file.EachTag(visit)
	} else if root, err := input.ParseJSON([]byte(s.Text())); err == nil && s.Type() == Avro {
		eachAvroTag(root, "", "", visit)
	} else if err == nil {
		eachJSONTag(root, "", visit)
	}
	return tags
}

func visitTags(v *input.Value, path string, visit func(path, name string)) {
	for _, tag := range v.Get("confluent:tags").Items() {
		visit(path, tag.Text())
	}
}

// eachAvroTag walks a type. A path is the full name of a type and the name of its field, so the order of fields does not affect it.
func eachAvroTag(v *input.Value, path, namespace string, visit func(path, name string)) {
	switch v.Get("type").Text() {
	case "record", "error", "enum", "fixed":
		if own := v.Get("namespace"); own != nil {
			namespace = own.Text()
		}
		path = v.Get("name").Text()
		if dot := strings.LastIndexByte(path, '.'); dot >= 0 {
			namespace = path[:dot]
		} else if namespace != "" {
			path = namespace + "." + path
		}
	}
	visitTags(v, path, visit)
	for _, field := range v.Get("fields").Items() {
		fieldPath := path + "." + field.Get("name").Text()
		visitTags(field, fieldPath, visit)
		eachAvroTag(field.Get("type"), fieldPath, namespace, visit)
	}
	for _, inner := range append([]*input.Value{v.Get("items"), v.Get("values")}, v.Items()...) {
		if inner != nil {
			eachAvroTag(inner, path, namespace, visit)
		}
	}
}

func eachJSONTag(v *input.Value, path string, visit func(path, name string)) {
	visitTags(v, path, visit)
	for _, m := range v.Members() {
		eachJSONTag(m.Value, path+"/"+m.Name, visit)
	}
	for i, item := range v.Items() {
		eachJSONTag(item, path+"/"+strconv.Itoa(i), visit)
	}
}
