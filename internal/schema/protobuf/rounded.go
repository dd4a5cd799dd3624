package protobuf

import (
	"fmt"
	"math"
	"strconv"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// withRoundedDefaults returns a copy of a file with the defaults of Confluent's normal form, or nil if that changes none.
func withRoundedDefaults(file *descriptorpb.FileDescriptorProto) *descriptorpb.FileDescriptorProto {
	rounded := proto.CloneOf(file)
	eachPart(rounded, func(f *descriptorpb.FieldDescriptorProto) {
		value, err := strconv.ParseFloat(f.GetDefaultValue(), 64)
		if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
			return
		}
		switch f.GetType() {
		case descriptorpb.FieldDescriptorProto_TYPE_DOUBLE:
			f.DefaultValue = new(fmt.Sprint(roundAsConfluent(value)))
		case descriptorpb.FieldDescriptorProto_TYPE_FLOAT:
			f.DefaultValue = new(fmt.Sprint(float32(roundAsConfluent(value))))
		}
	})
	if proto.Equal(rounded, file) {
		return nil
	}
	return rounded
}

// roundAsConfluent reads a number as a float if that has the same digits, and keeps three decimal places.
func roundAsConfluent(value float64) float64 {
	if narrow := float32(value); fmt.Sprint(narrow) == fmt.Sprint(value) {
		value = float64(narrow)
	}
	value, _ = strconv.ParseFloat(strconv.FormatFloat(value, 'f', 3, 64), 64) // the text is a valid number
	return value
}

// RoundsTo reports whether Confluent has stored a schema for the writer's, by rounding its defaults.
func (w *Writer) RoundsTo(stored *Schema) bool {
	rounded := *w
	rounded.declarations = w.rounded
	return len(w.rounded) > 0 && rounded.Fit(stored) >= Resolves
}
