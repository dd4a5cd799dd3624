package serde

import (
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/reflect/protoregistry"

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

// protoFiles compiles a .proto file with its imports. It calls the stages of protocompile directly, because that
// module's root package builds descriptors when it is initialized, which would delay the start of every node.
type protoFiles struct {
	read     func(name string) (string, error)
	symbols  linker.Symbols
	imported map[string]linker.File // nil while the file is being compiled
}

func (p *protoFiles) compile(name, source string) (_ linker.File, err error) {
	defer func() { // as protocompile.Compiler does: a registry's schemas are untrusted input
		if cause := recover(); cause != nil {
			err = fmt.Errorf("cannot compile %s: %v", name, cause)
		}
	}()
	handler := reporter.NewHandler(nil)
	parsed, err := parseProto(name, source, handler)
	if err != nil {
		return nil, err
	}
	var imports linker.Files
	for _, dependency := range parsed.FileDescriptorProto().GetDependency() {
		file, err := p.load(dependency)
		if err != nil {
			return nil, fmt.Errorf("cannot import %s: %w", dependency, err)
		}
		imports = append(imports, file)
	}
	linked, err := linker.Link(parsed, imports, &p.symbols, handler)
	if err == nil {
		_, err = options.InterpretOptions(linked, handler)
	}
	if err == nil {
		err = linked.ValidateOptions(handler, &p.symbols)
	}
	return linked, err
}

func (p *protoFiles) load(name string) (linker.File, error) {
	if file, seen := p.imported[name]; file != nil {
		return file, nil
	} else if seen {
		return nil, errors.New("the imports form a cycle")
	}
	if known, err := protoregistry.GlobalFiles.FindFileByPath(name); err == nil && strings.HasPrefix(name, "google/protobuf/") {
		return linker.NewFileRecursive(known)
	}
	source, err := p.read(name)
	if builtin, ok := builtinProto(name); ok && err != nil {
		source, err = builtin, nil
	}
	if err != nil {
		return nil, err
	}
	p.imported[name] = nil
	p.imported[name], err = p.compile(name, source)
	return p.imported[name], err
}
