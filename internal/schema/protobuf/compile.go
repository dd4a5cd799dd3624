package protobuf

import (
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/chronik-stream/chronik/internal/schema/input"

	// These register the well-known types that schemas import.
	_ "google.golang.org/protobuf/types/known/anypb"
	_ "google.golang.org/protobuf/types/known/apipb"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"
)

// Compile compiles a file to encode and decode its messages, and reads its imports with a function. Like Java, it applies
// the features in a proto2 file, if they are valid.
func Compile(name, text string, read func(name string) (string, error)) (*File, error) {
	c := newCompiler(read, true)
	c.appliesFeatures = true
	file, err := c.compile(name, text)
	if err != nil && !errors.Is(err, input.ErrLimit) {
		c = newCompiler(read, true)
		file, err = c.compile(name, text)
	}
	if err == nil && c.redefinition != nil {
		return nil, c.redefinition
	}
	return file, err
}

// Imports returns a function that reads imports from the dependencies of a schema.
func Imports(dependencies []input.Dependency) func(name string) (string, error) {
	return func(name string) (string, error) {
		for _, d := range dependencies {
			if d.Name == name {
				return d.Text, nil
			}
		}
		return "", errors.New("the schema has no reference with that name")
	}
}

// compiler compiles a .proto file with its imports. It calls the stages of protocompile directly, because that
// module's root package builds descriptors when it is initialized, which would delay the start of every node.
type compiler struct {
	read     func(name string) (string, error)
	lenient  bool // accepts what only Confluent's parser accepts
	symbols  linker.Symbols
	imported map[string]*compiledImport // nil while the file is being compiled
	missing  map[string]error           // the imports that a lenient compiler has replaced with empty files

	appliesFeatures bool  // also in proto2 files, which are then unfit for printing
	redefinition    error // see checkStandard
}

func newCompiler(read func(name string) (string, error), lenient bool) *compiler {
	return &compiler{read: read, lenient: lenient, imported: map[string]*compiledImport{}, missing: map[string]error{}}
}

func (c *compiler) compile(name, source string) (_ *File, err error) {
	defer func() { // as protocompile.Compiler does: a registry's schemas are untrusted input
		if cause := recover(); cause != nil {
			err = fmt.Errorf("cannot compile %s: %v", name, cause)
		}
	}()
	parsed, err := c.parse(name, source)
	if err != nil {
		return nil, err
	}
	if c.appliesFeatures {
		restoreEdition(parsed.FileDescriptorProto())
	}
	linked, err := c.link(parsed)
	if err != nil {
		return nil, err
	}
	return &File{Result: linked, skipsEntries: SkipsEntries(source)}, nil
}

func (c *compiler) link(parsed parser.Result) (linker.Result, error) {
	var imports linker.Files
	for _, dependency := range parsed.FileDescriptorProto().GetDependency() {
		file, err := c.load(dependency)
		if err != nil {
			return nil, importError(dependency, err)
		}
		imports = append(imports, file)
	}
	if c.lenient {
		return c.linkLeniently(parsed, imports)
	}
	handler := c.handler()
	linked, err := linker.Link(parsed, imports, &c.symbols, handler)
	if err == nil {
		_, err = options.InterpretOptions(linked, handler)
	}
	if err == nil {
		err = linked.ValidateOptions(handler, &c.symbols)
	}
	return linked, err
}

func importError(name string, err error) error {
	return fmt.Errorf("cannot import %.200s: %w", name, err)
}

func (c *compiler) load(name string) (linker.File, error) {
	if compiled, seen := c.imported[name]; compiled != nil {
		return compiled.file, nil
	} else if seen {
		return nil, errors.New("the imports form a cycle")
	}
	if known, err := protoregistry.GlobalFiles.FindFileByPath(name); err == nil && strings.HasPrefix(name, "google/protobuf/") {
		c.checkStandard(known)
		return linker.NewFileRecursive(known)
	}
	source, err := c.read(name)
	if text, ok := builtin(name); ok && err != nil {
		source, err = text, nil
	}
	if err != nil {
		if !c.lenient || name == fileName || len(c.missing) == maxMissingImports {
			return nil, err
		}
		source, c.missing[name] = `syntax = "proto3";`, err
	}
	c.imported[name] = nil
	compiled, err := c.compileImport(name, source)
	if err != nil {
		return nil, err
	}
	c.imported[name] = compiled
	return compiled.file, nil
}
