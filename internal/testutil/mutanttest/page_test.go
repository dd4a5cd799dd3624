package mutanttest

import (
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write docs/reference/MUTANTS.md anew")

const page = "../../../docs/reference/MUTANTS.md"

// TestMutantsPage: the page has every deliberate bug of the code, and the tests that have to notice it.
func TestMutantsPage(t *testing.T) {
	files, err := filepath.Glob("../../*/mutants_test.go")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	slices.Sort(files)
	table, listed := "", map[string]bool{}
	for _, f := range files {
		pkg := filepath.Base(filepath.Dir(f))
		for _, m := range read(t, f) {
			listed[m.Name] = true
			table += fmt.Sprintf("| `%s` | %s | %s | `%s` |\n", m.Name, m.Bug, cmp.Or(strings.ReplaceAll(m.Tests, "|", ", "), "**nothing yet**"), pkg)
		}
	}
	for _, name := range inCode(t) {
		if !listed[name] {
			t.Errorf("no test has to notice %s", name)
		}
		delete(listed, name)
	}
	for name := range listed {
		t.Errorf("%s is not in the code", name)
	}
	want := head + table
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(page); err != nil || string(got) != want {
		t.Errorf("docs/reference/MUTANTS.md is not what the tests say (%v): go test ./internal/testutil/mutanttest -run TestMutantsPage -update", err)
	}
}

const head = `# Deliberate bugs

Tests that never fail show nothing. So the code has bugs that can be switched on in a test build, one at a time, and for each some tests that have to
fail then. ` + "`make mutants`" + ` tries all of them, ` + "`.ci/run`" + ` two others for each commit, and ` + "`CHRONIK_MUTANTS=name make mutants`" + ` one.

This page is made by ` + "`go test ./internal/testutil/mutanttest -run TestMutantsPage -update`" + `.

| switch | what is wrong then | what notices it | in the package |
|---|---|---|---|
`

// read returns the mutants that a file lists.
func read(t *testing.T, file string) (list []Mutant) {
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		lit, ok := n.(*ast.CompositeLit)
		if !ok || lit.Type != nil || len(lit.Elts) != 3 {
			return true
		}
		var text [3]string
		for i, e := range lit.Elts {
			if text[i], err = strconv.Unquote(e.(*ast.BasicLit).Value); err != nil {
				t.Fatal(err)
			}
		}
		list = append(list, Mutant{text[0], text[1], text[2]})
		return false
	})
	return list
}

var call = regexp.MustCompile(`invariant\.Mutant\("([^"]+)"\)`)

// inCode returns the names of the mutants in the code, each once.
func inCode(t *testing.T) (names []string) {
	err := filepath.WalkDir("..", func(path string, _ os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		code, err := os.ReadFile(path)
		for _, m := range call.FindAllStringSubmatch(string(code), -1) {
			names = append(names, m[1])
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
