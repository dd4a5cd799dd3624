// Package protobuf compiles, prints and compares Protobuf schemas, and validates messages.
package protobuf

import (
	"encoding/base64"
	"fmt"
	"sync"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// fileName is the name that Confluent gives to the file of every schema.
const fileName = "default"

// Schema is a compiled .proto file.
type Schema struct {
	file    linker.Result
	text    string
	layouts func() layouts
}

// Parse compiles a file, which is text or a FileDescriptorProto in base64. Imports from google/protobuf, google/type and
// confluent need no dependency.
func Parse(text string, dependencies []input.Dependency) (*Schema, error) {
	s, err := compileAndPrint(text, dependencies)
	if err == nil && s.text != text {
		// The canonical text is what is stored, so everything derives from it. This also validates a descriptor.
		s, err = compileAndPrint(s.text, dependencies)
	}
	if err != nil {
		return nil, err
	}
	s.layouts = sync.OnceValue(func() layouts { return newLayouts(s.file) })
	return s, nil
}

func compileAndPrint(text string, dependencies []input.Dependency) (*Schema, error) {
	c := compiler{read: Imports(dependencies), imported: map[string]linker.File{}}
	file, err := c.compile(fileName, text)
	if err != nil {
		return nil, err
	}
	if text, err = format(file, false); err != nil {
		return nil, fmt.Errorf("cannot format the schema: %w", err)
	}
	return &Schema{file: file, text: text}, nil
}

// File returns the descriptor of the schema.
func (s *Schema) File() protoreflect.FileDescriptor { return s.file }

// Types returns a resolver for the types that the schema declares or imports.
func (s *Schema) Types() linker.Resolver { return linker.ResolverFromFile(s.file) }

// Text returns the schema without comments and with full type names. A file and its descriptor have the same text. Messages
// keep their order, because records select them by index.
func (s *Schema) Text() string { return s.text }

// Normalized returns Text with imports, fields, enum values and reservations sorted.
func (s *Schema) Normalized() string {
	text, err := format(s.file, true)
	if err != nil { // Parse has formatted the same elements
		return s.text
	}
	return text
}

// Serialized returns the FileDescriptorProto in base64.
func (s *Schema) Serialized() string {
	data, _ := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(s.file.FileDescriptorProto()) // proto2 has no invalid strings
	return base64.StdEncoding.EncodeToString(data)
}
