package schema

import (
	"strconv"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// Tag is an inline tag of a field or a type. Rules, such as an encryption, select fields by their tags.
type Tag struct{ Path, Name string }

// Tags returns the inline tags of the schema, without those of its references.
func (s *Schema) Tags() (tags []Tag) {
	visit := func(path, name string) { tags = append(tags, Tag{path, name}) }
	if file := s.Protobuf(); file != nil {
		file.EachTag(visit)
	} else if root, err := input.ParseJSON([]byte(s.Text())); err == nil {
		eachTag(root, "", s.Type() == Avro, visit)
	}
	return tags
}

// eachTag walks a JSON document. A path in Avro is the name of a type and of its field, so the order of fields does not affect it.
func eachTag(v *input.Value, path string, isAvro bool, visit func(path, name string)) {
	below := func(step string) string {
		if isAvro {
			return path
		}
		return path + "/" + step
	}
	switch name := v.Get("name").Text(); {
	case !isAvro || name == "":
	case v.Get("fields") != nil || v.Get("symbols") != nil || v.Get("size") != nil:
		path = name
	default:
		path += "." + name
	}
	for _, tag := range v.Get("confluent:tags").Items() {
		visit(path, tag.Text())
	}
	for _, m := range v.Members() {
		eachTag(m.Value, below(m.Name), isAvro, visit)
	}
	for i, item := range v.Items() {
		eachTag(item, below(strconv.Itoa(i)), isAvro, visit)
	}
}
