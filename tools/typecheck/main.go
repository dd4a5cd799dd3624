// Command typecheck checks that the packages of the current module, with their
// tests, compile for other systems. It reads the sources of everything they
// import: a compiler would need minutes for each system to build all that.
//
//	typecheck -tags a,b windows/amd64 darwin/arm64
package main

import (
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

func main() {
	tags := flag.String("tags", "", "build tags, separated by commas")
	flag.Parse()
	if flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "typecheck: name the systems, such as windows/amd64")
		os.Exit(2)
	}
	failed := false
	for _, system := range flag.Args() {
		if err := check(system, *tags); err != nil {
			fmt.Fprintf(os.Stderr, "%s:\n%v\n", system, err)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

func check(system, tags string) error {
	goos, goarch, ok := strings.Cut(system, "/")
	if !ok {
		return errors.New("not a system: write linux/amd64")
	}
	module, err := os.Getwd()
	if err != nil {
		return err
	}
	found, err := packages.Load(&packages.Config{
		ParseFile:  parserFor(module),
		Mode:       packages.LoadAllSyntax,
		Tests:      true,
		BuildFlags: []string{"-tags", tags},
		Env:        append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
	}, "./...")
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return errors.New("no packages")
	}
	var wrong []error
	seen := map[string]bool{} // a package comes again with its tests
	packages.Visit(found, nil, func(p *packages.Package) {
		for _, e := range p.Errors {
			// Dependencies lack their function bodies, which causes type errors such as unused imports.
			if !seen[e.Error()] && (e.Kind != packages.TypeError || slices.Contains(found, p)) {
				seen[e.Error()] = true
				wrong = append(wrong, e)
			}
		}
	})
	return errors.Join(wrong...)
}

// parserFor returns a parser that drops the function bodies outside a directory. Checking them takes most of the time.
func parserFor(dir string) func(*token.FileSet, string, []byte) (*ast.File, error) {
	return func(files *token.FileSet, name string, source []byte) (*ast.File, error) {
		file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
		if err == nil && !strings.HasPrefix(name, dir) && file.Name.Name != "main" { // a test's main is in the build cache
			for _, decl := range file.Decls {
				if f, ok := decl.(*ast.FuncDecl); ok {
					f.Body = nil
				}
			}
		}
		return file, err
	}
}
