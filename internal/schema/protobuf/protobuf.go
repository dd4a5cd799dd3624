// Package protobuf compiles, prints and compares Protobuf schemas, and validates messages.
package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// fileName is the name that Confluent gives to the file of every schema.
const fileName = "default"

// Schema is a compiled .proto file.
type Schema struct {
	file    *File
	text    string
	layouts func() layouts
	// displaced is a message that has another index in the text than in the file as it was sent.
	displaced    protoreflect.FullName
	redefinition error

	// How the file was compiled; see compiler.
	read    func(name string) (string, error)
	lenient bool
	missing map[string]error
	// imported keeps the imports available to other compilers.
	imported map[string]*compiledImport
}

// Parse compiles a file, which is text or a FileDescriptorProto in base64. Imports from google/protobuf, google/type and
// confluent need no dependency, and neither do those that declare only options.
func Parse(text string, dependencies []input.Dependency) (*Schema, error) {
	s, err := compileAndPrint(text, Imports(dependencies))
	if err == nil && s.text != text {
		// The canonical text is what is stored, so everything derives from it. This also validates a descriptor.
		displaced := afterExtensionGroup(s.file)
		s, err = compileAndPrint(s.text, Imports(dependencies))
		if err == nil {
			s.displaced = displaced
		}
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

func compileAndPrint(text string, read func(name string) (string, error)) (*Schema, error) {
	c := newCompiler(read, false)
	file, err := c.compile(fileName, text)
	if err != nil && !errors.Is(err, input.ErrLimit) {
		c = newCompiler(read, true)
		file, err = c.compile(fileName, text)
	}
	if err != nil {
		return nil, err
	}
	if text, err = format(file, false); err != nil {
		return nil, fmt.Errorf("cannot format the schema: %w", err)
	}
	s := &Schema{file: file, text: text, read: read, lenient: c.lenient, missing: c.missing, imported: c.imported, redefinition: c.redefinition}
	s.layouts = sync.OnceValue(s.newLayouts)
	return s, nil
}

// Irregular reports whether the schema or an import breaks a rule of protoc that Confluent does not enforce.
func (s *Schema) Irregular() bool { return s.lenient }

// File returns the descriptor of the schema.
func (s *Schema) File() protoreflect.FileDescriptor { return s.file.Result }

// Types returns a resolver for the types that the schema declares or imports.
func (s *Schema) Types() linker.Resolver { return linker.ResolverFromFile(s.file.Result) }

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

// Serialized returns the FileDescriptorProto in base64. It lacks the imports and options that a client could not resolve.
func (s *Schema) Serialized() string { return s.serialize(s.descriptor()) }

func (s *Schema) serialize(file *descriptorpb.FileDescriptorProto) string {
	dropImports(file, s.missing)
	dropGoFeatures(file)
	if file.GetSyntax() != "proto3" {
		eachPart(file, restoreBytesDefault)
	}
	eachOptions(file, func(options protoreflect.Message) { options.Clear(uninterpretedField(options)) })
	if s.file.skipsEntries {
		eachPart(file, moveEntriesLast)
	}
	return base64.StdEncoding.EncodeToString(marshal(file))
}

// dropGoFeatures removes an import that Python's serializer does not register, and that its deserializer does not know.
func dropGoFeatures(file *descriptorpb.FileDescriptorProto) {
	const path = "google/protobuf/go_features.proto"
	droppable := slices.Contains(file.Dependency, path)
	eachPart(file, func(f *descriptorpb.FieldDescriptorProto) {
		droppable = droppable && !strings.HasPrefix(f.GetTypeName(), ".pb.GoFeatures")
	})
	if droppable {
		dropImports(file, map[string]error{path: errors.ErrUnsupported})
		eachPart(file, dropLanguageFeatures)
	}
}

// descriptor returns a copy that the caller may change.
func (s *Schema) descriptor() *descriptorpb.FileDescriptorProto {
	return proto.CloneOf(s.file.FileDescriptorProto())
}

func marshal(file *descriptorpb.FileDescriptorProto) []byte {
	data, _ := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(file) // proto2 has no invalid strings
	return data
}
