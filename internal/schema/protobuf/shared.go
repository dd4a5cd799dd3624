package protobuf

import (
	"crypto/sha256"
	"runtime"
	"sync"
	"weak"

	"github.com/bufbuild/protocompile/linker"
)

// The versions of a subject and concurrent requests usually have the same imports, which can be much larger than they are.
// Strict compilers therefore share the imports that are still in memory. The references are weak, so they need no size limit.

// compiledImport is an imported file. It never changes.
type compiledImport struct {
	file linker.Result
	// dependencies has the files that it was linked with. The well-known files are nil.
	dependencies map[string]*compiledImport
}

type importKey struct {
	name   string
	source [sha256.Size]byte
}

var sharedImports sync.Map // from importKey to weak.Pointer[compiledImport]

// compileImport compiles an imported file, unless it can share it.
func (c *compiler) compileImport(name, source string) (*compiledImport, error) {
	key := importKey{name, sha256.Sum256([]byte(source))}
	if found := c.findShared(key); found != nil {
		return found, nil
	}
	file, err := c.compile(name, source)
	if err != nil {
		return nil, err
	}
	compiled := &compiledImport{file: file.Result, dependencies: map[string]*compiledImport{}}
	if c.lenient {
		return compiled, nil
	}
	for _, dependency := range file.FileDescriptorProto().GetDependency() {
		compiled.dependencies[dependency] = c.imported[dependency]
	}
	pointer := weak.Make(compiled)
	sharedImports.Store(key, pointer)
	runtime.AddCleanup(compiled, func(key importKey) { sharedImports.CompareAndDelete(key, pointer) }, key)
	return compiled, nil
}

// findShared returns nil unless the file was linked with the very imports that this compiler has.
func (c *compiler) findShared(key importKey) *compiledImport {
	pointer, found := sharedImports.Load(key)
	if !found || c.lenient {
		return nil
	}
	compiled := pointer.(weak.Pointer[compiledImport]).Value()
	if compiled == nil {
		return nil
	}
	for name, dependency := range compiled.dependencies {
		if _, err := c.load(name); err != nil || c.imported[name] != dependency {
			return nil
		}
	}
	return compiled
}
