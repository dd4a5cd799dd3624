package protobuf

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// MayBeReduced is false only if ReducedTo finds nothing that Fit would not. It spares parsing the stored schemas.
func (w *Writer) MayBeReduced() bool {
	reserves := false
	eachPart(w.schema.file.FileDescriptorProto(), func(e *descriptorpb.EnumDescriptorProto) {
		reserves = reserves || len(e.ReservedRange)+len(e.ReservedName) > 0
	})
	return w.form == descriptorForm || (reserves || strings.Contains(w.schema.text, aggregateStart)) && !w.HidesOrder()
}

// ReducedTo reports whether a stored schema is what Karapace keeps of the writer's. It has the same fields and message indexes,
// but its enums reserve nothing. Of a descriptor, Karapace also drops the services and most options, so that map entries
// become ordinary messages, and it prints optimize_for as a number. In a text, it puts quotes around all values within an
// aggregate option. Both make the option invalid.
func (w *Writer) ReducedTo(stored *Schema) bool {
	if !w.hasIndexesOf(stored) {
		return false
	}
	file, theirs := w.schema.descriptor(), stored.descriptor()
	eachPart(file, func(e *descriptorpb.EnumDescriptorProto) { e.ReservedRange, e.ReservedName = nil, nil })
	if w.form == descriptorForm {
		dropOptimizeFor(file)
		dropOptimizeFor(theirs)
		dropCustomOptions(file)
		file.Service, file.Extension = nil, nil
		eachPart(file, func(m *descriptorpb.DescriptorProto) { m.Options, m.Extension = nil, nil })
		eachPart(file, func(e *descriptorpb.EnumDescriptorProto) { e.Options = nil })
		eachPart(file, func(f *descriptorpb.FieldDescriptorProto) { f.Options, f.JsonName = nil, nil })
		eachPart(theirs, func(f *descriptorpb.FieldDescriptorProto) { f.JsonName = nil })
	} else if hasInvalidAggregate(theirs) && slices.Equal(aggregateValues(w.schema.text), aggregateValues(stored.text)) {
		dropAggregates(file)
		dropAggregates(theirs)
	}
	return bytes.Equal(declarations(file), declarations(theirs))
}

func dropOptimizeFor(file *descriptorpb.FileDescriptorProto) {
	options := file.Options
	if options == nil {
		return
	}
	options.OptimizeFor = nil
	options.UninterpretedOption = slices.DeleteFunc(options.UninterpretedOption, func(option *descriptorpb.UninterpretedOption) bool {
		return option.GetName()[0].GetNamePart() == "optimize_for"
	})
	if proto.Size(options) == 0 {
		file.Options = nil
	}
}

func hasInvalidAggregate(file *descriptorpb.FileDescriptorProto) (found bool) {
	eachPart(file, func(option *descriptorpb.UninterpretedOption) { found = found || option.AggregateValue != nil })
	return found
}

// dropAggregates removes the custom options whose values are messages.
func dropAggregates(file *descriptorpb.FileDescriptorProto) {
	eachPart(file, func(part withUninterpreted) {
		options := part.ProtoReflect()
		kept := slices.DeleteFunc(slices.Clone(part.GetUninterpretedOption()), func(option *descriptorpb.UninterpretedOption) bool {
			return option.AggregateValue != nil
		})
		options.Range(func(option protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
			if option == uninterpretedField(options) || option.IsExtension() && option.Message() != nil {
				options.Clear(option)
			}
			return true
		})
		appendUninterpreted(options, kept)
	})
}

// aggregateStart begins the value of an aggregate option in a canonical text.
const aggregateStart = "= {"

var aggregateToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|= \{|[{}]|[\w.+-]+:?`)

// aggregateValues returns the scalars within the aggregate options of a canonical text, without quotes, and each after the name
// of its field. They are sorted, because the printer merges and reorders only the options that are valid.
func aggregateValues(text string) (values []string) {
	depth, field := 0, ""
	for _, token := range aggregateToken.FindAllString(text, -1) {
		switch {
		case token == aggregateStart:
			depth++
		case depth == 0:
		case token == "{":
			depth++
		case token == "}":
			depth--
		case strings.HasSuffix(token, ":"):
			field = token
		default:
			token = strings.Trim(token, `"`)
			if number, err := strconv.ParseFloat(token, 64); err == nil {
				token = strconv.FormatFloat(number, 'g', -1, 64)
			}
			values = append(values, field+token)
		}
	}
	slices.Sort(values)
	return values
}
