package serde

import (
	"cmp"
	"fmt"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// protobufEncoding reads the JSON that the decoder writes.
func protobufEncoding(text string, used []schema.Dependency, message string) (appendFunc, error) {
	file, err := protobuf.Compile("schema", text, protobuf.Imports(used))
	if err != nil {
		return nil, err
	}
	descriptor := findMessage(file, message)
	if descriptor == nil || descriptor.IsMapEntry() {
		return nil, client.Invalidf("the schema has no message %s", cmp.Or(message, "type"))
	}
	reader := protoReader{file, linker.ResolverFromFile(file.Result)}
	return func(to, document []byte) ([]byte, error) {
		m, err := reader.read(document, descriptor)
		if err != nil {
			return nil, err
		}
		if message != "" && m.Descriptor() != descriptor {
			return nil, fmt.Errorf("its %s is %s, but %s is selected", typeMember, m.Descriptor().FullName(), descriptor.FullName())
		}
		if protobuf.AmbiguousIndexes(m.Descriptor()) {
			return nil, fmt.Errorf("%s follows a map in this version, so some clients would read it as another message; "+
				`follow "Replace an ambiguous version" in docs/applications/protobuf.md`, m.Descriptor().FullName())
		}
		// Equal keys must have equal bytes, or they would go to different partitions.
		return proto.MarshalOptions{Deterministic: true}.MarshalAppend(file.AppendIndexes(to, m.Descriptor()), m)
	}, nil
}
