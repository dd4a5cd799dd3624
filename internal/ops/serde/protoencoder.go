package serde

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// protobufEncoding reads Protobuf's JSON mapping.
func protobufEncoding(text string, used []schema.Dependency, message string) (appendFunc, error) {
	file, err := protobuf.Compile("schema", text, protobuf.Imports(used))
	if err != nil {
		return nil, err
	}
	descriptor := findMessage(file, message)
	if descriptor == nil || descriptor.IsMapEntry() {
		return nil, ops.Invalidf("the schema has no message %s", cmp.Or(message, "type"))
	}
	indexes := messageIndexes(descriptor)
	reading := protojson.UnmarshalOptions{Resolver: linker.ResolverFromFile(file), RecursionLimit: maxProtoDepth}
	return func(to, document []byte) ([]byte, error) {
		m := dynamicpb.NewMessage(descriptor)
		if err := reading.Unmarshal(document, m); err != nil {
			return nil, err
		}
		// Equal keys must have equal bytes, or they would go to different partitions.
		return proto.MarshalOptions{Deterministic: true}.MarshalAppend(append(to, indexes...), m)
	}, nil
}

// messageIndexes returns the counted path to a message. A single zero stands for the first message.
func messageIndexes(m protoreflect.Descriptor) []byte {
	var path []int
	for ; m.Parent() != nil; m = m.Parent() {
		path = append(path, m.Index())
	}
	if slices.Equal(path, []int{0}) {
		return []byte{0}
	}
	encoded := binary.AppendVarint(nil, int64(len(path)))
	for _, index := range slices.Backward(path) {
		encoded = binary.AppendVarint(encoded, int64(index))
	}
	return encoded
}
